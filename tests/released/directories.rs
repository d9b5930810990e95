//! The current binary starts on the data directories and traces of each release.

use std::io::Write;
use std::net::TcpStream;
use std::process::Command;

use etched::internals::frame::{self, Kind};
use etched::runtime::Observation;
use etched_proto::etcdserverpb as pb;

use super::client::{eventually, put};
use super::contents;
use super::fixture::{FORMAT_1, FORMAT_2, FORMAT_3, FORMAT_4, Folder, RELEASES};
use super::member::{CURRENT, Member, RECORDED_PEERS, assert_equal_digests, reserve_recorded_peers};
use crate::launch::free_address;

fn assert_answers(member: &Member, folder: &Folder) {
    assert_eq!(contents::cluster(member), folder.read("cluster.txt"));
    assert_eq!(contents::data(member), folder.read("data.txt"));
}

#[test]
fn single_members_answer_as_before_and_go_on() {
    for commit in RELEASES {
        for name in ["log-only", "checkpoint", "reused-segments"] {
            let folder = Folder::unpack(commit, name);
            let mut member = Member::single(&folder);
            member.start(CURRENT);
            assert_answers(&member, &folder);
            eventually("a write", || member.root().put("new", "key", 100));
            let data = contents::data(&member);
            member.kill();
            member.start(CURRENT);
            assert_eq!(contents::data(&member), data);
        }
    }
}

#[test]
fn the_sample_of_format_3_opens_and_only_0_1_4_converts_it_back() {
    let folder = Folder::unpack(FORMAT_3, "checkpoint");
    let mut member = Member::single(&folder);
    let output =
        Command::new(CURRENT).args(["util", "downgrade", &member.data_dir]).output().expect("it runs");
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("go back to 0.1.4"));
    member.start(CURRENT);
    assert_answers(&member, &folder);
}

/// The sections of the manifest of the single member in `folder` include that of format 4.
fn is_compressed(folder: &Folder) -> bool {
    let manifest = std::fs::read(folder.path("m0/member/checkpoint/manifest")).expect("a manifest");
    manifest.windows(10).any(|name| name == b"compressed")
}

#[test]
fn the_sample_of_format_4_opens() {
    let folder = Folder::unpack(FORMAT_4, "checkpoint");
    assert!(is_compressed(&folder));
    let mut member = Member::single(&folder);
    member.start(CURRENT);
    assert_answers(&member, &folder);
}

#[test]
fn tables_of_format_3_are_compressed_in_the_background() {
    let folder = Folder::unpack("909e251", "checkpoint");
    let mut member = Member::single(&folder);
    // The conversion begins after the next checkpoint.
    member.flags.push("--snapshot-count=1".to_owned());
    member.start(CURRENT);
    eventually("the conversion", || is_compressed(&folder).then_some(()).ok_or("the tables are plain"));
    member.kill();
    member.start(CURRENT);
    assert_answers(&member, &folder);
}

/// 0.1.4 writes the database, removes the tables, and lowers the format in the identity last.
#[test]
fn an_interrupted_conversion_to_format_2_opens() {
    let folder = Folder::unpack(FORMAT_2[1], "checkpoint");
    let (mut member, database) = (Member::single(&folder), folder.path("m0/member/checkpoint/state.redb"));
    let (unfinished, bytes) =
        (database.replace("state.", "next."), std::fs::read(&database).expect("readable"));
    for path in [&unfinished, &database, &unfinished] {
        std::fs::write(path, &bytes).expect("writable");
        member.start(CURRENT);
        assert_answers(&member, &folder);
        member.kill();
        assert!([&unfinished, &database].iter().all(|path| !std::path::Path::new(path).exists()));
    }
}

/// The member that is behind, the follower, and the leader with its uncommitted write.
fn recorded_cluster(folder: &Folder) -> Vec<Member> {
    let member = |number: &str| Member::of(folder, &RECORDED_PEERS, number.parse().expect("a number"));
    folder.read("roles.txt").split(' ').map(member).collect()
}

/// One test, because the recorded peer addresses exist only once.
#[test]
fn clusters_keep_all_acknowledged_writes_and_agree() {
    for commit in RELEASES {
        let _reserved = reserve_recorded_peers();
        the_old_leader_returns_last(commit);
        the_old_leader_commits_its_tail(commit);
    }
}

fn the_old_leader_returns_last(commit: &str) {
    let folder = Folder::unpack(commit, "cluster");
    let mut members = recorded_cluster(&folder);
    members[..2].iter_mut().for_each(|member| member.start(CURRENT));
    assert_answers(&members[0], &folder);
    members[2].start(CURRENT);
    members.iter().for_each(|member| assert_answers(member, &folder));
    assert_eq!(members[0].log().contains("upgrade all members together"), commit == FORMAT_1);
    assert_equal_digests(&members);
    replace_a_member(&folder, &mut members);
}

fn replace_a_member(folder: &Folder, members: &mut Vec<Member>) {
    let peer = free_address();
    let resize = |member: &Member, count: usize, change: &dyn Fn() -> Result<(), tonic::Status>| {
        eventually("the members change", || {
            let outcome = change();
            let list = member.root().call("Cluster/MemberList", pb::MemberListRequest { linearizable: true });
            list.ok().filter(|list: &pb::MemberListResponse| list.members.len() == count).ok_or(outcome)
        });
    };
    let add = pb::MemberAddRequest { peer_ur_ls: vec![format!("http://{peer}")], is_learner: false };
    resize(&members[1], 4, &|| members[1].root().call("Cluster/MemberAdd", add.clone()));
    let mut added = Member::of(folder, &[&RECORDED_PEERS[..], &[peer.as_str()]].concat(), 3);
    added.flags.push("--initial-cluster-state=existing".to_owned());
    added.start(CURRENT);
    assert_eq!(contents::data(&added), contents::data(&members[1]));
    let (id, _) = members[0].root().role();
    resize(&added, 3, &|| added.root().call("Cluster/MemberRemove", pb::MemberRemoveRequest { id }));
    members.remove(0);
    members.push(added);
    assert_equal_digests(members);
}

fn the_old_leader_commits_its_tail(commit: &str) {
    let folder = Folder::unpack(commit, "cluster");
    let mut members = recorded_cluster(&folder);
    members[0].start(CURRENT);
    members[2].start(CURRENT);
    let data = contents::data(&members[0]);
    let (tail, acknowledged) =
        (data.lines().filter(|line| line.contains("uncommitted")), folder.read("data.txt"));
    assert_eq!(tail.count(), 2, "one record and its event");
    assert!(acknowledged.lines().all(|line| data.contains(line)));
    members[1].start(CURRENT);
    eventually("the retry", || members[1].root().numbered::<()>((77, 1), "KV/Put", put("uncommitted", "")));
    members.iter().for_each(|member| assert_eq!(contents::data(member), data));
    assert_equal_digests(&members);
}

#[test]
fn a_member_of_format_1_that_never_served_takes_its_cluster_from_the_flags() {
    let folder = Folder::unpack(FORMAT_1, "log-only");
    for part in ["m0/wal", "m0/checkpoint"] {
        std::fs::remove_dir_all(folder.path(part)).expect("writable");
    }
    let mut member = Member::single(&folder);
    member.start(CURRENT);
    assert!(folder.read("cluster.txt").contains(&format!("member {:x}", member.root().role().0)));
}

#[test]
fn a_log_of_format_1_moves_to_another_disk() {
    let folder = Folder::unpack(FORMAT_1, "checkpoint");
    std::fs::rename(folder.path("m0/wal"), folder.path("log")).expect("writable");
    let mut member = Member::single(&folder);
    member.flags.push(format!("--wal-dir={}", folder.path("log")));
    member.start(CURRENT);
    assert_answers(&member, &folder);
}

#[test]
fn a_peer_of_format_1_is_named_in_the_log() {
    let (folder, peer) = (Folder::empty(), free_address());
    let mut member = Member::single(&folder);
    member.flags.push(format!("--listen-peer-urls=http://{peer}"));
    member.start(CURRENT);
    // Protocol versions, cluster, sender, receiver, incarnation, levels, purpose.
    let hello = frame::encode(Kind::PeerHello, &[1, 1, 7, 8, 9, 1, 1, 1, 0]);
    eventually("the log says what to do", || {
        TcpStream::connect(&peer)
            .and_then(|mut stream| stream.write_all(&hello))
            .map_err(|error| error.to_string())?;
        member.log().find("upgrade all members together").ok_or(member.log())
    });
}

#[test]
fn the_text_trace_of_format_1_is_kept_beside_the_new_one() {
    let folder = Folder::unpack(FORMAT_1, "checkpoint");
    let (text, mut member) = (folder.read("m0.trace"), Member::single(&folder));
    member.start(CURRENT);
    member.root();
    assert_eq!(folder.read("m0.trace.txt"), text);
    assert_eq!(starts(&member.trace()), [4]);
}

#[test]
fn traces_are_read_and_continued() {
    for commit in &RELEASES[1..] {
        let folder = Folder::unpack(commit, "checkpoint");
        let mut member = Member::single(&folder);
        let recorded = member.trace();
        let newest = recorded.iter().rev().find_map(|observation| match observation {
            Observation::Applied { revision, .. } => Some(revision),
            _ => None,
        });
        assert!(folder.read("data.txt").starts_with(&format!("at {}:", newest.expect("entries"))));
        member.start(CURRENT);
        assert_equal_digests(std::slice::from_ref(&member));
        let continued = member.trace();
        assert!(continued.starts_with(&recorded));
        assert_eq!(starts(&continued), [1, 2, 3, 4]);
    }
}

fn starts(trace: &[Observation]) -> Vec<u64> {
    let start = |observation: &Observation| match observation {
        Observation::Recovered { incarnation, .. } => Some(*incarnation),
        _ => None,
    };
    trace.iter().filter_map(start).collect()
}
