//! The same for the peer port. The test plays a learner.

use std::io::{Read, Write};
use std::net::TcpStream;

use etched::internals::frame::{self, Kind};
use etched::internals::peer::{self, DataDirectory, Hello, Purpose, Welcome};
use etched::types::limits::{MAX_LEVEL, MIN_LEVEL};
use serde_json::Value;

use super::{MB, MEMORY_BYTES, charged_bytes, peak_bytes};
use crate::outside::{eventually, http, put};
use crate::program::{Member, TIMEOUT, TempDir};

fn connect(member: &Member, added: &Value) -> TcpStream {
    let number = |value: &Value| value.as_str().and_then(|it| it.parse().ok()).expect("a number");
    let hello = Hello {
        protocol: peer::PROTOCOL,
        cluster_id: number(&added["header"]["cluster_id"]),
        from: number(&added["member"]["ID"]),
        to: number(&added["header"]["member_id"]),
        incarnation: 1,
        level: (MIN_LEVEL, MAX_LEVEL),
        purpose: Purpose::Forward,
        directory: DataDirectory { id: 77, held: 0 },
        to_directory: 0,
    };
    let mut socket = TcpStream::connect(member.peer_address).expect("it listens");
    socket.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    socket.write_all(&peer::encode_hello(&hello)).expect("sent");
    let mut head = [0; frame::HEAD_BYTES];
    socket.read_exact(&mut head).expect("a welcome");
    let mut payload = vec![0; frame::head(&head).expect("a frame").length];
    socket.read_exact(&mut payload).expect("a welcome");
    let welcome = peer::decode_welcome(&payload);
    assert!(matches!(welcome, Ok(Welcome::Accepted { .. })), "{welcome:?}");
    socket
}

#[test]
fn frames_are_charged_and_limited() {
    let dir = TempDir::new("peer-frames");
    let member = Member::start_with_memory(MEMORY_BYTES, &dir.path("d"), &[]);
    put(&member);
    let learner = r#"{"peerURLs":["http://127.0.0.1:1"],"isLearner":true}"#;
    let added = http(member.client_address, "POST /v3/cluster/member/add", learner);
    let added: Value = serde_json::from_str(added.split_once("\r\n\r\n").expect("a body").1).expect("JSON");
    let mut socket = connect(&member, &added);
    let unfinished = frame::encode(Kind::PeerRequest, &vec![0; 20 * MB]);
    unfinished.chunks(MB).take(10).for_each(|piece| socket.write_all(piece).expect("sent"));
    eventually(|| charged_bytes(&member) > 9 * MB);
    drop(socket);
    eventually(|| charged_bytes(&member) < MB);
    let mut socket = connect(&member, &added);
    let large = frame::encode(Kind::PeerRequest, &vec![0; 150 * MB]);
    assert!(large.chunks(MB).any(|piece| socket.write_all(piece).is_err()));
    assert!(peak_bytes(&member) < MEMORY_BYTES);
    put(&member);
}
