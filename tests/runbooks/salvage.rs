//! Damage costs only what was damaged: any good copy is used, and no older value passes for the current one.

use std::collections::BTreeMap;

use base64::prelude::*;
use serde_json::json;

use super::site::{Site, command_in, eventually};

const PURGING: [&str; 2] = ["--snapshot-count=1", "--snapshot-catchup-entries=1"];
const TABLE: &str = "member/checkpoint/*.table";
const SEGMENT: &str = "member/wal/0000000000000001.log";

/// It fills a pack by itself, in which its text stands once.
fn large(text: &str) -> String {
    format!("<{text}>").repeat(70_000 / (text.len() + 2))
}

fn put(site: &Site, key: &str, value: &str) {
    site.etcdctl(0, &format!("etcdctl put {key} {value}"));
}

fn save(site: &Site, member: usize) {
    site.get(member, "key");
    site.call(member, "maintenance/defragment", &json!({}));
}

/// Changes a byte of the first `text` in the last of `files` that has it.
fn flip(site: &Site, files: &str, text: &str) {
    site.sh(&format!(
        "file=$(grep -al '{text}' {files} | tail -1); at=$(grep -abo -m1 '{text}' $file | head -1 | cut -d: -f1)
        printf '~' | dd of=$file bs=1 seek=$at conv=notrunc"
    ));
}

/// A stopped member whose checkpoint has an old and a new block, and whose log lacks the old one.
fn two_blocks(name: &str) -> Site {
    let mut site = Site::serving(name, 1, &[]);
    ["stays", "changes"].iter().for_each(|key| put(&site, key, &large(key)));
    site.kill(0);
    let (peer, new) = (site.peer_url(0), "mv d0 old; etched util recover old --data-dir=d0 --name=m0");
    site.sh(&format!("{new} --initial-advertise-peer-urls={peer} --initial-cluster=m0={peer}; rm -r old"));
    site.start(0, &[]);
    put(&site, "changes", &large("changed"));
    save(&site, 0);
    put(&site, "logged", "last");
    site.kill(0);
    site
}

/// The values of the member in `directory`, with "?" for those that it reports as lost.
fn served(site: &mut Site, directory: &str) -> BTreeMap<&'static str, String> {
    site.start(0, &[&format!("--data-dir={directory}")]);
    site.get(0, "probe");
    let values = ["key", "stays", "changes", "logged"].map(|key| {
        match site.request(0, "POST /v3/kv/range", &json!({ "key": BASE64_STANDARD.encode(key) }).to_string())
        {
            Ok(_) => (key, site.get(0, key)),
            Err(error) if error.contains("no other member has a good copy") => (key, "?".to_owned()),
            Err(error) => panic!("{error}"),
        }
    });
    let has_lost = values.iter().any(|(_, value)| value == "?");
    assert!(!has_lost || site.request(0, "GET /health", "").is_err());
    site.request(0, "GET /health?exclude=DATALOSS", "").expect("the member is healthy otherwise");
    site.kill(0);
    values.into()
}

/// What [`two_blocks`] has written, except for `changes`.
fn expected(changes: &[(&'static str, &str)]) -> BTreeMap<&'static str, String> {
    let all =
        [("key", "kept"), ("stays", &large("stays")), ("changes", &large("changed")), ("logged", "last")];
    all.iter().chain(changes).map(|(key, value)| (*key, (*value).to_owned())).collect()
}

#[test]
fn a_single_member_starts_with_any_checkpoint_file_damaged() {
    let mut site = two_blocks("any file");
    site.sh("cp -a d0/member/checkpoint intact");
    for file in site.sh("ls intact").lines() {
        for damage in ["rm", "truncate -s -9", "shred -n1 -x"] {
            site.sh(&format!("rm d0/member/checkpoint/*; cp intact/* d0/member/checkpoint; {damage} d0/member/checkpoint/{file}"));
            let lost: &[_] = match file.trim_start_matches('0') {
                _ if damage.starts_with("truncate") => &[],
                "1.table" => &[("stays", "?")],
                "2.table" => &[("changes", "?")],
                _ => &[],
            };
            assert_eq!(served(&mut site, "d0"), expected(lost), "{damage} {file}");
        }
    }
}

#[test]
fn damage_to_saved_log_entries_costs_nothing() {
    let mut site = two_blocks("old log");
    flip(&site, &format!("d0/{SEGMENT}"), "<changed>");
    assert_eq!([served(&mut site, "d0"), served(&mut site, "d0")], [expected(&[]), expected(&[])]);
}

#[test]
fn a_salvage_leaves_out_what_may_be_outdated() {
    let mut site = two_blocks("salvage");
    site.sh("cd d0/member/checkpoint; rm *.copy *2.table");
    let message = site.refused(0, &[], "to salvage what is intact");
    let advice = site.sh(command_in(&message, "otherwise", "etched"));
    assert!(advice.contains("uncertain: \"changes\"") && !advice.contains("\"logged\""), "{advice}");
    site.sh(command_in(&advice, "", "etched"));
    assert_eq!(served(&mut site, "NEW"), expected(&[("key", ""), ("stays", ""), ("changes", "")]));
    site.sh(&format!("rm -r NEW; {} --keep-uncertain", command_in(&advice, "", "etched")));
    assert_eq!(served(&mut site, "NEW"), expected(&[("changes", &large("changes"))]));
    assert!(site.try_sh("etched util export d0 --output=file").is_err_and(|it| it.contains("corrupt")));
}

#[test]
fn the_entries_behind_a_lost_one_are_salvaged_or_named() {
    let mut site = two_blocks("lost entry");
    site.start(0, &[]);
    save(&site, 0);
    put(&site, "changes", &large("gone"));
    put(&site, "stays", "later");
    site.kill(0);
    flip(&site, &format!("d0/{SEGMENT}"), "<gone>");
    site.refused(0, &[], "salvage the entries behind it");
    assert!(site.sh("etched util recover d0 --data-dir=NEW").contains("uncertain: \"changes\""));
    assert_eq!(
        served(&mut site, "NEW"),
        expected(&[("key", ""), ("changes", ""), ("logged", ""), ("stays", "later")])
    );
    assert!(site.sh("etched util recover d0 --truncate-log").contains("outdated: \"stays\""));
}

#[test]
fn keys_are_named_if_a_lost_entry_may_have_changed_their_lease() {
    let mut site = two_blocks("lost lease");
    site.start(0, &[]);
    let attach = |site: &Site, key: &str, lease: i64| {
        site.call(0, "lease/grant", &json!({ "ID": lease, "TTL": 600 }));
        site.call(0, "kv/put", &json!({ "key": BASE64_STANDARD.encode(key), "lease": lease }));
    };
    attach(&site, "detached", 1);
    attach(&site, "other", 2);
    save(&site, 0);
    put(&site, "detached", &large("gone"));
    site.call(0, "lease/revoke", &json!({ "ID": 1 }));
    site.call(0, "kv/put", &json!({ "key": BASE64_STANDARD.encode("attached"), "lease": 2 }));
    attach(&site, "fresh", 3);
    site.kill(0);
    flip(&site, &format!("d0/{SEGMENT}"), "<gone>");
    let report = site.sh("etched util recover d0 --data-dir=NEW");
    let named = ["detached", "attached", "fresh"].map(|key| report.contains(&format!("uncertain: {key:?}")));
    assert_eq!(named, [true, true, false], "{report}");
}

#[test]
fn a_write_after_a_lost_one_does_not_take_its_revision() {
    let mut site = two_blocks("lost revision");
    site.start(0, &[]);
    save(&site, 0);
    let modified = |site: &Site| -> i64 {
        site.get(0, "key");
        let found = site.call(0, "kv/range", &json!({ "key": BASE64_STANDARD.encode("key") }));
        found["kvs"][0]["mod_revision"].as_str().and_then(|it| it.parse().ok()).expect("a revision")
    };
    put(&site, "key", &large("gone"));
    put(&site, "key", "later");
    let seen = modified(&site);
    put(&site, "logged", "afterwards");
    site.kill(0);
    flip(&site, &format!("d0/{SEGMENT}"), "<gone>");
    site.sh("etched util recover d0 --data-dir=NEW");
    assert_eq!(served(&mut site, "NEW")["key"], "later");
    site.start(0, &["--data-dir=NEW"]);
    assert!(modified(&site) > seen + 1);
}

#[test]
fn a_write_that_depends_on_lost_history_is_named() {
    let mut site = two_blocks("lost history");
    site.start(0, &[]);
    site.call(0, "kv/deleterange", &json!({ "key": "AA==", "range_end": "AA==" }));
    put(&site, "stays", &large("newer"));
    let [key, written] = ["key", "written"].map(|text| BASE64_STANDARD.encode(text));
    let old = site.call(0, "kv/put", &json!({ "key": key }))["header"]["revision"].clone();
    put(&site, "key", "kept");
    save(&site, 0);
    let read = json!({ "request_range": { "key": key, "revision": old } });
    site.call(0, "kv/txn", &json!({ "success": [read, { "request_put": { "key": written } }] }));
    site.kill(0);
    site.sh("cd d0/member/checkpoint; rm *.copy; rm $(grep -aL newer *.table)");
    let report = site.sh("etched util recover d0 --data-dir=NEW");
    assert!(report.contains("uncertain: \"written\"") && !report.contains("between revisions"), "{report}");
}

#[test]
fn a_lost_value_that_the_log_needs_costs_only_its_key() {
    let mut site = two_blocks("needed value");
    site.start(0, &[]);
    save(&site, 0);
    site.call(0, "kv/put", &json!({ "key": BASE64_STANDARD.encode("stays"), "ignore_value": true }));
    site.kill(0);
    flip(&site, &format!("d0/{TABLE}"), "<stays>");
    flip(&site, &format!("d0/{TABLE}"), "<changed>");
    let report = site.sh("etched util recover d0 --data-dir=NEW");
    assert!(
        report.contains("lost: \"stays\"\nFiles are corrupt. Lost keys: 1. Uncertain keys: 0."),
        "{report}"
    );
    assert_eq!(served(&mut site, "NEW"), expected(&[("stays", "")]));
}

#[test]
fn a_corrupt_value_that_was_swapped_costs_nothing() {
    let mut site = two_blocks("swapped");
    site.start(0, &[]);
    save(&site, 0);
    let [key, old, new] = ["stays", &large("stays"), "new"].map(|text| BASE64_STANDARD.encode(text));
    let (compare, put) =
        (json!({ "key": key, "target": "VALUE", "value": old }), json!({ "key": key, "value": new }));
    site.call(0, "kv/txn", &json!({ "compare": [compare], "success": [{ "request_put": put }] }));
    site.kill(0);
    flip(&site, &format!("d0/{TABLE}"), "<stays>");
    assert_eq!(served(&mut site, "d0"), expected(&[("stays", "new")]));
}

/// Two stopped members with the data of [`two_blocks`], and then with two puts that need stored values.
fn two_members(name: &str) -> Site {
    let (old, mut site) = (two_blocks(&format!("{name} before")), Site::new(name, 2));
    for member in 0..2 {
        let flags =
            site.flags(member).into_iter().filter(|it| !it.contains("listen") && !it.contains("client"));
        site.sh(&format!(
            "etched util recover \"{}\" {}",
            old.path("d0").display(),
            flags.collect::<Vec<_>>().join(" ")
        ));
        site.start(member, &[]);
    }
    for key in ["stays", "changes"] {
        site.call(0, "kv/put", &json!({ "key": BASE64_STANDARD.encode(key), "ignore_value": true }));
    }
    (0..2).for_each(|_| site.assert_one_cluster("kept"));
    put(&site, "other", &large("other"));
    (0..2).for_each(|_| site.assert_one_cluster("kept"));
    (0..2).for_each(|member| site.kill(member));
    site
}

#[test]
fn starting_members_repair_each_other() {
    let mut site = two_members("each other");
    flip(&site, &format!("d0/{TABLE}"), "<stays>");
    flip(&site, &format!("d1/{TABLE}"), "<changed>");
    (0..2).for_each(|member| site.start(member, &[]));
    assert_eq!([site.get(0, "stays"), site.get(1, "changes")], [large("stays"), large("changed")]);
}

#[test]
fn a_recovery_combines_the_intact_parts_of_all_directories() {
    let mut site = two_members("combined");
    for damage in [[(TABLE, "<stays>"), (TABLE, "<changed>")], [(SEGMENT, "<other>"), (TABLE, "logged")]] {
        site.sh("rm -rf c0 c1 NEW; cp -a d0 c0; cp -a d1 c1");
        damage
            .iter()
            .zip(0..)
            .for_each(|((file, text), member)| flip(&site, &format!("c{member}/{file}"), text));
        let advice = site.sh("etched util recover c0 c1");
        assert!(advice.contains("all of the data has a good copy"), "{advice}");
        site.sh("etched util recover c0 c1 --data-dir=NEW");
        site.has_initial_cluster = false;
        assert_eq!(served(&mut site, "NEW"), expected(&[]));
    }
}

#[test]
fn the_first_member_rebuilds_from_those_that_joined_later() {
    let mut site = Site::serving("first member", 1, &PURGING);
    let cluster = site.etcdctl(0, &format!("etcdctl member add m1 --peer-urls={}", site.peer_url(1)));
    site.start(1, &[&cluster, "--initial-cluster-state=existing"]);
    for (loss, flags) in [
        ("rm d0/member/checkpoint/manifest d0/member/checkpoint/*.table", &[][..]),
        ("rm -r d0/member/checkpoint", &[&cluster[..]]),
    ] {
        site.assert_one_cluster("kept");
        save(&site, 0);
        site.kill(0);
        site.sh(loss);
        site.start(0, flags);
        site.assert_one_cluster("kept");
        assert!(site.log(0).contains("rebuilt the checkpoint"));
    }
}

#[test]
fn a_checkpoint_that_cannot_be_written_is_retried() {
    let site = Site::serving("refused save", 1, &[]);
    site.sh("mkdir d0/member/checkpoint/manifest.tmp");
    assert!(site.request(0, "POST /v3/maintenance/defragment", "{}").is_err());
    site.assert_one_cluster("kept");
    eventually(|| site.try_sh("grep 'a file cannot be written' m0.stderr"));
    site.sh("rmdir d0/member/checkpoint/manifest.tmp");
    save(&site, 0);
}

#[test]
fn offline_commands_keep_the_owner() {
    let site = Site::stopped("owner", &[]);
    // Only root can give files away, and only root can then write to them.
    site.sh("mkdir new; [ $(id -u) != 0 ] || chown -R 65534:65534 d0 new");
    site.sh("etched util recover d0 --data-dir=new; rm new/member/wal/*.log; etched util recover new --truncate-log");
    assert_eq!(site.sh("find d0 new ! -type l ! -uid $(stat -c %u d0)"), "");
}
