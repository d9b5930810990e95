//! A member refuses a snapshot that is incomplete or inconsistent, and says what is wrong with it.
//!
//! Their vote names no leader, which a member notices last. So not even the sound one is installed.

use bytes::Bytes;
use etched::store::codec::meta::Meta;
use etched::store::codec::peer::{Purpose, Reply, Request as PeerRequest};
use etched::store::codec::{membership, snapshot};
use etched::types::{KeyValue, LogPosition, Vote, limits};
use etched_proto::etcdserverpb::PutRequest;
use etched_testkit::Request;
use sim_check::Checked;
use sim_workloads::clients::session::CallOptions;
use sim_workloads::cluster::PEER_PORT;
use snapshot::Snapshot;

use super::alarms::clear;
use super::examiner::*;
use super::membership::{add_learner, remove};
use super::mock_peer::{PeerLink, expect_failure, stale_vote};

const LEASE: i64 = 40;
const INVALID: &str = "duplicated or invalid";
const WRONG_SUM: &str = "does not match the stored";

/// A name, a change, and a part of the reason for the refusal.
type Defect<T> = (&'static str, fn(&mut T), &'static str);

const OF_STATE: [Defect<Snapshot>; 17] = [
    ("revision 0", |it| it.meta.state.revision = 0, "is invalid"),
    ("a future compaction", |it| it.meta.state.compact_revision = it.meta.state.revision + 1, "is invalid"),
    ("a future record", |it| it.meta.state.revision -= 1, "is newer than the store"),
    ("no last record", |it| drop(it.records.pop()), "is missing"),
    ("a gap", |it| drop(it.records.remove(it.records.len() - 2)), "is missing"),
    ("a repeated record", |it| it.records.extend(it.records.last().cloned()), "is out of order"),
    ("a changed value", |it| change_last_value(&mut it.records), WRONG_SUM),
    (
        "a newer state machine version",
        |it| it.meta.state.level = limits::MAX_LEVEL + 1,
        "the versions of this build",
    ),
    ("no lease for a key", |it| it.leases.clear(), "which does not exist"),
    ("a repeated lease", |it| it.leases.push(it.leases[0]), INVALID),
    ("a changed TTL", |it| it.leases[0].ttl += 1, WRONG_SUM),
    ("a repeated member", |it| it.meta.state.members.extend_from_within(..1), INVALID),
    ("a removed member", |it| it.meta.state.removed_members.push(it.meta.state.members[0].id), INVALID),
    ("a repeated client", |it| it.meta.state.retries.extend_from_within(..1), INVALID),
    ("a changed write number", |it| it.meta.state.retries[0].sequence += 1, WRONG_SUM),
    ("another history", |it| it.meta.state.chain ^= 1, "has digest"),
    ("another position", |it| it.meta.applied.index += 1, "was announced at"),
];

/// The requests are the begin, the meta, the leases, the rows, the end chunk, and the end.
const OF_STREAM: [Defect<Vec<PeerRequest>>; 9] = [
    ("no begin", |it| drop(it.remove(0)), "did not begin"),
    ("only an end", |it| drop(it.drain(..5)), "did not begin"),
    ("no meta", |it| drop(it.remove(1)), "out of place"),
    ("a second meta", |it| it.insert(2, it[1].clone()), "out of place"),
    ("no rows", |it| drop(it.remove(3)), "the end chunk counts"),
    ("no end chunk", |it| drop(it.remove(4)), "before its last piece"),
    ("rows after the end chunk", |it| it.insert(5, it[3].clone()), "follows the end"),
    ("a second begin", |it| it.insert(5, it[0].clone()), "before its last piece"),
    ("another request", |it| it.insert(1, PeerRequest::ReadIndex), "only accepts snapshots"),
];

fn change_last_value(records: &mut [KeyValue]) {
    if let Some(last) = records.last_mut() {
        *last = KeyValue::new(last.fields(), last.key(), b"changed");
    }
}

/// A small state with a lease and a numbered write, as the examined member has it.
async fn sound_snapshot(it: &mut Examiner) -> Examined<Snapshot> {
    clear(it).await?;
    it.call("a grant", grant(LEASE, 600), "").await?;
    it.call("a put", Request::Put(PutRequest { lease: LEASE, ..put("a", 1) }), "").await?;
    it.call("a put", Request::Put(put("b", 1)), "").await?;
    let numbered = CallOptions { write_number: Some((9, 1)), ..CallOptions::default() };
    it.session.call_with(Request::Put(put("c", 1)), numbered).await;
    it.settle().await?;
    let (view, applied) = (it.view()?, LogPosition { term: 0, leader: 1, index: 1 });
    let current = it.cluster.node(it.member()).and_then(|open| open.inspect_membership()).unwrap_or_default();
    Ok(Snapshot {
        meta: Meta { applied, membership: membership::encode(&current.0), state: view.meta(), rows: 0 },
        leases: view.lease_records().collect(),
        records: view.physical_records(0).map(|record| record.inspect()).collect(),
        digest: view.digest(),
    })
}

fn stream(begin: &PeerRequest, Snapshot { meta, leases, records, digest }: Snapshot) -> Vec<PeerRequest> {
    let chunks = snapshot::chunks(&meta, digest, leases.into_iter(), records.into_iter());
    [begin.clone()]
        .into_iter()
        .chain(chunks.map(PeerRequest::SnapshotPiece))
        .chain([PeerRequest::SnapshotEnd])
        .collect()
}

/// Sends requests on a new connection for as long as they are taken. Returns the last reply.
async fn transfer(it: &Examiner, from: u64, requests: Vec<PeerRequest>) -> Examined<Reply> {
    let mut link = PeerLink::open(it, from, Purpose::Snapshot).await?;
    for request in requests {
        let reply = link.call(it, request).await?;
        if reply != Reply::PieceTaken {
            return Ok(reply);
        }
    }
    Ok(Reply::PieceTaken)
}

pub async fn defects(it: &mut Examiner) -> Checked {
    it.use_follower()?;
    let sound = sound_snapshot(it).await?;
    let learner = add_learner(it, PEER_PORT + 4).await?;
    let vote = Vote { voted_for: None, ..stale_vote(learner) };
    let (last, members) = (Some(sound.meta.applied), &sound.meta.membership);
    let begin =
        |vote, membership: &Bytes| PeerRequest::SnapshotBegin { vote, last, membership: membership.clone() };
    let valid = begin(vote, members);
    let mut cases = vec![
        ("the highest term", vec![begin(Vote { term: u64::MAX, ..vote }, members)], "the term is too high"),
        ("a truncated membership", vec![begin(vote, &members.slice(..members.len() - 1))], ""),
        ("no leader", stream(&valid, sound.clone()), "candidate"),
    ];
    for (what, change, text) in OF_STATE {
        let mut snapshot = sound.clone();
        change(&mut snapshot);
        cases.push((what, stream(&valid, snapshot), text));
    }
    for (what, change, text) in OF_STREAM {
        let mut requests = stream(&valid, sound.clone());
        change(&mut requests);
        cases.push((what, requests, text));
    }
    for (what, requests, text) in cases {
        expect_failure(
            it,
            &format!("a snapshot with {what}"),
            &transfer(it, learner, requests).await?,
            text,
        )?;
    }
    let term = it.run.moment(it.member()).process.term;
    let reply = transfer(it, learner, stream(&begin(stale_vote(learner), members), sound.clone())).await?;
    let is_right = matches!(reply, Reply::Installed(vote) if vote.term == term);
    it.expect(&format!("whether {reply:?} shows a stale leader term {term}"), is_right, true)?;
    remove(it, learner).await?;
    it.call("a revocation", revoke(LEASE), "").await
}
