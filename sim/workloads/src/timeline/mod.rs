//! The time line of a run, for `cargo sim explain`: calls of clients, observations of members, and faults.
//! Recording does not change the run.

mod call;
pub mod members;
pub mod operation;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use etched::runtime::Observation;
use etched_proto::etcdserverpb as pb;
use sim_check::OpId;
use sim_world::{Cause, FactLog, Facts, NodeId};

use members::Members;

pub use call::{CallEnd, ClientCall};
pub use operation::keys as describe_keys;

/// The client that sends the requests of a script. Reports show all its calls.
pub const SCRIPT_CLIENT: u64 = 900;

/// Number of events that are kept. Older ones are dropped.
const MAX_EVENTS: usize = 200_000;

/// One recorded event.
#[derive(Clone, Debug)]
pub enum Event {
    /// A client sends a request to a member.
    Call { op: OpId, member: NodeId, call: ClientCall },
    /// The call ended for its client.
    Return { op: OpId, end: CallEnd },
    /// A client opens a watch stream at a member.
    WatchOpened { stream: u64, member: NodeId },
    /// A client received a response on its watch stream.
    WatchResponse { stream: u64, response: pb::WatchResponse },
    /// A member reported an observation.
    Observation { node: NodeId, observation: Observation },
    /// A process ended.
    Death { node: NodeId, cause: Cause },
    /// A fault begins. `fault` is its JSON form. Without an end it acts once.
    Fault { fault: serde_json::Value, until_ns: Option<u64> },
    /// All faults end.
    Healed,
}

impl Event {
    /// The member or the client of the event: `n2`, `c3`. `None` for a fault.
    pub fn place(&self) -> Option<String> {
        match self {
            Event::Call { op, .. } | Event::Return { op, .. } => Some(operation::client(*op)),
            Event::WatchOpened { stream, .. } | Event::WatchResponse { stream, .. } => {
                Some(operation::client(*stream))
            }
            Event::Observation { node, .. } | Event::Death { node, .. } => Some(node.to_string()),
            Event::Fault { .. } | Event::Healed => None,
        }
    }
}

/// The recorder of one run. The default records nothing and costs nothing. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    recording: Option<Arc<Mutex<Recording>>>,
    /// What only a page shows.
    facts: Facts,
}

/// What was recorded.
#[derive(Debug, Default)]
pub struct Recording {
    /// Events in order, each with its true time in ns.
    pub events: VecDeque<(u64, Event)>,
    /// The members before the first of `events`.
    pub members: Members,
    /// Time of the first violation. No event is recorded after it.
    violated_ns: Option<u64>,
    pub facts: FactLog,
}

impl Recording {
    /// Forgets what happened after `end_ns`.
    pub fn end_at(&mut self, end_ns: u64) {
        let kept = self.events.partition_point(|(time_ns, _)| *time_ns <= end_ns);
        self.events.truncate(kept);
        self.violated_ns = Some(end_ns);
    }

    /// Forgets the recovery, which would crowd the faults out of the report of a passing run.
    pub fn end_with_faults(&mut self) {
        if let Some((healed_ns, _)) = self.events.iter().find(|(_, event)| matches!(event, Event::Healed)) {
            self.end_at(healed_ns.saturating_sub(1));
        }
    }

    /// Time of the violation, or of the last event.
    pub fn end_ns(&self) -> u64 {
        self.violated_ns.or(self.events.back().map(|(time, _)| *time)).unwrap_or(0)
    }
}

impl Timeline {
    /// A recorder that records.
    pub fn recording() -> Self {
        Timeline { recording: Some(Arc::default()), facts: Facts::default() }
    }

    /// A recorder that records everything that a page shows.
    pub fn recording_for_page() -> Self {
        Timeline { facts: Facts::recording(), ..Timeline::recording() }
    }

    /// The recorder for the world.
    pub fn facts(&self) -> Facts {
        self.facts.clone()
    }

    fn with(&self, change: impl FnOnce(&mut Recording)) {
        if let Some(recording) = &self.recording {
            change(&mut recording.lock().unwrap_or_else(PoisonError::into_inner));
        }
    }

    /// Adds the event that `event` returns with its time. `event` is called only while recording.
    pub fn record(&self, event: impl FnOnce() -> (u64, Event)) {
        self.with(|recording| {
            if recording.violated_ns.is_some() {
                return;
            }
            if recording.events.len() == MAX_EVENTS
                && let Some((_, event)) = recording.events.pop_front()
            {
                recording.members.update(&event);
            }
            recording.events.push_back(event());
        });
    }

    /// Takes back the fault that was just recorded, because it had no effect.
    pub(crate) fn retract_fault(&self) {
        self.with(|recording| {
            if recording.violated_ns.is_none() {
                recording.events.pop_back_if(|(_, event)| matches!(event, Event::Fault { .. }));
            }
        });
    }

    /// The fault that was recorded last ends at `end_ns`.
    pub(crate) fn prolong_fault(&self, end_ns: u64) {
        self.with(|recording| {
            let mut events = recording.events.iter_mut().rev();
            let last = events.find_map(|(_, event)| {
                if let Event::Fault { until_ns, .. } = event { Some(until_ns) } else { None }
            });
            last.into_iter().flatten().for_each(|until_ns| *until_ns = end_ns);
        });
    }

    /// Ends the recording: a check has failed.
    pub fn violated(&self, time_ns: impl FnOnce() -> u64) {
        self.with(|recording| {
            recording.violated_ns.get_or_insert_with(time_ns);
        });
    }

    /// The recording so far.
    pub fn take(&self) -> Recording {
        let mut taken = Recording::default();
        self.with(|recording| taken = std::mem::take(recording));
        taken.facts = self.facts.take();
        taken
    }
}
