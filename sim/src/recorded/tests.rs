//! A small recorded run violates nothing, and each damage to it is found.

use etched::os::trace::record::{begin, observed};
use etched::runtime::{LogFingerprint, Observation, Role};
use etched::types::{LogPosition, RequestId, Vote};
use etched_proto::{etcdserverpb as pb, mvccpb};
use etched_testkit::{Request, Response};
use sim_check::Outcome;
use sim_workloads::history_file::{self, Create, Entry};
use sim_workloads::timeline::Timeline;

use super::command::judge;
use super::input::Input;

const STREAM: u64 = 9 << 32 | 1;

/// The events of three members and their clients, in order.
#[derive(Default)]
struct Run {
    traces: [Vec<u8>; 3],
    history: Vec<(u64, Entry)>,
    time_ns: u64,
    index: u64,
}

impl Run {
    /// Three members, of which the first leads term 1.
    fn new() -> Run {
        let mut run = Run::default();
        for member in 1..=3 {
            begin(&mut run.traces[member as usize - 1], 0, 7, 0);
            let (applied, last_log, vote) = (None, None, None);
            run.see(
                member,
                Observation::Recovered { member, incarnation: 1, applied, digest: 0, last_log, vote },
            );
        }
        run.elect(1, 1);
        run.commit(None, 1);
        run
    }

    fn see(&mut self, member: u64, observation: Observation) {
        self.time_ns += 1;
        observed(&mut self.traces[member as usize - 1], self.time_ns, &observation);
    }

    fn client(&mut self, entry: Entry) {
        self.time_ns += 1;
        self.history.push((self.time_ns, entry));
    }

    fn elect(&mut self, member: u64, term: u64) {
        let vote = Vote { term, voted_for: Some(member), committed: false };
        self.see(member, Observation::VoteSaved(vote));
        self.lead(member, term);
    }

    fn lead(&mut self, member: u64, term: u64) {
        self.see(member, Observation::RoleChanged { term, role: Role::Leader, leader: Some(member) });
    }

    /// The next entry is committed and applied. The store has `revision` then.
    fn commit(&mut self, request_id: Option<RequestId>, revision: i64) {
        let position = LogPosition { term: 1, leader: 1, index: self.index };
        let hash = self.index + 100;
        self.index += 1;
        for member in [1, 2] {
            self.see(member, Observation::Appended(vec![LogFingerprint { position, hash }]));
            self.see(member, Observation::Synced(Some(position)));
        }
        self.see(2, Observation::AppendAcknowledged(position));
        for member in [1, 2] {
            self.see(member, Observation::Committed(position));
            self.see(member, Observation::Applied { position, hash, request_id, revision, digest: None });
            self.see(member, Observation::Published { revision });
        }
    }

    /// Client 1 puts key `k`.
    fn put(&mut self, op: u64, value: &str, revision: i64) {
        let request = pb::PutRequest {
            key: b"k".to_vec().into(),
            value: value.as_bytes().to_vec().into(),
            ..Default::default()
        };
        self.client(Entry::Call { op, member: 1, request: Request::Put(request) });
        let request_id = RequestId { member: 1, incarnation: 1, sequence: op };
        self.see(1, Observation::Proposed { request_id, trace: Some(op) });
        self.commit(Some(request_id), revision);
        self.acknowledge(op, revision);
    }

    fn acknowledge(&mut self, op: u64, revision: i64) {
        let response = Response::Put(pb::PutResponse { header: header(revision), prev_kv: None });
        self.client(Entry::Return { op, outcome: Outcome::Response(response) });
    }

    /// Client 2 reads key `k` and gets the put of `revision`.
    fn get(&mut self, op: u64, value: &str, revision: i64) {
        let request = pb::RangeRequest { key: b"k".to_vec().into(), ..Default::default() };
        self.client(Entry::Call { op, member: 1, request: Request::Range(request) });
        let kvs = vec![record(value, revision)];
        let response = pb::RangeResponse { header: header(revision), kvs, count: 1, more: false };
        self.client(Entry::Return { op, outcome: Outcome::Response(Response::Range(response)) });
    }

    /// Client 9 watches everything.
    fn watch(&mut self) {
        let (key, range_end) = (vec![0].into(), vec![0].into());
        let create = pb::WatchCreateRequest { key, range_end, ..Default::default() };
        self.client(Entry::WatchOpened { stream: STREAM, member: 1, creates: vec![Create(create)] });
        let response = pb::WatchResponse { header: header(1), created: true, ..Default::default() };
        self.client(Entry::WatchResponse { stream: STREAM, response });
    }

    fn event(&mut self, value: &str, revision: i64) {
        let event = mvccpb::Event { r#type: 0, kv: Some(record(value, revision)), prev_kv: None };
        let response =
            pb::WatchResponse { header: header(revision), events: vec![event], ..Default::default() };
        self.client(Entry::WatchResponse { stream: STREAM, response });
    }

    /// The invariant that the run violates.
    fn judge(self) -> Option<&'static str> {
        let history: Vec<String> =
            self.history.iter().map(|(time, entry)| history_file::line(*time, entry)).collect();
        let traces = (1..).zip(self.traces.map(|trace| vec![trace])).collect();
        let input = Input { traces, histories: vec![("history".into(), history.concat())] };
        judge(&input, Timeline::default()).expect("readable").map(|violation| violation.checker)
    }
}

fn header(revision: i64) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { cluster_id: 5, member_id: 1, revision, raft_term: 1 })
}

/// Key `k` as the put of `revision` left it. The first put made revision 2.
fn record(value: &str, revision: i64) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: b"k".to_vec().into(),
        value: value.as_bytes().to_vec().into(),
        create_revision: 2,
        mod_revision: revision,
        version: revision - 1,
        lease: 0,
    }
}

const PUT: u64 = 1 << 32;
const GET: u64 = 2 << 32;

#[test]
fn a_right_run_violates_nothing() {
    let mut run = Run::new();
    run.watch();
    run.put(PUT + 1, "a", 2);
    run.put(PUT + 2, "b", 3);
    run.get(GET + 1, "b", 3);
    run.event("a", 2);
    run.event("b", 3);
    assert_eq!(run.judge(), None);
}

#[test]
fn a_stale_read_is_found() {
    let mut run = Run::new();
    run.put(PUT + 1, "a", 2);
    run.put(PUT + 2, "b", 3);
    run.get(GET + 1, "a", 2);
    assert_eq!(run.judge(), Some("kv:no-stale-read"));
}

#[test]
fn a_lost_write_is_found() {
    let mut run = Run::new();
    let request = pb::PutRequest { key: b"k".to_vec().into(), ..Default::default() };
    run.client(Entry::Call { op: PUT + 1, member: 1, request: Request::Put(request) });
    run.acknowledge(PUT + 1, 2);
    assert_eq!(run.judge(), Some("kv:durable-write"));
}

#[test]
fn a_gap_in_a_watch_is_found() {
    let mut run = Run::new();
    run.watch();
    run.put(PUT + 1, "a", 2);
    run.put(PUT + 2, "b", 3);
    run.put(PUT + 3, "c", 4);
    run.event("a", 2);
    run.event("c", 4);
    assert_eq!(run.judge(), Some("watch:reliable"));
}

#[test]
fn two_leaders_of_a_term_are_found() {
    let mut run = Run::new();
    run.lead(2, 1);
    assert_eq!(run.judge(), Some("raft:election-safety"));
}

#[test]
fn a_reply_before_the_sync_is_found() {
    let mut run = Run::new();
    let position = LogPosition { term: 1, leader: 1, index: 1 };
    run.see(2, Observation::Appended(vec![LogFingerprint { position, hash: 1 }]));
    run.see(2, Observation::AppendAcknowledged(position));
    assert_eq!(run.judge(), Some("raft:durable-before-reply"));
}
