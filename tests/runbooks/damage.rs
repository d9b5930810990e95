//! Damaged and incomplete data directories.

use super::site::{Site, command_in, eventually};

const SEGMENT: &str = "member/wal/0000000000000001.log";

/// Flips a bit of the last `text` in a file.
fn damage(site: &Site, file: &str, text: &str) {
    let mut bytes = std::fs::read(site.path(file)).expect("a file");
    let at = bytes[..1 << 16].windows(text.len()).rposition(|bytes| bytes == text.as_bytes());
    bytes[at.expect("the text")] ^= 1;
    std::fs::write(site.path(file), bytes).expect("written");
}

#[test]
fn a_member_with_a_damaged_log_is_replaced() {
    let mut site = Site::serving("damaged member", 3, &[]);
    // A follower may serve a value before its own log has it, and a sector's stamp may split the text.
    while site.try_sh(&format!("grep -q kept d2/{SEGMENT}")).is_err() {
        site.put(0, "kept");
    }
    site.kill(2);
    damage(&site, &format!("d2/{SEGMENT}"), "kept");
    let message = site.refused(2, &[], "if the other members have a quorum");
    let on_a_copy = site.refused(3, &["--data-dir=d2"], "corrupt at offset");
    assert!(!on_a_copy.contains(&site.id(0, 2)), "{on_a_copy}");
    site.sh("rm -rf d2");
    site.rejoin(2, &message);
    site.assert_one_cluster("kept");
}

#[test]
fn a_single_member_goes_on_without_the_damaged_part_of_its_log() {
    let mut site = Site::stopped("damaged log", &[]);
    site.change(&[], "damaged");
    damage(&site, &format!("d0/{SEGMENT}"), "damaged");
    site.refused(0, &["--force-new-cluster"], "corrupt at offset");
    let before = site.idle_files();
    site.sh("etched util recover d0");
    assert_eq!(site.idle_files(), before);
    for name in ["plain", "old!data", "-data"] {
        site.sh(&format!("cp -a d0 './{name}'"));
        let flags = [&format!("--data-dir={name}")[..]];
        let message = site.refused(0, &flags, "corrupt at offset");
        assert!(site.sh(command_in(&message, "otherwise", "etched")).contains("may have been acknowledged"));
        site.sh(&format!("cmp d0/{SEGMENT} './{name}'/member/uncut-log-1/*.log"));
        site.start(0, &flags);
        assert!(site.revision(0) > 1_000_000_000, "the removed writes had revisions");
        site.assert_one_cluster("kept");
        site.kill(0);
    }
}

#[test]
fn a_member_with_a_truncated_log_never_rejoins_its_peers() {
    let mut site = Site::serving("truncated member", 2, &[]);
    while site.try_sh(&format!("grep -q damaged d0/{SEGMENT}")).is_err() {
        site.put(0, "damaged");
    }
    site.put(0, "later");
    (0..2).for_each(|member| site.kill(member));
    damage(&site, &format!("d0/{SEGMENT}"), "damaged");
    assert!(site.sh("etched util recover d0 --truncate-log").contains("cannot rejoin"));
    site.refused(0, &[], "was truncated");
    site.start(0, &["--force-new-cluster"]);
    assert!(site.revision(0) > 1_000_000_000);
}

#[test]
fn a_member_without_log_and_checkpoint_never_starts_empty() {
    let mut site = Site::stopped("nothing", &[]);
    for loss in ["rm d0/member/wal/*", "rm -r d0/member/wal d0/member/newest-segment"] {
        site.sh(loss);
        assert!(
            site.try_sh("etched util recover d0 --truncate-log")
                .is_err_and(|error| error.contains("restore a backup"))
        );
        site.refused(0, &[], "restore a backup");
        site.refused(0, &["--force-new-cluster"], "restore a backup");
    }
}

#[test]
fn a_checkpoint_without_its_log_goes_on_by_force() {
    let mut site = Site::stopped("no log", &[]);
    site.sh("mv d0 old; etched util recover old --data-dir=d0; cp -a d0 copy; rm -r d0/member/wal");
    let message = site.refused(0, &[], "then start it with --force-new-cluster");
    site.sh(command_in(&message, "otherwise", "etched"));
    site.refused(0, &[], "--force-new-cluster");
    site.assert_serves(&["--force-new-cluster"], "kept");
    site.sh("rm copy/member/checkpoint/*");
    for force in ["--force-new-cluster=false", "--force-new-cluster"] {
        site.refused(0, &["--data-dir=copy", force], "is missing or older than its log");
    }
}

#[test]
fn a_damaged_checkpoint_is_rebuilt_from_a_whole_log() {
    let mut site = Site::serving("checkpoint", 1, &["--snapshot-count=1"]);
    eventually(|| site.try_sh("test -f d0/member/checkpoint/manifest"));
    site.kill(0);
    site.sh("truncate -s 50 d0/member/checkpoint/manifest*");
    site.assert_serves(&[], "kept");
    site.sh("echo corrupt > d0/member/checkpoint/state.redb");
    let message = site.refused(0, &[], "the checkpoint");
    site.sh(command_in(&message, "otherwise", "mv"));
    site.assert_serves(&[], "kept");
}

#[test]
fn the_data_outlives_its_identity() {
    let mut site = Site::stopped("identity", &[]);
    for loss in ["truncate -s 20 d0/member/identity", "rm d0/member/identity"] {
        site.sh(&format!("{loss}; rm -rf NEW"));
        let message = site.refused(0, &[], "identity");
        let advice = site.sh(command_in(&message, "otherwise", "etched"));
        site.sh(command_in(&advice, "", "etched"));
        site.assert_serves(&["--data-dir=NEW"], "kept");
    }
}
