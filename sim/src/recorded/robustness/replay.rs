//! Reports the events of a report to the checks, in the order of time. A write takes effect just before the first response
//! that shows its revision.

use std::collections::{BTreeMap, BTreeSet};

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use pb::request_op::Request as Op;
use sim_check::{CheckConfig, Checked, Checks, OpId, Outcome, Violation, violation};
use sim_workloads::timeline::{self, CallEnd, Timeline};
use sim_world::NodeId;

use super::Client;
use super::convert::{describe_output, describe_response, event, request, watch_request};
use super::format::{Operation, Output, Watch, WatchEvent, WatchResponse};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Call(OpId),
    Watched { stream: u64, number: usize },
    Return(OpId),
}

pub struct Replay<'a> {
    checks: Checks,
    timeline: Timeline,
    requests: BTreeMap<OpId, (Request, &'a Output)>,
    watches: BTreeMap<u64, &'a Watch>,
    /// All events in order of time.
    steps: Vec<(u64, Step)>,
    /// Writes by the revision in their responses. One of them made the revision, the others found it.
    writes: BTreeMap<i64, Vec<OpId>>,
    /// Events of watches by revision.
    events: BTreeMap<i64, Vec<&'a WatchEvent>>,
    /// Writes that were called and have not taken effect. Those without a response may never do.
    pending: BTreeSet<OpId>,
    /// Number of writes that took effect.
    effects: u64,
}

impl<'a> Replay<'a> {
    pub fn new(clients: &'a [Client], timeline: Timeline) -> Self {
        let config = CheckConfig { cross_check: true, ..CheckConfig::default() };
        let mut replay = Replay {
            checks: Checks::new(&config),
            timeline,
            requests: BTreeMap::new(),
            watches: BTreeMap::new(),
            steps: Vec::new(),
            writes: BTreeMap::new(),
            events: BTreeMap::new(),
            pending: BTreeSet::new(),
            effects: 0,
        };
        for client in clients {
            let first = (client.number + 1) << 32;
            (first + 1..).zip(&client.operations).for_each(|(op, operation)| replay.add(op, operation));
            // The numbers of streams and operations must differ.
            (first + (1 << 31)..)
                .zip(&client.watches)
                .for_each(|(stream, watch)| replay.add_watch(stream, watch));
        }
        replay.steps.sort();
        replay
    }

    fn add(&mut self, op: OpId, operation: &'a Operation) {
        let Some(request) = request(&operation.input) else { return };
        let output = &operation.output;
        if !request.is_read() && output.error.is_empty() && output.client_error.is_empty() {
            self.writes.entry(output.revision).or_default().push(op);
        }
        self.requests.insert(op, (request, output));
        self.steps.extend([(operation.call, Step::Call(op)), (operation.end, Step::Return(op))]);
    }

    fn add_watch(&mut self, stream: u64, watch: &'a Watch) {
        self.watches.insert(stream, watch);
        for (number, response) in watch.responses.iter().enumerate() {
            self.steps.push((response.time, Step::Watched { stream, number }));
            for event in &response.events {
                self.events.entry(event.revision).or_default().push(event);
            }
        }
    }

    pub fn revision(&self) -> i64 {
        self.checks.revision()
    }

    /// Judges everything.
    pub fn run(mut self) -> Result<i64, Violation> {
        for (time_ns, step) in std::mem::take(&mut self.steps) {
            let checked = match step {
                Step::Call(op) => {
                    self.call(time_ns, op);
                    Ok(())
                }
                Step::Return(op) => self.returned(time_ns, op),
                Step::Watched { stream, number } => self.watched(time_ns, stream, number),
            };
            checked.inspect_err(|_| self.timeline.violated(|| time_ns))?;
        }
        let revision = self.revision();
        // The clients stopped at any time, so their last events may be missing.
        self.watches.keys().for_each(|stream| self.checks.on_watch_stream_end(*stream));
        self.checks.finish(&[]).into_iter().next().map_or(Ok(revision), Err)
    }

    fn call(&mut self, time_ns: u64, op: OpId) {
        let (request, _) = &self.requests[&op];
        if !request.is_read() {
            self.pending.insert(op);
        }
        let call = request.into();
        self.timeline.record(|| (time_ns, timeline::Event::Call { op, member: NodeId(0), call }));
        self.checks.on_call(op, op >> 32, request.clone());
    }

    fn returned(&mut self, time_ns: u64, op: OpId) -> Checked {
        let (request, output) = self.requests[&op].clone();
        let text = describe_output(output);
        let end = match (output.error.as_str(), output.client_error.as_str()) {
            ("", "") => CallEnd::response(format!("revision {} {text}", output.revision)),
            ("", error) | (error, _) => CallEnd::error(error),
        };
        let has_response = end.has_response;
        self.timeline.record(|| (time_ns, timeline::Event::Return { op, end }));
        if !has_response {
            return self.checks.on_return(op, Outcome::Unknown);
        }
        let revision = output.revision;
        self.reach(revision)?;
        if self.pending.contains(&op) {
            if self.revision() != revision {
                violation!(
                    "kv:correct-revision",
                    "operation {op} has a response of revision {revision}, but began after {} was seen",
                    self.revision()
                );
            }
            self.take_effect(op, revision)?;
        }
        let history = self.checks.history();
        let expected = match request.is_read() {
            true => history.model().read_at(&request, revision),
            false => history.applied_result(op).cloned(),
        };
        let described = expected.as_ref().map(|expected| expected.as_ref().map(describe_response));
        match expected {
            Some(Ok(response)) if described == Some(Ok(text.clone())) => {
                self.checks.on_return(op, Outcome::Response(response))
            }
            _ => violation!(
                "kv:correct-response",
                "operation {op} has the response {text}; at revision {revision} it is {described:?}"
            ),
        }
    }

    /// Lets writes take effect until the store has this revision.
    fn reach(&mut self, revision: i64) -> Checked {
        while self.revision() < revision {
            let newest = self.revision();
            // Writes that found this revision and changed nothing.
            for op in self.writes.get(&newest).cloned().unwrap_or_default() {
                if self.pending.contains(&op) {
                    self.take_effect(op, newest)?;
                }
            }
            let next = newest + 1;
            let known = self.writes.get(&next).into_iter().flatten().copied();
            let unknown = self.pending.iter().copied().filter(|op| !self.requests[op].1.error.is_empty());
            let Some(op) = known.chain(unknown).find(|op| self.pending.contains(op) && self.makes(*op, next))
            else {
                violation!(
                    "kv:correct-revision",
                    "revision {revision} was seen, but no request that had begun can have made revision {next}"
                );
            };
            self.take_effect(op, next)?;
        }
        Ok(())
    }

    /// Whether the write makes the next revision, with the events that watches show.
    fn makes(&self, op: OpId, next: i64) -> bool {
        if self.requests[&op].1.error.is_empty() && always_writes(&self.requests[&op].0) {
            return true; // Most writes are plain puts, and a copy of the store takes time.
        }
        let mut model = self.checks.history().model().clone();
        let (request, output) = &self.requests[&op];
        let Ok(response) = model.apply(request) else { return false };
        let is_event = |event: &&&WatchEvent| {
            let mut changes = model.events(next).iter();
            changes.any(|change| {
                let is_delete = event.kind == "delete-operation";
                change.kv.key == event.key.as_bytes()
                    && change.is_delete == is_delete
                    && (is_delete || change.kv.value == event.value.text().as_bytes())
            })
        };
        let has_response = output.error.is_empty();
        model.revision() == next
            && (!has_response || describe_response(&response) == describe_output(output))
            && self.events.get(&next).into_iter().flatten().all(|event| is_event(&event))
    }

    fn take_effect(&mut self, op: OpId, revision: i64) -> Checked {
        self.pending.remove(&op);
        self.effects += 1;
        self.checks.on_effect(op, self.effects, revision)
    }

    fn watched(&mut self, time_ns: u64, stream: u64, number: usize) -> Checked {
        let watch = self.watches[&stream];
        let response = &watch.responses[number];
        if !response.error.is_empty() {
            self.checks.on_watch_stream_end(stream);
            return Ok(());
        }
        let last = response.events.last().map_or(0, |event| event.revision);
        self.reach(response.revision.max(last))?;
        if number == 0 {
            self.create_watch(stream, watch, response)?;
        }
        let events = response.events.iter();
        let events = events.map(|it| event(it, self.checks.history().model().events(it.revision)));
        let response = pb::WatchResponse {
            header: header(response.revision),
            events: events.collect(),
            ..Default::default()
        };
        let shown = response.clone();
        self.timeline.record(|| (time_ns, timeline::Event::WatchResponse { stream, response: shown }));
        self.checks.on_watch_response(stream, &response)
    }

    /// The report leaves out the response that tells of the creation.
    fn create_watch(&mut self, stream: u64, watch: &Watch, first: &WatchResponse) -> Checked {
        let before = first.events.first().map_or(first.revision, |event| event.revision - 1);
        let revision = if watch.request.revision == 0 { before } else { self.revision() };
        self.checks.on_watch_create(stream, watch_request(&watch.request));
        let created = pb::WatchResponse { header: header(revision), created: true, ..Default::default() };
        self.checks.on_watch_response(stream, &created)
    }
}

/// Whether the request makes a revision in every state of the store.
fn always_writes(request: &Request) -> bool {
    let Request::Txn(txn) = request else { return false };
    let is_put = |op: &pb::RequestOp| matches!(&op.request, Some(Op::RequestPut(put)) if put.lease == 0);
    txn.compare.is_empty() && txn.success.iter().any(is_put)
}

fn header(revision: i64) -> Option<pb::ResponseHeader> {
    Some(pb::ResponseHeader { revision, ..Default::default() })
}
