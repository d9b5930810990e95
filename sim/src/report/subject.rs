//! The subject of a violation: the operations, keys, revisions and members that it is about.

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::Observation;
use etched::types::RequestId;
use sim_check::OpId;
use sim_workloads::timeline::operation::{Range, overlap};
use sim_workloads::timeline::{ClientCall, Event};
use sim_world::NodeId;

use super::numbers::numbers;

/// A call of a client.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    pub member: NodeId,
    pub call: &'a ClientCall,
}

#[derive(Debug, Default)]
pub struct Subject<'a> {
    /// All calls in the recording.
    pub calls: BTreeMap<OpId, Call<'a>>,
    /// Numbers in the message: revisions, log indexes, leases.
    pub numbers: BTreeSet<u64>,
    /// Operations that the violation is about.
    pub ops: BTreeSet<OpId>,
    /// Keys that the violation is about; empty if any key matters.
    keys: Vec<Range>,
    /// Leases that the violation is about.
    pub leases: Vec<i64>,
    /// The member that is involved.
    pub node: Option<u32>,
    /// Number of a linearizable read on that member.
    pub read: Option<u64>,
    /// Watch stream and watch id.
    pub watch: Option<(u64, i64)>,
    /// Numbers of operations and watch streams.
    pub known: BTreeSet<u64>,
    /// Whether the numbers of the message are log indexes, not revisions.
    pub is_about_log: bool,
}

impl<'a> Subject<'a> {
    /// Finds the subject of a violation. It happened at the last event.
    pub fn new(events: impl Iterator<Item = &'a Event> + Clone, checker: &str, text: &str) -> Self {
        let is_about_log = checker.starts_with("raft:");
        let mut subject = Subject { numbers: numbers(text), is_about_log, ..Subject::default() };
        let streams = subject.index(events.clone());
        subject.ops.extend(subject.numbers.iter().filter(|number| subject.calls.contains_key(number)));
        match events.clone().last() {
            Some(Event::Return { op, .. }) => {
                subject.ops.insert(*op);
                if let Some(call) = subject.calls.get(op) {
                    subject.leases.clone_from(&call.call.leases);
                    (subject.node, subject.keys) = (Some(call.member.0), call.call.keys.clone());
                }
            }
            Some(Event::WatchResponse { stream, response }) => {
                subject.watch = Some((*stream, response.watch_id));
                subject.node = streams.get(stream).map(|member| member.0);
                let changed = response.events.iter().filter_map(|event| event.kv.as_ref());
                if !changed.clone().any(|kv| subject.numbers.contains(&(kv.mod_revision as u64))) {
                    // The message names a record of the response.
                    subject.numbers.extend(changed.clone().map(|kv| kv.mod_revision as u64));
                }
                let named = changed.filter(|kv| subject.numbers.contains(&(kv.mod_revision as u64)));
                subject.keys = named.map(|kv| (kv.key.to_vec(), Vec::new())).collect();
            }
            Some(Event::Observation { node, observation }) => {
                subject.node = Some(node.0);
                if let Observation::ReadIndex { read, .. } = observation {
                    subject.read = Some(*read);
                    // The larger one is the commit index that the read must reflect.
                    subject.numbers = subject.numbers.last().copied().into_iter().collect();
                    subject.ops.extend(subject.reading(events.clone(), *node, *read));
                }
            }
            _ => {}
        }
        if ["lease:", "lock:", "election:"].iter().any(|area| checker.starts_with(area)) {
            subject.add_named_leases(events.clone());
        }
        subject.add_writes(events);
        subject
    }

    /// Adds all calls of the clients for which `is_told` holds.
    pub fn add_calls(&mut self, is_told: fn(u64) -> bool) {
        self.ops.extend(self.calls.keys().filter(|op| is_told(**op >> 32)));
    }

    /// Indexes all calls. Returns the member of each watch stream.
    pub fn index(&mut self, events: impl Iterator<Item = &'a Event>) -> BTreeMap<u64, NodeId> {
        let mut streams = BTreeMap::new();
        for event in events {
            match event {
                Event::Call { op, member, call } => {
                    self.calls.insert(*op, Call { member: *member, call });
                }
                Event::WatchOpened { stream, member } => {
                    streams.insert(*stream, *member);
                }
                _ => {}
            }
        }
        self.known = self.calls.keys().chain(streams.keys()).copied().collect();
        streams
    }

    /// The last linearizable read that a client sent to the member before the member began read number `read`.
    fn reading(&self, events: impl Iterator<Item = &'a Event>, at: NodeId, read: u64) -> Option<OpId> {
        let mut last = None;
        let mut found = None;
        for event in events {
            match event {
                Event::Call { op, member, call } if *member == at && call.is_linearizable_read => {
                    last = Some(*op);
                }
                Event::Return { op, .. } if last == Some(*op) => last = None,
                Event::Observation { node, observation: Observation::ReadBegan { read: began } }
                    if *node == at && *began == read =>
                {
                    found = last;
                }
                _ => {}
            }
        }
        found
    }

    /// Adds the leases that the message names.
    fn add_named_leases(&mut self, events: impl Iterator<Item = &'a Event>) {
        let granted = events.filter_map(|event| match event {
            Event::Return { end, .. } => end.granted,
            _ => None,
        });
        let known: BTreeSet<i64> =
            self.calls.values().flat_map(|call| &call.call.leases).copied().chain(granted).collect();
        let named = known.into_iter().filter(|id| *id != 0 && self.numbers.contains(&id.unsigned_abs()));
        self.leases.extend(named);
    }

    /// Adds the writes that made the entries or revisions of the message.
    fn add_writes(&mut self, events: impl Iterator<Item = &'a Event>) {
        let mut proposed: BTreeMap<RequestId, OpId> = BTreeMap::new();
        let mut newest = 0;
        for event in events {
            let Event::Observation { observation, .. } = event else { continue };
            match observation {
                Observation::Proposed { request_id, trace: Some(op) } => {
                    proposed.insert(*request_id, *op);
                }
                Observation::Applied { position, request_id: Some(id), revision, .. } => {
                    let is_named = match self.is_about_log {
                        true => self.numbers.contains(&position.index),
                        false => *revision > newest && self.numbers.contains(&(*revision as u64)),
                    };
                    newest = newest.max(*revision);
                    self.ops.extend(proposed.get(id).filter(|_| is_named));
                }
                _ => {}
            }
        }
    }

    /// Whether a call can explain the violation: it has one of its keys or leases, or is any write if there
    /// are neither.
    pub fn concerns(&self, call: &ClientCall) -> bool {
        let has_key = |range| self.keys.iter().any(|key| overlap(key, range));
        match self.keys.is_empty() && self.leases.is_empty() {
            true => call.is_write,
            false => call.keys.iter().any(has_key) || call.leases.iter().any(|id| self.leases.contains(id)),
        }
    }
}
