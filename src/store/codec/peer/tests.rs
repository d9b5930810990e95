//! Round trips and golden bytes of messages.

use crate::types::Payload;

use super::*;

fn at(index: u64) -> LogPosition {
    LogPosition { term: 4, leader: 0, index }
}

#[test]
fn requests_and_replies_round_trip() {
    let vote = Vote { term: 4, voted_for: Some(9), committed: true };
    let entries = vec![
        LogEntry { position: at(7), payload: Payload::Blank },
        LogEntry { position: at(8), payload: Payload::Command(Bytes::from_static(b"put")) },
    ];
    let append = Request::Append { vote, previous: Some(at(6)), entries, commit: None };
    let more = [
        append,
        Request::ReadIndex,
        Request::Ping,
        Request::LeaseKeepAlive(vec![7, -7, i64::MIN]),
        Request::Digest(7),
    ];
    for request in more {
        let frame = encode_request(11, &request);
        let (kind, payload, rest) = frame::decode(&frame).expect("our own frame");
        assert_eq!((kind, rest.len()), (Kind::PeerRequest, 0));
        assert_eq!(decode_request(&Bytes::copy_from_slice(payload)), Ok((11, request)));
    }
    let replies = [
        Reply::AppendedUpTo(Some(at(8))),
        Reply::Vote { vote, granted: false, last: None },
        Reply::Forwarded(vec![Ok(at(1)), Err(Refusal::NotLeader)]),
        Reply::LeaseKeepAlive(Ok(vec![60, 0])),
        Reply::Digest(Some(u128::MAX)),
    ];
    for reply in replies {
        let frame = encode_reply(5, &reply);
        let (_, payload, _) = frame::decode(&frame).expect("our own frame");
        assert_eq!(decode_reply(payload), Ok((5, reply)));
    }
}

#[test]
fn golden_append() {
    let vote = Vote { term: 1, voted_for: Some(2), committed: true };
    let payload = Payload::Command(Bytes::from_static(b"ab"));
    let entries = vec![LogEntry { position: at(3), payload }];
    let request = Request::Append { vote, previous: None, entries, commit: Some(at(2)) };
    let frame = encode_request(1, &request);
    let hex: String = frame[frame::HEAD_BYTES..].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, "01000000000000000001010201000104000301026162010400 02".replace(' ', ""));
}

#[test]
fn golden_messages() {
    let (ticket, envelope) = (Ticket { term: 3, sender: 4, epoch: 5 }, Bytes::from_static(b"x"));
    let messages = [
        (Request::Forward(ticket, vec![envelope.clone()]), &b"\x0e\x03\x04\x05\x01\x01x"[..]),
        (Request::ChangeMembers(ticket, envelope), b"\x0f\x03\x04\x05\x01x"),
        (Request::Void(ticket), b"\x10\x03\x04\x05"),
        (Request::Read(Bytes::from_static(b"ab")), b"\x13\x02ab"),
        (Request::Probe, b"\x11"),
    ];
    for (message, body) in messages {
        let payload = Bytes::from(encode_request(7, &message)).slice(frame::HEAD_BYTES..);
        assert_eq!(&payload[8..], body);
        assert_eq!(decode_request(&payload), Ok((7, message)));
    }
}

#[test]
fn retired_numbers_are_refused_and_later_ones_stay() {
    let payload = |body: &[u8]| Bytes::from([&[0; 8], body].concat());
    for number in [6, 10, 11, 13] {
        assert!(
            decode_request(&payload(&[number])).is_err() && decode_request(&payload(&[number, 0])).is_err()
        );
    }
    assert!(decode_reply(&payload(&[13, 0])).is_err());
    assert_eq!(decode_request(&payload(&[7])), Ok((0, Request::ReadIndex)));
    assert_eq!(decode_request(&payload(&[12, 9])), Ok((0, Request::Digest(9))));
    assert_eq!(decode_reply(&payload(&[15, 0])), Ok((0, Reply::Digest(None))));
}

#[test]
fn golden_welcome() {
    let welcome = Welcome::Accepted { incarnation: 1, level: (1, 2), directory: DataDirectory::default() };
    let payload = [0, 1, 1, 2, 0, 0, 5];
    assert_eq!(encode_welcome(&welcome)[frame::HEAD_BYTES..], payload);
    assert_eq!(decode_welcome(&payload), Ok(welcome));
}
