//! The state that all parts of one run share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use etched::runtime::Runtime;
use etched_testkit::Request;
use etched_testkit::histogram::Histogram;
use sim_check::circumstances::Circumstances;
use sim_check::monitoring::Moment;
use sim_check::{Awaited, Checked, Checks, Outcome, RequestNumber, Timing, Violation};
use sim_world::{NodeId, SimRuntime, World, lock};

use crate::counters::{Counter, Counters};
use crate::history_file::{Entry, ExportedHistory};
use crate::timeline::{Event, Timeline};

/// Time for which clients go on reading their streams after the last write of the run. Longer than each limit of
/// `sim/check/src/silence/limits.rs`, so that the checks notice what does not come.
const LAST_READS_NS: u64 = 4_000_000_000;

/// The world, the checks, their first violation and the counters of one run. Cheap to clone.
#[derive(Clone)]
pub struct RunContext {
    pub world: World,
    pub members: Vec<NodeId>,
    /// True time at which clients and faults stop.
    pub until_ns: u64,
    /// Whether they have stopped before that time.
    has_ended_early: Arc<AtomicBool>,
    /// True time from which on nothing is written any more; `u64::MAX` before.
    settled_ns: Arc<AtomicU64>,
    /// Whether clients wait at the end of the run for everything that is to come.
    pub judges_silence: bool,
    /// The members' timers and the usual delays.
    pub timing: Timing,
    /// The number of active faults of each link, from one member to another. A member counts as the link to itself.
    pub(crate) active_faults: Arc<Mutex<BTreeMap<(NodeId, NodeId), u32>>>,
    checks: Arc<Mutex<Checks>>,
    violation: Arc<Mutex<Option<Violation>>>,
    counters: Arc<Mutex<Counters>>,
    histogram: Arc<Mutex<Histogram>>,
    leases: Arc<Mutex<BTreeSet<i64>>>,
    snapshots: Arc<Mutex<BTreeMap<u64, Vec<u8>>>>,
    gateway_clients: Arc<Mutex<BTreeMap<NodeId, http::Version>>>,
    timeline: Timeline,
    pub history: Option<ExportedHistory>,
    /// Whether clients send each request to another member than the one before.
    pub clients_hop: bool,
    /// The period in which clients send no reads and writes.
    pub idle_ms: Option<(u32, u32)>,
}

impl RunContext {
    pub fn new(world: &World, members: &[NodeId], checks: Checks, until_ns: u64, timeline: Timeline) -> Self {
        RunContext {
            world: world.clone(),
            members: members.to_vec(),
            until_ns,
            has_ended_early: Arc::default(),
            judges_silence: checks.judges_silence(),
            timing: checks.timing(),
            settled_ns: Arc::new(AtomicU64::new(u64::MAX)),
            active_faults: Arc::default(),
            checks: Arc::new(Mutex::new(checks)),
            violation: Arc::default(),
            counters: Arc::default(),
            histogram: Arc::default(),
            leases: Arc::default(),
            snapshots: Arc::default(),
            gateway_clients: Arc::default(),
            timeline,
            history: None,
            clients_hop: false,
            idle_ms: None,
        }
    }

    /// Records an event for `cargo sim explain`, before the checks judge it.
    pub fn record(&self, event: impl FnOnce() -> Event) {
        self.timeline.record(|| (self.world.now_ns(), event()));
    }

    /// The fault that was just recorded had no effect.
    pub(crate) fn retract_fault(&self) {
        self.timeline.retract_fault();
    }

    /// The fault that was just recorded lasts as long as the clients run.
    pub(crate) fn prolong_fault(&self) {
        self.timeline.prolong_fault(self.until_ns);
        self.checks().on_fault(self.world.now_ns(), self.until_ns);
    }

    /// Waits for the end of the idle period, if it has begun. Returns whether the run goes on.
    pub(crate) async fn goes_on(&self) -> bool {
        let is_idle =
            |(from, to): (u32, u32)| (from.into()..to.into()).contains(&(self.world.now_ns() / 1_000_000));
        while self.idle_ms.is_some_and(is_idle) && !self.is_over() {
            SimRuntime::sleep(Duration::from_secs(1)).await;
        }
        !self.is_over()
    }

    /// Adds an event to the clients' history, if the run exports one.
    pub(crate) fn export(&self, entry: impl FnOnce() -> Entry) {
        if let Some(history) = &self.history {
            history.add(self.world.now_ns(), &entry());
        }
    }

    /// The checks, locked.
    pub fn checks(&self) -> MutexGuard<'_, Checks> {
        lock(&self.checks)
    }

    /// Who runs and who leads now.
    pub fn circumstances(&self) -> Circumstances {
        self.checks().circumstances(self.world.now_ns())
    }

    /// Reports an event to the checks and keeps their verdict.
    pub fn check(&self, report: impl FnOnce(&mut Checks) -> Checked) {
        let checked = report(&mut self.checks());
        self.judge(checked);
    }

    /// Keeps the first violation, which ends the run.
    pub fn judge(&self, checked: Checked) {
        if let Err(violation) = checked {
            lock(&self.violation).get_or_insert(violation);
            self.timeline.violated(|| self.world.now_ns());
        }
    }

    /// The first violation so far.
    pub fn violation(&self) -> Option<Violation> {
        lock(&self.violation).clone()
    }

    /// Whether a check has failed.
    pub fn is_broken(&self) -> bool {
        lock(&self.violation).is_some()
    }

    /// Whether clients and faults must stop.
    pub fn is_over(&self) -> bool {
        self.world.now_ns() >= self.until_ns
            || self.has_ended_early.load(Ordering::Relaxed)
            || self.is_broken()
    }

    /// The only client is done, so the recovery can begin.
    pub fn end_early(&self) {
        self.has_ended_early.store(true, Ordering::Relaxed);
    }

    /// Nothing is written from now on.
    pub fn settle(&self) {
        self.settled_ns.fetch_min(self.world.now_ns(), Ordering::Relaxed);
    }

    /// Whether the run is over and clients wait for everything that is to come.
    pub fn is_last_round(&self) -> bool {
        self.judges_silence && self.is_over()
    }

    /// Whether clients may close their streams. They have had time to receive everything.
    pub fn is_finished(&self) -> bool {
        if !self.judges_silence {
            return self.is_over();
        }
        let settled_ns = self.settled_ns.load(Ordering::Relaxed);
        self.is_broken()
            || self.world.now_ns() >= settled_ns.saturating_add(LAST_READS_NS + self.timing.delay_ns())
    }

    /// Reports that a client waits for a response of `member`, until the returned guard is dropped.
    pub fn expect(&self, client: u64, member: NodeId, awaited: Awaited) -> ExpectedResponse {
        let request = self.checks().on_request(self.world.now_ns(), client, member.0, awaited);
        ExpectedResponse { run: self.clone(), request }
    }

    /// What the checks know of `member` now.
    pub fn moment(&self, member: NodeId) -> Moment {
        let (time_ns, local_ns) = (self.world.now_ns(), self.world.clock(member).now_ns());
        self.checks().moment(time_ns, member.0, local_ns)
    }

    /// Adds to a counter.
    pub fn count(&self, counter: Counter, count: u64) {
        lock(&self.counters).add(counter, count);
    }

    /// All counters so far.
    pub fn counters(&self) -> Counters {
        lock(&self.counters).clone()
    }

    /// Adds the outcome of a request to the counters and the histogram.
    pub fn note_outcome(&self, request: &Request, outcome: &Outcome) {
        self.count(Counter::Operations, 1);
        self.count(Counter::UnknownOutcomes, u64::from(outcome.is_unknown()));
        let mut histogram = lock(&self.histogram);
        match outcome {
            Outcome::Response(response) => histogram.note(request, Ok(response)),
            Outcome::Failure(failure) => histogram.note(request, Err(failure)),
            Outcome::Unknown => histogram.add("unknown", 1),
        }
    }

    /// The outcomes so far.
    pub fn histogram(&self) -> Histogram {
        lock(&self.histogram).clone()
    }

    /// The newest snapshot files that clients have saved, by the index of their state.
    pub fn snapshots(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<u8>>> {
        lock(&self.snapshots)
    }

    /// The machines whose clients use the JSON gateway, with their versions of HTTP.
    pub fn gateway_clients(&self) -> MutexGuard<'_, BTreeMap<NodeId, http::Version>> {
        lock(&self.gateway_clients)
    }

    /// Ids of the leases that clients hold now. Other clients use them too.
    pub fn leases(&self) -> MutexGuard<'_, BTreeSet<i64>> {
        lock(&self.leases)
    }
}

/// A response that a client waits for. Dropping it ends the wait.
pub struct ExpectedResponse {
    run: RunContext,
    pub request: RequestNumber,
}

impl Drop for ExpectedResponse {
    fn drop(&mut self) {
        self.run.checks().on_request_end(self.request);
    }
}
