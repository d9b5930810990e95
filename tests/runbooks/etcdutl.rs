//! The binary under the name `etcdutl`, with the command lines of etcd's and Kubernetes' manuals.

use super::site::Site;

/// A stopped member, its snapshot `backup.db`, and the link `etcdutl`.
fn site(name: &str) -> Site {
    let site = Site::stopped(name, &[]);
    site.sh(concat!("ln -s '", env!("CARGO_BIN_EXE_etched"), "' etcdutl"));
    site.sh("etched util export d0 --output=backup.db");
    site
}

#[test]
fn etcdutl_checks_and_restores_a_snapshot() {
    let mut site = site("etcdutl");
    assert_eq!(site.sh("./etcdutl version").trim(), "etcdutl version: 3.7.5\nAPI version: 3.7");
    for (line, form) in [
        ("snapshot status backup.db", "simple"),
        ("--write-out=table snapshot status backup.db", "table"),
        ("-w json --timeout 5s snapshot status backup.db", "json"),
        ("snapshot status -wfields --timeout=0 -- backup.db", "fields"),
    ] {
        let expected = site.sh(&format!("etched util snapshot status backup.db -w {form}"));
        assert_eq!(site.sh(&format!("./etcdutl {line}")), expected, "{line}");
    }
    site.change(&[], "later");
    let url = site.peer_url(0);
    site.sh(&format!(
        "rm -r d0 && ./etcdutl --data-dir d0 snapshot restore backup.db --name m0 --initial-cluster m0={url} \
         --initial-advertise-peer-urls {url} --bump-revision 1000000000 --mark-compacted -w table > printed \
         && test ! -s printed"
    ));
    site.assert_serves(&[], "kept");
}

#[test]
fn etcdutl_fails_with_a_remedy_and_changes_nothing() {
    let site = site("etcdutl errors");
    let before = site.idle_files();
    for (line, expected) in [
        ("defrag --data-dir d0", "etcdctl defrag"),
        ("--data-dir d0 migrate --target-version 3.6", "etched util export"),
        ("hashkv backup.db", "etcdctl endpoint hashkv"),
        ("snapshot", "unknown command"),
        ("snapshot save new.db", "unknown command"),
        ("--version", "unknown flag"),
        ("snapshot status missing.db", "missing.db"),
        ("snapshot status backup.db --timeout soon", "--timeout must be a duration"),
        ("snapshot restore backup.db --data-dir d0", "is not empty"),
        ("snapshot restore backup.db --data-dir", "needs a value"),
    ] {
        let error = site.sh(&format!("./etcdutl {line} 2>&1 || test $? = 1"));
        assert!(error.starts_with("Error: ") && error.contains(expected), "{line}: {error}");
    }
    assert_eq!(site.idle_files(), before);
}
