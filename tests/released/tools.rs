//! `etched util` reads the snapshots, backups and data directories of each release.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::process::Command;

use serde_json::Value;

use super::contents;
use super::fixture::{FORMAT_1, FORMAT_4, Folder, RELEASES, succeed};
use super::member::{CURRENT, Member};

fn util(arguments: &[&str]) -> Command {
    let mut command = Command::new(CURRENT);
    command.arg("util").args(arguments).env_clear();
    command
}

/// The data of a member whose directory a command has written.
fn restored_by(arguments: &[&str]) -> String {
    let folder = Folder::empty();
    let mut member = Member::single(&folder);
    succeed(util(arguments).args(member.restore_flags()).arg("--bump-revision=0"));
    member.start(CURRENT);
    contents::data(&member)
}

/// Names, lengths and times of change of all files in a directory.
fn listing(directory: &str) -> String {
    succeed(Command::new("find").args([directory, "-type", "f", "-printf", "%p %s %T@\n"]))
}

fn dump(part: &str, directory: &str) -> Vec<Value> {
    let text = succeed(&mut util(&[part, "dump", directory]));
    assert!(!text.contains("undecodable"), "{text}");
    text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[test]
fn snapshots_and_backups_are_restored() {
    for commit in RELEASES[1..].iter().chain(&[FORMAT_4]) {
        let url = |folder: &Folder| format!("file://{}", folder.path("backup"));
        let plain = Folder::unpack(commit, "backup");
        assert_eq!(restored_by(&["snapshot", "restore", &plain.path("snapshot.db")]), plain.read("data.txt"));
        assert_eq!(restored_by(&["backup", "restore", &url(&plain)]), plain.read("data.txt"));
        let encrypted = Folder::unpack(commit, "encrypted-backup");
        let key = format!("--backup-key-file={}", encrypted.path("key"));
        assert_eq!(restored_by(&["backup", "restore", &url(&encrypted), &key]), encrypted.read("data.txt"));
        let verify = ["util", "backup", "verify", &url(&encrypted), &key];
        succeed(Command::new(CURRENT).args(verify));
    }
}

#[test]
fn recover_begins_a_new_cluster_with_the_newest_survivor() {
    for commit in RELEASES {
        let folder = Folder::unpack(commit, "cluster");
        let paths: Vec<String> =
            folder.read("roles.txt").split(' ').map(|n| folder.path(&format!("m{n}"))).collect();
        assert_eq!(restored_by(&["recover", &paths[0], &paths[1]]), folder.read("data.txt"));
    }
}

#[test]
fn directories_are_dumped_and_stay_unchanged() {
    for commit in RELEASES {
        let folder = Folder::unpack(commit, "checkpoint");
        let directory = folder.path("m0");
        let before = listing(&directory);
        let log = dump("log", &directory);
        let indexes: Vec<u64> = log.iter().filter_map(|line| line["index"].as_u64()).collect();
        assert_eq!(indexes, (0..indexes.len() as u64).collect::<Vec<_>>());
        assert!(log.iter().any(|line| line.to_string().contains("app/2/once")));
        let checkpoint = dump("checkpoint", &directory);
        assert_eq!(checkpoint[0]["members"][0]["name"], "m0");
        assert!(checkpoint.iter().any(|line| line["key"] == "app/0/once"));
        succeed(&mut util(&["recover", &directory]));
        assert_eq!(listing(&directory), before);
    }
}

#[test]
fn a_damaged_log_of_format_1_is_refused_and_the_advice_works() {
    let folder = Folder::unpack(FORMAT_1, "log-only");
    let mut member = Member::single(&folder);
    let directory = member.data_dir.clone();
    let entry = dump("log", &directory).into_iter().find(|line| line.to_string().contains("app/2/once"));
    let offset = entry.expect("the put")["offset"].as_u64().expect("a number");
    let segment = OpenOptions::new().write(true).open(format!("{directory}/wal/0000000000000001.log"));
    segment.and_then(|file| file.write_all_at(b"damage", offset + 50)).expect("writable");

    let before = listing(&directory);
    let refusal = member.refusal(CURRENT);
    assert!(refusal.contains(&format!("corrupt at offset {offset}")), "{refusal}");
    assert!(refusal.contains(&format!("'etched util recover {directory} --truncate-log'")), "{refusal}");
    assert_eq!(util(&["log", "dump", &directory]).output().expect("it runs").status.code(), Some(1));
    assert_eq!(listing(&directory), before);

    succeed(&mut util(&["recover", &directory, "--truncate-log"]));
    member.start(CURRENT);
    let (keys, recorded) = (contents::newest_keys(&member), folder.read("data.txt"));
    assert!(keys.contains("shared=round 2") && !keys.contains("app/2/once"));
    assert!(keys.lines().all(|line| recorded.contains(line)));
}

#[test]
fn a_checkpoint_of_format_1_outlives_its_log() {
    let folder = Folder::unpack(FORMAT_1, "checkpoint");
    let (mut member, directory) = (Member::single(&folder), folder.path("m0"));
    std::fs::remove_dir_all(folder.path("m0/wal")).expect("writable");
    let refusal = member.refusal(CURRENT);
    assert!(refusal.contains(&format!("'etched util recover {directory} --data-dir=NEW'")), "{refusal}");
    let (data, recorded) = (restored_by(&["recover", &directory]), folder.read("data.txt"));
    assert!(data.starts_with(&format!("at {}:", dump("checkpoint", &directory)[0]["revision"])));
    assert!(data.lines().filter(|line| !line.starts_with("lease")).all(|line| recorded.contains(line)));
}
