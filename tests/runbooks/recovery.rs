//! After the loss of a quorum: `etched util recover` and `--force-new-cluster`.

use super::site::{Site, command_in, eventually};

const FORCE: &str = "--force-new-cluster";

#[test]
fn a_stale_survivor_warns_of_lost_writes_and_begins_a_cluster() {
    let mut site = Site::serving("stale", 3, &[]);
    site.kill(0);
    site.put(1, "missed");
    site.kill(1);
    site.kill(2);
    let before = site.idle_files();
    let alone = site.sh("etched util recover d0");
    assert!(alone.contains("Only 1 of 3 voters") && alone.contains("are lost"), "{alone}");
    let quorum = site.sh("etched util recover d0 d1");
    assert_eq!(site.idle_files(), before);
    site.sh(command_in(&alone, "", "etched"));
    site.assert_serves(&["--data-dir=NEW"], "kept");
    site.sh(&format!("rm -r NEW; {}", command_in(&quorum, "", "etched")));
    site.start(1, &["--data-dir=NEW"]);
    site.assert_one_cluster("missed");
}

#[test]
fn directories_restored_without_flags_do_not_become_separate_clusters() {
    let source = Site::stopped("source", &[]);
    let mut site = Site::new("no flags", 3);
    for member in 0..3 {
        let restore = format!("etched util recover {:?} --data-dir=d{member}", source.folder.path("d0"));
        site.sh(&restore);
        let message = site.refused(member, &[], "was restored for a cluster of one");
        site.sh(&format!("rm -r d{member}; {restore} {}", command_in(&message, "", "--name")));
        site.start(member, &[]);
    }
    site.assert_one_cluster("kept");
}

#[test]
fn a_member_of_a_first_restore_does_not_follow_the_leader_of_a_second() {
    let source = Site::stopped("restored source", &[]);
    let mut site = Site::new("two restores", 3);
    let restore_and_start = |site: &mut Site, member: usize| {
        let is_own =
            |flag: &String| ["--name", "--data-dir", "--initial-"].iter().any(|it| flag.starts_with(it));
        let flags = site.flags(member).into_iter().filter(is_own).collect::<Vec<_>>().join(" ");
        site.sh(&format!("rm -rf d{member}; etched util recover {:?} {flags}", source.folder.path("d0")));
        site.start(member, &[]);
    };
    [0, 1].into_iter().for_each(|member| restore_and_start(&mut site, member));
    site.put(1, "first");
    [0, 1].into_iter().for_each(|member| site.kill(member));
    [0, 2].into_iter().for_each(|member| restore_and_start(&mut site, member));
    site.put(2, "second");
    site.kill(0);
    // The two have never met, and would be a quorum.
    site.start(1, &[]);
    eventually(|| Some(site.log(1)).filter(|log| log.contains("two restores of")).ok_or_else(|| site.log(1)));
    site.start(0, &[]);
    assert_eq!([site.get(0, "key"), site.get(2, "key")], ["second"; 2]);
    assert!(!site.log(1).contains("leader found"), "{}", site.log(1));
}

#[test]
fn force_without_data_serves_alone_or_is_refused() {
    let mut single = Site::stopped("force single", &[FORCE]);
    single.assert_serves(&[FORCE], "kept");
    single.refused(
        0,
        &[FORCE, "--data-dir=new", "--initial-cluster-state=existing"],
        "has no data to continue from",
    );
    let mut site = Site::new("force three", 3);
    site.refused(0, &[FORCE], "has no data to continue from");
    site.start(0, &[]);
    eventually(|| if site.log(0).contains("started member") { Ok(()) } else { Err(site.log(0)) });
    site.kill(0);
    // A first start that has crashed before its log, and one that has never met the others.
    site.sh("mkdir -p early/member; cp d0/member/identity early/member");
    site.refused(0, &[FORCE, "--data-dir=early"], "has no data to continue from");
    site.refused(0, &[FORCE], "has no data to continue from");
}

#[test]
fn force_acts_once_until_the_operator_says_otherwise() {
    let mut site = Site::stopped("force again", &[]);
    site.start(0, &[FORCE]);
    site.rejoin(1, &format!("'etcdctl member add m1 --peer-urls={}'", site.peer_url(1)));
    site.assert_one_cluster("kept");
    site.kill(0);
    site.start(0, &[FORCE]);
    site.assert_one_cluster("kept");
    (0..2).for_each(|member| site.kill(member));
    let line =
        site.log(0).lines().find(|line| line.contains("is ignored, because")).expect("a warning").to_owned();
    let line: serde_json::Value = serde_json::from_str(&line).expect("JSON");
    site.sh(command_in(line["msg"].as_str().expect("a message"), "", "rm"));
    site.assert_serves(&[FORCE], "kept");
}

#[test]
fn force_goes_on_with_a_learner_and_with_a_restored_member() {
    let mut site = Site::serving("force learner", 1, &[]);
    site.rejoin(1, &format!("'etcdctl member add m1 --peer-urls={} --learner'", site.peer_url(1)));
    site.call(1, "maintenance/status", &serde_json::json!({}));
    site.kill(0);
    site.kill(1);
    site.start(1, &[FORCE]);
    site.assert_one_cluster("kept");
    site.kill(1);
    let cluster = format!("default=http://localhost:2380,m1={}", site.peer_url(1));
    site.sh(&format!("etched util recover d0 --data-dir=restored --initial-cluster={cluster}"));
    site.assert_serves(&[FORCE, "--data-dir=restored"], "kept");
}

#[test]
fn force_on_a_removed_member_leads_to_a_recovery() {
    let mut site = Site::serving("force removed", 1, &[]);
    site.rejoin(1, &format!("'etcdctl member add m1 --peer-urls={}'", site.peer_url(1)));
    site.assert_one_cluster("kept");
    site.etcdctl(1, &format!("etcdctl member remove {}", site.id(1, 0)));
    site.exit(0);
    site.kill(1);
    let message = site.refused(0, &[FORCE], "was removed from its cluster");
    let advice = site.sh(command_in(&message, "", "etched"));
    site.sh(&command_in(&advice, "", "etched").replace("NAME", "m0").replace("URL", &site.peer_url(0)));
    site.assert_serves(&["--data-dir=NEW"], "kept");
}

#[test]
fn directories_of_different_histories_are_not_compared() {
    let mut site = Site::serving("histories", 2, &[]);
    let restart_anew = |site: &mut Site, script: &str, flags: &[&str], members: usize| {
        site.sh(script);
        (0..members).for_each(|member| site.start(member, flags));
        site.put(0, "new");
        (0..members).for_each(|member| site.kill(member));
    };
    (0..2).for_each(|member| site.kill(member));
    restart_anew(&mut site, "mv d1 earlier; rm -r d0", &[], 2);
    let refusal = site.try_sh("etched util recover d0 earlier").expect_err("the logs are unrelated");
    assert!(refusal.contains("different installations"), "{refusal}");

    // The cluster goes through more terms than the forced copy.
    site.sh("cp -a d0 copy");
    (0..3).for_each(|_| restart_anew(&mut site, "true", &[], 2));
    restart_anew(&mut site, "rm -r d0; mv copy d0", &[FORCE], 1);
    let refusal = site.try_sh("etched util recover d0 d1").expect_err("the logs have diverged");
    assert!(refusal.contains("after a recovery"), "{refusal}");
}

#[test]
fn a_single_member_does_not_serve_in_the_place_of_one_of_three() {
    let mut site = Site::new("alone", 3);
    let alone = format!("--initial-cluster=m0={}", site.peer_url(0));
    for (token, name) in [("--initial-cluster-token=other", "foreign"), ("--name=m0", "early")] {
        site.sh("rm -rf d0");
        site.start(0, &[&alone, token]);
        site.put(0, "old");
        site.kill(0);
        site.sh(&format!("cp -a d0 {name}"));
    }
    site.start(0, &[&alone]);
    for member in [1, 2] {
        site.rejoin(member, &format!("'etcdctl member add m{member} --peer-urls={}'", site.peer_url(member)));
        site.assert_one_cluster("old");
    }
    site.kill(0);
    site.put(1, "new");
    for flags in [["--data-dir=foreign", "--name=m0"], ["--data-dir=early", &alone]] {
        site.start(0, &flags);
        let (code, log) = site.exit(0);
        assert!(code == Some(1) && log.contains("has already been bootstrapped"), "{flags:?}: {log}");
    }
    assert_eq!([site.get(1, "key"), site.get(2, "key")], ["new", "new"]);
}
