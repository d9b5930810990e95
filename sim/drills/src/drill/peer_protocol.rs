//! How a member treats peers of another cluster or version, and their invalid messages.

use bytes::Bytes;
use etched::runtime::{Listener, Net};
use etched::store::codec::envelope;
use etched::store::codec::frame::{self, Kind};
use etched::store::codec::peer::{
    self, DataDirectory, EndReason, Hello, Purpose, Refusal, Reply, Request, Ticket, Welcome,
};
use etched::types::{Command, Envelope, LogEntry, LogPosition, Payload, RequestId, Vote};
use serde_json::json;
use sim_check::Checked;
use sim_workloads::cluster::PEER_PORT;

use super::examiner::*;
use super::frames::Wire;
use super::membership::{add_learner, remove};
use super::mock_peer::*;

/// Time within which a connection must send its hello.
const HANDSHAKE_MS: u64 = 5000;

/// Expects a refusal whose reason contains `text`, and the end of the connection.
async fn expect_refusal(it: &Examiner, hello: &Hello, text: &str, expected: Option<EndReason>) -> Checked {
    let (mut wire, welcome, _) = greet(it, hello).await?;
    let is_right =
        matches!(&welcome, Welcome::Refused { end, reason } if *end == expected && reason.contains(text));
    it.expect(&format!("whether {hello:?} is refused with {text:?}, given {welcome:?}"), is_right, true)?;
    it.expect("whether the connection closes after a refusal", wire.closes_within(0).await, true)
}

/// A member works only with members of its cluster that have a version in common with it and have kept their data.
pub async fn hellos(it: &mut Examiner) -> Checked {
    let learner = add_learner(it, PEER_PORT + 1).await?;
    let (valid, level) = (hello(it, learner, Purpose::Appends), it.view()?.level());
    let own = listed(it, valid.to)?.directory;
    for protocol in [(1, 5), (5, 5), (2, 9)] {
        let (_, welcome, bytes) = greet(it, &Hello { protocol, level: (level, level), ..valid }).await?;
        let is_right =
            matches!(welcome, Welcome::Accepted { level: LEVELS, directory, .. } if directory.id == own);
        it.expect(&format!("whether {welcome:?} is the member's own"), is_right, true)?;
        it.expect(&format!("the protocol chosen from {protocol:?}"), bytes.last(), Some(&5))?;
    }
    let other = it.run.members.iter().map(|node| it.id_of(*node)).find(|id| *id != valid.to);
    let (other, lost) = (listed(it, other.unwrap_or_default())?, Some(EndReason::LostData));
    let of = |from, id, held| Hello { from, directory: DataDirectory { id, held }, ..valid };
    let cases = [
        (Hello { cluster_id: valid.cluster_id ^ 1, ..valid }, "cluster id mismatch", None),
        (Hello { to: other.id, ..valid }, "belongs to another member", None),
        (Hello { protocol: (6, 7), ..valid }, "do not overlap", None),
        (Hello { protocol: (1, 4), ..valid }, "do not overlap", None),
        (Hello { level: (level + 1, level + 2), ..valid }, "the member supports versions", None),
        (Hello { level: (0, level - 1), ..valid }, "the member supports versions", None),
        (Hello { from: learner ^ 1, ..valid }, "no member of this cluster", None),
        (Hello { from: learner ^ 1, to_directory: own ^ 1, ..valid }, "no member of this cluster", None),
        (of(learner, DIRECTORY.id + 1, 0), "another data directory", lost),
        (of(other.id, other.directory ^ 1, other.acknowledged), "another data directory", lost),
    ];
    let old_copy =
        other.acknowledged.checked_sub(1).map(|held| (of(other.id, other.directory, held), "old copy", lost));
    for (hello, text, end) in cases.into_iter().chain(old_copy) {
        expect_refusal(it, &hello, text, end).await?;
    }
    let mut replaced = PeerLink::open(it, learner, Purpose::Appends).await?;
    let mut link = PeerLink::open(it, learner, Purpose::Appends).await?;
    it.expect("whether a replaced connection closes", replaced.wire.closes_within(0).await, true)?;
    remove(it, learner).await?;
    it.settle().await?;
    link.wire.send(&peer::encode_request(1, &Request::Ping)).await;
    it.expect("whether a removed member's connection closes", link.wire.closes_within(0).await, true)?;
    expect_refusal(it, &valid, "permanently removed", Some(EndReason::Removed)).await
}

/// A connection ends if it sends anything but the expected frame, or nothing.
pub async fn frames(it: &mut Examiner) -> Checked {
    let (mut silent, began_ms) = (Wire::open(it, PEER_PORT, b"").await?, now_ms());
    let valid = peer::encode_hello(&hello(it, 1, Purpose::Control));
    let payload = &valid[frame::HEAD_BYTES..];
    let flipped = |at: usize| {
        let mut bytes = valid.clone();
        bytes[at] ^= 0x40;
        bytes
    };
    let cases = [
        ("a wrong magic number", flipped(1)),
        ("a newer version", flipped(4)),
        ("an unknown kind", flipped(6)),
        ("too long a hello", flipped(9)),
        ("a wrong checksum", flipped(12)),
        ("a changed payload", flipped(valid.len() - 1)),
        ("a hello in a frame of another kind", frame::encode(Kind::PeerWelcome, payload)),
        ("a truncated hello", frame::encode(Kind::PeerHello, &payload[..payload.len() - 1])),
        ("bytes after a hello", frame::encode(Kind::PeerHello, &[payload, &[0]].concat())),
        ("a request without a hello", peer::encode_request(1, &Request::Ping)),
    ];
    for (what, bytes) in cases {
        let mut wire = Wire::open(it, PEER_PORT, &bytes).await?;
        it.expect(&format!("whether {what} ends the connection silently"), wire.ends_silently().await, true)?;
    }
    silent.closes_within(HANDSHAKE_MS).await;
    it.expect_time("the ms of silence before a hello", now_ms() - began_ms, HANDSHAKE_MS)
}

/// The transfer timeout applies within a frame, but not between two.
pub async fn stalls(it: &mut Examiner) -> Checked {
    let limit_ms = it.shape.bounds.unwrap_or_default().transfer_timeout_ms;
    let learner = add_learner(it, PEER_PORT + 3).await?;
    let mut idle = PeerLink::open(it, learner, Purpose::Control).await?;
    let mut stalled = PeerLink::open(it, learner, Purpose::Forward).await?;
    let (ping, began_ms) = (peer::encode_request(1, &Request::Ping), now_ms());
    stalled.wire.send(&ping[..ping.len() - 1]).await;
    stalled.wire.closes_within(2 * limit_ms).await;
    it.expect_time("the ms for a frame to arrive", now_ms() - began_ms, limit_ms)?;
    it.expect("the reply on an idle link", idle.call(it, Request::Ping).await?, Reply::Pong)?;
    remove(it, learner).await
}

/// A member sends receipts while a request arrives slowly.
pub async fn receipts(it: &mut Examiner) -> Checked {
    let learner = add_learner(it, PEER_PORT + 5).await?;
    let hello = hello(it, learner, Purpose::Appends);
    let (mut wire, ping) = (greet(it, &hello).await?.0, peer::encode_request(1, &Request::Ping));
    for byte in ping[..6].chunks(1) {
        wire.send(byte).await;
        pause(400).await;
    }
    wire.send(&ping[6..]).await;
    let mut replies = Vec::new();
    while replies.last() != Some(&(1, Reply::Pong)) {
        let payload = receive(it, &mut wire, Kind::PeerReply).await?;
        replies.push(peer::decode_reply(&payload).map_err(|error| it.failure(error.to_string()))?);
    }
    replies.dedup();
    it.expect(
        "the replies to a slow request",
        replies,
        vec![(u64::MAX, Reply::PieceTaken), (1, Reply::Pong)],
    )?;
    remove(it, learner).await
}

/// A follower refuses invalid requests and those for the leader, and keeps its term.
pub async fn requests(it: &mut Examiner) -> Checked {
    it.use_follower()?;
    let learner = add_learner(it, PEER_PORT + 2).await?;
    let mut link = PeerLink::open(it, learner, Purpose::Forward).await?;
    let term = it.run.moment(it.member()).process.term;
    invalid_requests(it, &mut link, learner).await?;
    let cases = [
        (Request::Ping, Reply::Pong),
        (Request::ReadIndex, Reply::ReadIndex(Err(Refusal::NotLeader))),
        (Request::LeaseKeepAlive(vec![1]), Reply::LeaseKeepAlive(Err(Refusal::NotLeader))),
    ];
    for (request, expected) in cases {
        it.expect(&format!("the reply to {request:?}"), link.call(it, request).await?, expected)?;
    }
    let stale = Request::Append { vote: stale_vote(learner), previous: None, entries: vec![], commit: None };
    let reply = link.call(it, stale).await?;
    let is_right = matches!(reply, Reply::HigherVote(vote) if vote.term == term);
    it.expect(&format!("whether {reply:?} shows a stale leader term {term}"), is_right, true)?;
    let retired = frame::encode(Kind::PeerRequest, &[0, 0, 0, 0, 0, 0, 0, 0, 13]);
    for bytes in [peer::encode_reply(1, &Reply::Pong), frame::encode(Kind::PeerRequest, &[0x7f; 9]), retired]
    {
        let mut link = PeerLink::open(it, learner, Purpose::Forward).await?;
        link.wire.send(&bytes).await;
        it.expect("whether a frame without a request ends the link", link.wire.ends_silently().await, true)?;
    }
    it.expect("the term", it.run.moment(it.member()).process.term, term)?;
    remove(it, learner).await
}

async fn invalid_requests(it: &Examiner, link: &mut PeerLink, learner: u64) -> Checked {
    let (stale, junk) = (stale_vote(learner), Bytes::from_static(&[0xff; 3]));
    let (highest, nobody) = (Vote { term: u64::MAX, ..stale }, Vote { voted_for: None, ..stale });
    let append = |vote, entries| Request::Append { vote, previous: None, entries, commit: None };
    let vote = |vote| Request::Vote { vote, last: None, transfer: false, pre: false };
    let position = LogPosition { term: 0, leader: learner, index: 0 };
    let cases = [
        (append(highest, vec![]), "the term is too high"),
        (vote(highest), "the term is too high"),
        (append(nobody, vec![]), "without a candidate"),
        (vote(nobody), "without a candidate"),
        (Request::TransferLeader { vote: nobody, to: learner, last: None }, "without a candidate"),
        (append(stale, vec![LogEntry { position, payload: Payload::Membership(junk.clone()) }]), ""),
        (Request::SnapshotEnd, "does not accept"),
    ];
    for (request, text) in cases {
        expect_failure(it, &format!("{request:?}"), &link.call(it, request).await?, text)?;
    }
    let forward = Request::Forward(ticket(1, 1, 0), vec![junk.clone()]);
    expect_failure(it, "an invalid proposal", &link.call(it, forward).await?, "does not decode")?;
    expect_failure(it, "an invalid read", &link.call(it, Request::Read(junk)).await?, "not served")
}

/// The leader greets a new member, and gives up a link on which a reply has no request.
pub async fn new_learner(it: &mut Examiner) -> Checked {
    let (leader, port) = (it.use_follower()?, PEER_PORT + 3);
    it.use_member(leader);
    let (net, leader) = (it.run.world.net_of(it.node), listed(it, it.id_of(leader))?);
    let mut listener = it.wait("a port", net.listen(&it.node.address(port))).await?;
    let learner = add_learner(it, port).await?;
    let (mut wire, found) = loop {
        let mut wire = Wire(it.wait("a connection", listener.accept()).await?);
        let payload = receive(it, &mut wire, Kind::PeerHello).await?;
        let found = peer::decode_hello(&payload).map_err(|error| it.failure(error.to_string()))?;
        if (found.from, found.purpose) == (leader.id, Purpose::Control) {
            break (wire, found);
        }
    };
    let expected = Hello {
        to: learner,
        incarnation: found.incarnation,
        directory: DataDirectory { id: leader.directory, ..found.directory },
        ..hello(it, leader.id, Purpose::Control)
    };
    it.expect("the leader's hello", found, expected)?;
    let welcome = Welcome::Accepted { incarnation: 1, level: LEVELS, directory: DIRECTORY };
    wire.send(&peer::encode_welcome(&welcome)).await;
    let mut pings = 0;
    while pings < 2 {
        let payload = receive(it, &mut wire, Kind::PeerRequest).await?;
        let (number, request) =
            peer::decode_request(&payload).map_err(|error| it.failure(error.to_string()))?;
        let reply = if [Request::Probe, Request::Ping].contains(&request) {
            Reply::Pong
        } else {
            Reply::Failed("starting".to_owned())
        };
        pings += u32::from(reply == Reply::Pong);
        wire.send(&peer::encode_reply(number, &reply)).await;
    }
    wire.send(&peer::encode_reply(u64::MAX, &Reply::Pong)).await;
    it.expect("whether a reply without a request ends the link", wire.closes_within(2500).await, true)?;
    remove(it, learner).await
}

fn ticket(term: u64, sender: u64, epoch: u64) -> Ticket {
    let fields = json!({ "term": term, "sender": sender, "epoch": epoch });
    serde_json::from_value(fields).expect("the fields of a ticket")
}

/// The leader appends a forwarded proposal only in the ticket's term, and only if the sender has not voided its epoch.
pub async fn tickets(it: &mut Examiner) -> Checked {
    let leader = it.use_follower()?;
    it.use_member(leader);
    let learner = add_learner(it, PEER_PORT + 4).await?;
    let mut link = PeerLink::open(it, learner, Purpose::Forward).await?;
    let term = it.run.moment(leader).process.term;
    let mut last_void = 0;
    for sequence in 1..=24 {
        let (epoch, applied) = (it.random.below(5) + sequence / 4, it.run.moment(leader).process.applied);
        if sequence % 4 == 1 {
            let reply = link.call(it, Request::Void(ticket(term, 1, epoch))).await?;
            let is_right = matches!(reply, Reply::ReadIndex(Ok(index)) if index >= applied.checked_sub(1));
            it.expect(&format!("whether {reply:?} covers {applied} entries"), is_right, true)?;
            last_void = epoch.max(last_void);
            continue;
        }
        let (its_term, sender) =
            [(term, 1), (term, 1), (term, 2), (term + 1, 2)][it.random.below(4) as usize];
        let (ticket, command) = (ticket(its_term, sender, epoch), Command::Acknowledged(Vec::new()));
        let request_id = RequestId { member: learner, incarnation: 1, sequence };
        it.run.checks().on_mock_proposal(request_id)?;
        let proposal = envelope::encode(&Envelope { request_id, caller: None, client: None, command });
        let reply = link.call(it, Request::Forward(ticket, vec![proposal])).await?;
        let is_appended = matches!(&reply, Reply::Forwarded(outcomes) if matches!(outcomes[..], [Ok(_)]));
        let what = format!("whether {ticket:?} is valid after voiding epoch {last_void}, given {reply:?}");
        it.expect(&what, is_appended, its_term == term && (sender != 1 || epoch > last_void))?;
    }
    remove(it, learner).await
}
