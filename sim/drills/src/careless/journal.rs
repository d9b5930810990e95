//! What the operator has done and seen, for `replay` and `explain`.

use std::sync::{Arc, Mutex};

use serde_json::json;
use sim_check::{Checked, Violation};
use sim_workloads::counters::{Counter, Counters};
use sim_workloads::timeline::{Event, Timeline};
use sim_world::{NodeId, World, lock};

/// The result of a run.
#[derive(Default)]
pub struct Report {
    /// Each with its time in ms.
    pub entries: Vec<(u64, String)>,
    pub counters: Counters,
    pub violation: Option<Violation>,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Journal {
    world: World,
    timeline: Timeline,
    report: Arc<Mutex<Report>>,
}

impl Journal {
    /// The timeline also receives what `members` report.
    pub fn new(world: &World, timeline: &Timeline, members: Vec<NodeId>) -> Journal {
        let (recorder, observed) = (timeline.clone(), members.clone());
        world.set_observer(Box::new(move |seen| {
            if observed.contains(&seen.node) {
                let event = || Event::Observation { node: seen.node, observation: seen.observation.clone() };
                recorder.record(|| (seen.time_ns, event()));
            }
        }));
        let recorder = timeline.clone();
        world.set_death_hook(Box::new(move |death| {
            if members.contains(&death.node) {
                recorder.record(|| {
                    (death.time_ns, Event::Death { node: death.node, cause: death.cause.clone() })
                });
            }
        }));
        Journal { world: world.clone(), timeline: timeline.clone(), report: Arc::default() }
    }

    /// Something that the operator does.
    pub fn act(&self, text: String) {
        let event = || Event::Fault { fault: json!({ &text: {} }), until_ns: None };
        self.timeline.record(|| (self.world.now_ns(), event()));
        self.see(text);
    }

    /// Something that the operator sees.
    pub fn see(&self, text: String) {
        self.world.note(NodeId::SUPERVISOR, &text);
        lock(&self.report).entries.push((self.world.now_ns() / 1_000_000, text));
    }

    pub fn count(&self, counter: Counter) {
        lock(&self.report).counters.add(counter, 1);
    }

    pub fn judge(&self, checked: Checked) {
        if let Err(violation) = checked {
            self.timeline.violated(|| self.world.now_ns());
            lock(&self.report).violation = Some(violation);
        }
    }

    pub fn report(&self) -> Report {
        std::mem::take(&mut lock(&self.report))
    }
}
