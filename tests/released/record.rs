//! Lets a released binary write the archives in `data/`. Each has the release's answers in `data.txt` and
//! `cluster.txt`. All members end by `kill -9`.

use std::path::Path;
use std::process::Command;

use etched_proto::etcdserverpb::{self as pb, request_op};

use super::client::{eventually, put};
use super::contents::{self, write_round};
use super::fixture::{FORMAT_1, FORMAT_4, Folder, given_release, succeed};
use super::member::{CURRENT, Member, RECORDED_PEERS, reserve_recorded_peers};

#[test]
#[ignore = "tests/released/run record"]
fn record() {
    let (commit, binary) = given_release();
    log_only(&binary).pack(&commit, "log-only");
    single(&binary, "--snapshot-count=25").pack(&commit, "checkpoint");
    reused_segments(&binary).pack(&commit, "reused-segments");
    cluster(&binary).pack(&commit, "cluster");
    if commit != FORMAT_1 {
        backup(&binary, false).pack(&commit, "backup");
        backup(&binary, true).pack(&commit, "encrypted-backup");
    }
}

/// The sample of a format that no release has yet.
#[test]
#[ignore = "once for each format"]
fn record_current_format() {
    let folder = single(CURRENT, "--snapshot-count=25");
    let mut member = Member::single(&folder);
    member.start(CURRENT);
    eventually("a large value", || member.root().put("app/large", &"0123456789".repeat(300), 0));
    member.root().send("Maintenance/Defragment", ());
    write_round(&member, 3);
    save_answers(&folder, &member);
    member.kill();
    folder.pack(FORMAT_4, "checkpoint");
    backup(CURRENT, false).pack(FORMAT_4, "backup");
    backup(CURRENT, true).pack(FORMAT_4, "encrypted-backup");
}

fn save_answers(folder: &Folder, member: &Member) {
    folder.write("cluster.txt", &contents::cluster(member));
    folder.write("data.txt", &contents::data(member));
}

/// Whether the single member has the file `name`, wherever its release keeps its files.
fn has_file(folder: &Folder, name: &str) -> bool {
    ["m0", "m0/member"].iter().any(|member| Path::new(&folder.path(member)).join(name).exists())
}

fn log_only(binary: &str) -> Folder {
    let folder = single(binary, "--snapshot-count=10000");
    assert!(["checkpoint/state.redb", "checkpoint/manifest"].iter().all(|name| !has_file(&folder, name)));
    folder
}

fn single(binary: &str, flag: &str) -> Folder {
    let folder = Folder::empty();
    let mut member = Member::single(&folder);
    member.flags.push(flag.to_owned());
    for round in 0..3 {
        member.kill();
        member.start(binary);
        write_round(&member, round);
    }
    save_answers(&folder, &member);
    folder
}

/// Logs `count` transactions of `bytes` that change nothing.
fn fill_log(member: &Member, count: usize, bytes: usize) {
    let unused =
        pb::RequestOp { request: Some(request_op::Request::RequestPut(put("x", &"\0".repeat(bytes)))) };
    let (root, txn) = (member.root(), pb::TxnRequest { failure: vec![unused], ..Default::default() });
    (0..count).for_each(|_| root.send("KV/Txn", txn.clone()));
}

/// A purged log of two segments and a spare one. The newest segment reuses a file.
fn reused_segments(binary: &str) -> Folder {
    let folder = Folder::empty();
    let mut member = Member::single(&folder);
    member.flags.retain(|flag| !flag.starts_with("--trace-file"));
    member.flags.push("--snapshot-count=100".to_owned());
    member.start(binary);
    write_round(&member, 0);
    fill_log(&member, 130, 1_000_000);
    std::thread::scope(|scope| (0..50).for_each(|_| drop(scope.spawn(|| fill_log(&member, 104, 0)))));
    eventually("a purge", || has_file(&folder, "wal/0000000000000002.spare").then_some(()).ok_or("no spare"));
    write_round(&member, 1);
    fill_log(&member, 64, 1_000_000);
    write_round(&member, 2);
    save_answers(&folder, &member);
    folder
}

/// Three members with different checkpoints. `roles.txt` names the one that lacks the last round, the one that has all
/// acknowledged writes, and the leader, which also has the uncommitted key `uncommitted`.
fn cluster(binary: &str) -> Folder {
    let (folder, _reserved) = (Folder::empty(), reserve_recorded_peers());
    let mut members = [0, 1, 2].map(|number| Member::of(&folder, &RECORDED_PEERS, number));
    for (member, count) in members.iter_mut().zip([10_000, 7, 40]) {
        member.flags.push(format!("--snapshot-count={count}"));
        member.start(binary);
    }
    members.iter().for_each(|member| drop(member.root()));
    write_round(&members[0], 0);
    write_round(&members[1], 1);
    let mut roles = [0, 1, 2];
    roles.sort_by_cached_key(|number| members[*number].root().role().1);
    let [behind, follower, leader] = roles;
    folder.write("roles.txt", &format!("{behind} {follower} {leader}"));
    members[behind].kill();
    write_round(&members[leader], 2);
    save_answers(&folder, &members[leader]);
    let mut root = members[leader].root();
    members[follower].kill();
    root.numbered::<()>((77, 1), "KV/Put", put("uncommitted", "")).expect_err("no quorum");
    members[leader].kill();
    assert!(
        succeed(Command::new(binary).args(["util", "log", "dump", &members[leader].data_dir]))
            .contains("uncommitted")
    );
    folder
}

/// A continuous backup in `backup/`, its `key` if it is encrypted, and `snapshot.db`.
fn backup(binary: &str, is_encrypted: bool) -> Folder {
    let (folder, scratch) = (Folder::empty(), Folder::empty());
    let mut member = Member::single(&scratch);
    member.start(binary);
    write_round(&member, 0);
    member.stop();
    let (url, mut key) = (format!("file://{}", folder.path("backup")), Vec::new());
    if is_encrypted {
        folder.write("key", &"0123456789abcdef".repeat(4));
        key.push(format!("--backup-key-file={}", folder.path("key")));
    }
    member.flags.extend(key.iter().cloned().chain([format!("--backup-url={url}")]));
    member.start(binary);
    for round in 1..3 {
        write_round(&member, round);
        let revision = member.root().keys(0).expect("keys").header.expect("a header").revision;
        eventually("the upload", || {
            let target = Folder::empty();
            let flags = [format!("--at={revision}"), format!("--data-dir={}", target.path("restored"))];
            let output = Command::new(binary)
                .args(["util", "backup", "restore", &url])
                .args(flags)
                .args(&key)
                .output();
            output.ok().filter(|output| output.status.success()).ok_or("the revision cannot be restored")
        });
    }
    save_answers(&folder, &member);
    let mut snapshot = Vec::new();
    let saved = member.root().stream("Maintenance/Snapshot", (), |part: pb::SnapshotResponse| {
        snapshot.extend_from_slice(&part.blob);
        true
    });
    saved.expect("a snapshot");
    std::fs::write(folder.path("snapshot.db"), snapshot).expect("writable");
    folder
}
