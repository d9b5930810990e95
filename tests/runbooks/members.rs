//! Members that return without their data, with old data, or with that of another member.

use super::site::{Site, command_in, eventually};

const EXISTING: &str = "--initial-cluster-state=existing";

#[test]
fn a_wiped_member_is_refused_and_joins_anew() {
    let mut site = Site::serving("wiped", 3, &[]);
    site.kill(2);
    site.sh("rm -rf d2/member");
    let message = site.refused(2, &[], "has already been bootstrapped");
    site.rejoin(2, &message);
    site.assert_one_cluster("kept");
    site.kill(2);
    site.sh("rm -rf d2");
    site.refused(2, &["--wal-dir=wal"], "has been permanently removed");
    let message = site.refused(2, &[EXISTING], "has already been bootstrapped");
    site.rejoin(2, &message.replace("ID", &site.id(0, 2)).replace("NAME", "m2"));
    site.assert_one_cluster("kept");
}

/// A start with another token belongs to another cluster, so it waits for that until it is stopped.
#[test]
fn the_id_of_a_start_that_never_joined_does_not_stay() {
    let mut site = Site::serving("leftover", 3, &[]);
    site.kill(2);
    site.sh("rm -rf d2");
    site.start(2, &["--initial-cluster-token=other"]);
    eventually(|| if site.log(2).contains("started member") { Ok(()) } else { Err(site.log(2)) });
    site.kill(2);
    let (id, url) = (site.id(0, 2), site.peer_url(2));
    site.rejoin(2, &format!("'etcdctl member remove {id}' 'etcdctl member add m2 --peer-urls={url}'"));
    site.assert_one_cluster("kept");
}

#[test]
fn a_removed_member_is_refused_and_joins_anew() {
    let mut site = Site::serving("removed", 3, &[]);
    site.etcdctl(0, &format!("etcdctl member remove {}", site.id(0, 2)));
    assert_eq!(site.exit(2).0, Some(0));
    let message = site.refused(2, &[], "has been permanently removed");
    site.sh("rm -rf d2");
    site.rejoin(2, &message);
    site.assert_one_cluster("kept");
}

#[test]
fn a_member_that_was_not_added_is_told_how() {
    let mut site = Site::serving("unknown", 1, &[]);
    let cluster = format!("--initial-cluster=m0={},m1={}", site.peer_url(0), site.peer_url(1));
    let message = site.refused(1, &[&cluster, EXISTING], "add this one first");
    let printed = site.etcdctl(0, &command_in(&message, "", "etcdctl").replace("NAME", "m1"));
    site.start(1, &[&format!("{printed},gone=http://127.0.0.1:1"), EXISTING]);
    site.assert_one_cluster("kept");
}

/// Writes `value` through `member` until the log proves that earlier copies lack acknowledged entries.
fn outdate_copies(site: &Site, member: usize, value: &str) {
    // The leader records what the members have acknowledged once a second.
    let records = || {
        site.try_sh("etched util log dump d0 | grep -ci acknowledged")
            .map_or(0, |it| it.trim().parse().expect("a count"))
    };
    (0..5).for_each(|_| site.put(member, value));
    let before: u32 = records();
    eventually(|| {
        site.put(member, value);
        if records() > before + 2 { Ok(()) } else { Err("no record".to_owned()) }
    });
}

#[test]
fn an_old_copy_is_refused_and_joins_anew() {
    let mut site = Site::serving("old", 3, &[]);
    site.kill(2);
    site.sh("cp -a d2 old");
    site.start(2, &[]);
    outdate_copies(&site, 2, "later");
    site.kill(2);
    site.sh("rm -rf d2; mv old d2");
    let message = site.refused(2, &[], "an old copy");
    site.sh("rm -rf d2");
    site.rejoin(2, &message);
    site.assert_one_cluster("later");
}

#[test]
fn old_copies_of_all_members_lead_to_a_recovery() {
    let mut site = Site::serving("all old", 3, &[]);
    for (member, value) in [(2, "later"), (1, "latest")] {
        site.kill(member);
        site.sh(&format!("cp -a d{member} old{member}"));
        site.start(member, &[]);
        outdate_copies(&site, member, value);
    }
    (0..3).for_each(|member| site.kill(member));
    site.sh("rm -rf d1 d2; mv old1 d1; mv old2 d2");
    site.start(0, &[]);
    let [message, _] = [1, 2].map(|member| {
        site.start(member, &[]);
        site.exit(member).1
    });
    assert!(message.contains("an old copy") && message.contains("delete no directory"), "{message}");
    site.kill(0);
    let advice = site.sh(&command_in(&message, "otherwise", "etched").replace("DIR...", "d1 d2 d0"));
    site.sh(command_in(&advice, "", "etched"));
    site.assert_serves(&["--data-dir=NEW"], "latest");
}

#[test]
fn a_copy_of_another_members_directory_never_harms_that_member() {
    let mut site = Site::serving("copied", 3, &[]);
    let healthy = site.id(0, 1);
    site.kill(1);
    site.kill(2);
    site.sh("rm -rf d2; cp -a d1 d2; cp -a d1 d3");
    site.refused(2, &[], "belongs to another member");
    site.start(1, &[]);
    site.put(1, "later");
    for flags in [&[][..], &["--replace-lost-member"], &["--name=m1"]] {
        let message = site.refused(3, flags, "belongs to another member");
        assert!(!message.contains("member remove"), "{message}");
    }
    let message = site.refused(2, &["--replace-lost-member"], "belongs to another member");
    site.sh("rm -rf d2");
    site.rejoin(2, &message);
    site.assert_one_cluster("later");
    assert_eq!(site.id(0, 1), healthy);
    // A new name alone is no mistake.
    site.kill(1);
    site.start(1, &["--name=renamed"]);
    site.assert_one_cluster("later");
}

#[test]
fn a_replaced_copy_stays_a_data_directory() {
    const REPLACE: &str = "--replace-lost-member";
    let mut site = Site::serving("kept", 3, &[REPLACE, "--heartbeat-interval=50", "--election-timeout=500"]);
    site.kill(2);
    site.sh("cp -a d2 old");
    site.start(2, &[]);
    outdate_copies(&site, 2, "later");
    site.kill(2);
    site.sh("rm -rf d2; mv old d2");
    site.start(2, &[REPLACE]);
    site.assert_one_cluster("later");
    (0..3).for_each(|member| site.kill(member));
    site.sh("etched util recover d2/member/replaced-by-* --data-dir=NEW");
    site.has_initial_cluster = false;
    site.assert_serves(&["--data-dir=NEW"], "kept");
}
