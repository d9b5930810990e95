//! Observations, deaths and syncs on their way to the trace and to the runner's callbacks.

use std::sync::Arc;

use etched::runtime::Observation;
use etched::types::allocations::unowned;

use super::cost::unmetered;
use super::process_id::ProcessId;
use super::trace::EventKind;
use super::{Activity, Death, NodeId, SyncEvent, World, WorldState, lock};

/// One observation with its origin and time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// True time.
    pub time_ns: u64,
    /// The node that reported.
    pub node: NodeId,
    /// Starts of the node up to the process that reported.
    pub incarnation: u32,
    /// The report.
    pub observation: Observation,
}

impl WorldState {
    pub(super) fn observe(self: &Arc<Self>, process: ProcessId, observation: Observation) {
        let _outside = (unowned(), unmetered());
        if self.ended() || (process.node != 0 && !self.is_alive(process)) {
            return; // Destructors of an ended process may still report.
        }
        self.trace(EventKind::Observation, process.node, &observation, |line| {
            line.push_str(&format!("{observation:?}"));
        });
        if matches!(observation, Observation::Recovered { .. }) {
            self.mark_as_member(process.node);
        }
        lock(&self.atlas).observe(NodeId(process.node), &observation);
        self.report(NodeId(process.node), Activity::Observed(&observation));
        let taken = lock(&self.hooks).observer.take();
        if let Some(mut observer) = taken {
            let (node, incarnation) = (NodeId(process.node), process.incarnation);
            observer(&Seen { time_ns: self.true_now(), node, incarnation, observation });
            lock(&self.hooks).observer.get_or_insert(observer);
        }
    }

    pub(super) fn record_death(&self, death: Death) {
        let _outside = (unowned(), unmetered());
        self.report(death.node, Activity::Exited);
        let taken = lock(&self.hooks).death.take();
        if let Some(mut hook) = taken {
            hook(&death);
            lock(&self.hooks).death.get_or_insert(hook);
        }
        lock(&self.deaths).push(death);
    }

    pub(super) fn synced(&self, event: &SyncEvent<'_>) {
        let _outside = (unowned(), unmetered());
        self.report(event.node, Activity::Synced(event.path));
        let taken = lock(&self.hooks).sync.take();
        if let Some(mut hook) = taken {
            hook(event);
            lock(&self.hooks).sync.get_or_insert(hook);
        }
    }
}

impl World {
    /// Installs the callback for every observation, called at once and in order. It may change the world.
    /// A node that it kills runs to its next yield without any effect.
    pub fn set_observer(&self, observer: Box<dyn FnMut(&Seen) + Send>) {
        lock(&self.state.hooks).observer = Some(observer);
    }

    /// Installs the callback for the end of every process.
    pub fn set_death_hook(&self, hook: Box<dyn FnMut(&Death) + Send>) {
        lock(&self.state.hooks).death = Some(hook);
    }

    /// Installs the callback for every successful sync of a file.
    pub fn set_sync_hook(&self, hook: Box<dyn FnMut(&SyncEvent<'_>) + Send>) {
        lock(&self.state.hooks).sync = Some(hook);
    }

    /// The ends of all processes so far, in order.
    pub fn deaths(&self) -> Vec<Death> {
        lock(&self.state.deaths).clone()
    }
}
