//! `member/` is the member, as in etcd, and the directories of released builds become such directories.

use super::site::{Site, command_in};

const NAMES: [&str; 6] = ["identity", "LOCK", "contacts", "newest-segment", "wal", "checkpoint"];

/// All files are in `member/`, and etcd does not start. The top has at most links to them.
fn assert_arranged(site: &Site, directory: &str) {
    for name in NAMES {
        let outer = site.path(directory).join(name);
        let link = outer.symlink_metadata().map(|_| outer.read_link().expect("a link"));
        assert!(
            link.is_err() || link.is_ok_and(|it| it == format!("member/{name}")) && outer.exists(),
            "{name}"
        );
    }
    for name in ["member/identity", "member/.touch/README", "member/wal/owner.wal"] {
        assert!(site.path(directory).join(name).is_file(), "{name}");
    }
    assert!(
        site.path(directory).join(".touch").is_dir() && !site.path(directory).join("member/snap").exists()
    );
}

/// Adds the links that releases up to 0.1.4 leave at the top.
fn add_links(site: &Site) {
    NAMES.iter().for_each(|name| drop(site.sh(&format!("ln -sfn member/{name} d0/{name}"))));
}

#[test]
fn the_folder_member_is_deleted_saved_and_put_back() {
    let mut site = Site::stopped("folder", &[]);
    assert_eq!(site.sh("ls d0").trim(), "member");
    add_links(&site);
    site.sh("cp -a d0/member saved; rm -rf d0/member");
    site.assert_serves(&[], "");
    site.change(&[], "other");
    site.sh("rm -rf d0/member/*");
    site.assert_serves(&[], "");
    site.refused(0, &["--data-dir=saved"], "is the member/ subdirectory of a data directory");
    site.sh("rm -rf d0/member; cp -a saved d0/member");
    site.assert_serves(&[], "kept");
    site.sh("rm -rf d0/member; etched util recover saved --data-dir=d0");
    assert_arranged(&site, "d0");
    site.assert_serves(&[], "kept");
}

#[test]
fn copies_open_whether_they_keep_follow_or_skip_links() {
    let mut site = Site::stopped("copies", &[]);
    add_links(&site);
    site.assert_serves(&[], "kept");
    for copy in ["cp -a d0 copy", "cp -rL d0 copy", "mkdir copy; cp -r d0/member copy"] {
        site.sh(&format!("rm -rf copy; {copy}; etched util log dump copy; etched util recover copy"));
        site.assert_serves(&["--data-dir=copy"], "kept");
        site.change(&["--data-dir=copy"], "other");
        assert_arranged(&site, "copy");
    }
    site.assert_serves(&[], "kept");
}

#[test]
fn a_released_directory_is_moved_whole_after_a_crash_at_any_step() {
    let mut site = Site::stopped("move", &[]);
    // With them, a start writes all of these files.
    add_links(&site);
    site.assert_serves(&[], "kept");
    let moves = NAMES.iter().map(|name| format!("mv {name} member"));
    let links = NAMES.iter().rev().map(|name| format!("ln -s member/{name} {name}"));
    let steps: Vec<String> = ["cd d0", "mkdir member", "touch member/snap"]
        .map(String::from)
        .into_iter()
        .chain(moves)
        .chain(links)
        .collect();
    for done in 1..=steps.len() {
        site.make_released("d0");
        site.sh(&steps[..done].join("; "));
        site.assert_serves(&[], "kept");
        assert_arranged(&site, "d0");
    }
}

#[test]
fn files_that_a_released_build_has_replaced_are_taken_back() {
    let mut site = Site::stopped("replaced", &[]);
    let replace = "cd d0; for name in identity contacts newest-segment; do cp $name new; mv new $name; done";
    add_links(&site);
    site.assert_serves(&[], "kept");
    site.sh(&format!("{replace}; echo outdated > member/identity"));
    site.assert_serves(&[], "kept");
    assert_arranged(&site, "d0");
    add_links(&site);
    site.sh(&format!("{replace}; rm -rf member"));
    site.assert_serves(&[], "");
    assert_arranged(&site, "d0");
}

#[test]
fn the_operator_chooses_between_two_stores() {
    let mut site = Site::stopped("two", &[]);
    site.sh("etched util recover d0 --data-dir=restored");
    site.change(&[], "later");
    site.make_released("d0");
    site.sh("mv restored/member d0; mv d0 both");
    for (choice, value) in [("to continue with member/", "kept"), ("to continue with the other", "later")] {
        site.sh("rm -rf d0; cp -a both d0");
        let message = site.refused(0, &[], "has two stores");
        site.sh(command_in(&message, choice, "mkdir"));
        site.assert_serves(&[], value);
    }
}

#[test]
fn a_start_that_fails_for_its_flags_leaves_nothing() {
    let mut site = Site::stopped("flags", &[]);
    site.make_released("d0");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("bound");
    let [clients, peers] = ["client", "peer"].map(|side| format!("--listen-{side}-urls=https://{address}"));
    for directories in [&[][..], &["--data-dir=new/data", "--wal-dir=logs/wal"]] {
        site.refused(0, &[directories, &[&clients, "--auto-tls"]].concat(), "cannot listen for clients");
        site.refused(0, &[directories, &[&peers, "--peer-auto-tls"]].concat(), "cannot listen for peers");
    }
    site.assert_serves(&[], "kept");
}

#[test]
fn an_interrupted_renewal_of_an_automatic_certificate_is_repeated() {
    let mut site = Site::stopped("automatic certificate", &[]);
    let urls = format!("--listen-client-urls={},https://127.0.0.1:0", site.client_url(0));
    let flags = [&urls, "--auto-tls"];
    site.assert_serves(&flags, "kept");
    for loss in ["rm cert.pem", "rm key.pem", ": > cert.pem", ": > key.pem"] {
        for blocked in ["cert.pem.tmp", "key.pem.tmp"] {
            site.sh(&format!("cd d0/fixtures/client; {loss}; mkdir {blocked}"));
            site.start(0, &flags);
            assert!(site.exit(0).1.contains("--auto-tls: cannot write"), "{loss}, {blocked}");
            site.sh(&format!("rmdir d0/fixtures/client/{blocked}"));
            site.assert_serves(&flags, "kept");
        }
    }
}
