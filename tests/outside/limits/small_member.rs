//! Members whose data fills their memory.

use etched_proto::etcdserverpb as pb;
use etched_testkit::free_port;
use prost::Message;

use super::transport::Transport;
use super::{Client, MB, MEMORY_BYTES, PUT, peak_bytes, simultaneous_requests};
use crate::outside::{eventually, http, put};
use crate::program::{Member, TempDir};

const WRITERS: usize = 8;

/// The flags of a member at the last of the peer `ports`.
fn flags(ports: &[u16]) -> [String; 4] {
    let urls: Vec<String> = ports.iter().map(|port| format!("http://127.0.0.1:{port}")).collect();
    let cluster: Vec<String> = urls.iter().enumerate().map(|(at, url)| format!("m{at}={url}")).collect();
    let own = ports.len() - 1;
    [
        format!("--name=m{own}"),
        format!("--listen-peer-urls={}", urls[own]),
        format!("--initial-advertise-peer-urls={}", urls[own]),
        format!("--initial-cluster={}", cluster.join(",")),
    ]
}

/// A large value would go to the disk.
fn large_put() -> Vec<u8> {
    let put = pb::PutRequest { key: vec![7; MB].into(), ..Default::default() };
    Transport::Grpc.encode(&put.encode_to_vec(), "")
}

/// Writes half as much again as the learner has memory.
fn flood(leader: &Member) {
    let client = Client { member: leader, transport: Transport::Grpc };
    let body = large_put();
    let write = || {
        for _ in 0..MEMORY_BYTES * 3 / 2 / MB / WRITERS {
            eventually(|| client.call(PUT, &body).response().contains(client.ok()));
        }
    };
    std::thread::scope(|scope| (0..WRITERS).for_each(|_| _ = scope.spawn(write)));
}

#[test]
fn a_learner_falls_behind_within_its_memory() {
    overfill_learner("small-member", false);
}

#[test]
fn a_learner_receives_a_backlog_within_its_memory() {
    overfill_learner("late-member", true);
}

fn overfill_learner(name: &str, is_paused: bool) {
    let (dir, ports) = (TempDir::new(name), [free_port(), free_port()]);
    let leader = Member::start(&dir.path("0"), &flags(&ports[..1]).each_ref().map(String::as_str));
    put(&leader);
    let added = format!(r#"{{"peerURLs":["http://127.0.0.1:{}"],"isLearner":true}}"#, ports[1]);
    assert!(http(leader.client_address, "POST /v3/cluster/member/add", &added).contains("200 OK"));
    let flags = flags(&ports);
    let flags: Vec<&str> =
        flags.iter().map(String::as_str).chain(["--initial-cluster-state=existing"]).collect();
    let learner = Member::start_with_memory(MEMORY_BYTES, &dir.path("1"), &flags);
    if is_paused {
        learner.process.signal("STOP");
    }
    flood(&leader);
    learner.process.signal("CONT");
    eventually(|| http(leader.client_address, "POST /v3/maintenance/alarm", "{}").contains("NOSPACE"));
    eventually(|| http(learner.client_address, "GET /metrics", "").contains("\netched_waits_for_memory 1"));
    put(&leader);
    assert!(http(learner.client_address, "GET /livez", "").contains("200 OK"));
    let peak = peak_bytes(&learner);
    assert!(peak < MEMORY_BYTES, "the learner took {} MiB", peak >> 20);
}

#[test]
fn a_full_member_survives_a_flood_of_connections() {
    let (dir, limit, body) = (TempDir::new("full-member"), 2 * MEMORY_BYTES, large_put());
    let member = Member::start_with_memory(limit, &dir.path("d"), &[]);
    let client = Client { member: &member, transport: Transport::Grpc };
    assert!((0..limit / MB).any(|_| client.call(PUT, &body).response().contains("database space exceeded")));
    drop(simultaneous_requests(&client));
    eventually(|| client.range(b"a", b"").response().contains(client.ok()));
    let peak = peak_bytes(&member);
    assert!(peak < limit, "the member took {} MiB", peak >> 20);
}
