//! The events of a run, for all checkers. The runner reports them in order. A call returns the first
//! violation that it finds; the run should stop then.

mod auth;
mod coordination;
mod integrity;
mod monitoring;
mod reported;
mod responses;
mod restored;
mod search_window;
mod silence;

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::{Observation, Role};
use etched::types::{LogPosition, RequestId};
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use etched_testkit::model::Alarms;

use super::circumstances::Circumstances;
use super::convergence::{EndState, check_convergence};
use super::disk_log::DiskLog;
use super::divergence::Divergence;
use super::election::Elections;
use super::history::{ExpectedEntries, History, store_size};
use super::kv_hash::KvHashes;
use super::lease::Leases;
use super::lock::Locks;
use super::monitoring::Activity;
use super::operation::{OpId, Outcome};
use super::pre_vote::{Link, PreVote};
use super::raft::Raft;
use super::response::Headers;
use super::restored::Ledger;
use super::silence::limits::Timing;
use super::silence::{ActiveFaults, Availability, Demand, Failover, NoLeader, Requests};
use super::space::Space;
use super::violation::{Checked, Violation, violation};
use super::watch::Watches;
use search_window::SearchWindows;

/// Settings of the checks.
#[derive(Clone, Debug, Default)]
pub struct CheckConfig {
    /// Nodes that are voting members at the start.
    pub voters: Vec<u32>,
    /// For `raft:pre-vote`: how long contact must have been good before voters must refuse, in ns.
    /// `None` switches the check off (random loss everywhere, clocks far apart).
    pub pre_vote_settle_ns: Option<u64>,
    /// Number of revisions that automatic compaction keeps, if it is on and keeps a number.
    pub kept_revisions: Option<i64>,
    /// Greatest size of a request, if it is known.
    pub max_request_bytes: Option<usize>,
    /// Storage quota of the members, if clients are to fill it.
    pub quota_bytes: Option<u64>,
    /// Whether to check `kv:linearizability`.
    pub cross_check: bool,
    /// Whether to check what never comes, and how long clients wait.
    pub silence: bool,
    /// Whether members show unusual but correct behaviour, which may be slow, until the faults end.
    pub buggify: bool,
    /// When a healthy majority has to serve, for `cluster:availability`.
    pub availability: Demand,
    /// Timers and delays, by which the time limits grow.
    pub timing: Timing,
    /// Whether some values are so large that their transfer takes seconds.
    pub large_values: bool,
    /// For real processes: time by which a report may come later than what it tells of.
    pub report_delay_ns: u64,
}

/// The checks of one run.
#[derive(Debug)]
pub struct Checks {
    raft: Raft,
    history: History,
    kv_hashes: KvHashes,
    ledger: Ledger,
    watches: Watches,
    leases: Leases,
    locks: Locks,
    elections: Elections,
    circumstances: Circumstances,
    headers: Headers,
    activity: Activity,
    /// The last reading of each node's own clock, in ns.
    clocks: BTreeMap<u32, u64>,
    pre_vote: Option<PreVote>,
    search: Option<SearchWindows>,
    faults: ActiveFaults,
    judges_silence: bool,
    /// Nodes that run the previous version.
    older: BTreeSet<u32>,
    requests: Requests,
    availability: Availability,
    failover: Failover,
    /// Nodes whose disk has hung.
    hung_disks: BTreeSet<u32>,
    no_leader: NoLeader,
    space: Space,
    divergence: Divergence,
    violations: Vec<Violation>,
}

impl Checks {
    /// The checks of a new run.
    pub fn new(config: &CheckConfig) -> Self {
        let pre_vote = config.pre_vote_settle_ns.map(|settle| PreVote::new(&config.voters, settle));
        let mut faults = ActiveFaults::new(&config.voters, config.buggify).with_timing(config.timing);
        if config.large_values {
            faults.allow_large_values();
        }
        Checks {
            raft: Raft::new(&config.voters),
            history: History::keeping(config.kept_revisions)
                .with_timing(config.timing)
                .limited_to(config.max_request_bytes)
                .with_quota(config.quota_bytes),
            kv_hashes: KvHashes::default(),
            ledger: Ledger::default(),
            watches: Watches::default(),
            leases: Leases::with_slack(config.report_delay_ns).with_delay(config.timing.large_delay_ns()),
            locks: Locks::default(),
            elections: Elections::default(),
            circumstances: Circumstances::default(),
            headers: Headers::default(),
            activity: Activity::default(),
            clocks: BTreeMap::new(),
            pre_vote,
            search: config.cross_check.then(SearchWindows::default),
            faults,
            judges_silence: config.silence,
            older: BTreeSet::new(),
            requests: Requests::default(),
            availability: Availability::new(config.availability),
            failover: Failover::default(),
            hung_disks: BTreeSet::new(),
            no_leader: NoLeader::default(),
            space: Space::new(config.quota_bytes),
            divergence: Divergence::default(),
            violations: Vec::new(),
        }
    }

    /// A node's own monotonic clock shows `local_ns`. Call this before [`Checks::on_observation`] of a
    /// proposal or a change of role.
    pub fn on_local_clock(&mut self, node: u32, local_ns: u64) {
        self.clocks.insert(node, local_ns);
        self.history.permissions().clock(node, local_ns);
    }

    /// A member reported an observation. `time_ns` is true time.
    pub fn on_observation(&mut self, time_ns: u64, node: u32, observation: &Observation) -> Checked {
        self.availability.observe(time_ns, node, observation);
        self.activity.observe(time_ns, node, observation);
        self.no_leader.observe(time_ns, node, observation);
        self.circumstances.observe(time_ns, node, observation);
        self.requests.doubts.observe(time_ns, node, observation);
        self.ledger.observe(observation);
        self.headers.observe(node, observation);
        let checked = self.divergence.observe(time_ns, node, observation);
        let checked = checked.and_then(|()| self.observe(time_ns, node, observation));
        self.record(checked)
    }

    fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) -> Checked {
        self.raft.observe(node, observation)?;
        if let Some(pre_vote) = &mut self.pre_vote {
            if matches!(observation, Observation::TransferBegan { .. }) {
                pre_vote.stops(node);
            }
            pre_vote.observe(time_ns, node, observation)?;
        }
        self.leases.observe(time_ns, node, self.clocks.get(&node).copied().unwrap_or(0), observation);
        match observation {
            Observation::Recovered { .. } => {
                self.faults.started(time_ns, node);
                self.faults.joins(node);
            }
            Observation::Serving => self.faults.serves(time_ns, node),
            Observation::RoleChanged { term, role: Role::Leader, .. } => {
                self.faults.leads(*term, node);
                self.failover.end();
            }
            _ => {}
        }
        match observation {
            Observation::Proposed { trace: Some(op), .. } => self.history.permissions().proposed(node, *op),
            _ => self.history.permissions().observe(node, observation),
        }
        if self.divergence.has_wrong_outcomes(node) && !matches!(observation, Observation::Proposed { .. }) {
            return Ok(());
        }
        self.observe_outcome(time_ns, node, observation)
    }

    /// A client that plays a member proposes a command of its own.
    pub fn on_mock_proposal(&mut self, request_id: RequestId) -> Checked {
        self.history.proposed(request_id, None)
    }

    /// Follows proposals and their outcomes in the model.
    fn observe_outcome(&mut self, time_ns: u64, node: u32, observation: &Observation) -> Checked {
        match observation {
            Observation::LeaseGranted { index, id } => {
                self.history.lease_granted(*index, *id);
                Ok(())
            }
            Observation::CallerRefused { index, error } => {
                self.history.permissions().entry_refused(*index, error.text());
                Ok(())
            }
            Observation::Compacted { index, revision } => {
                self.history.compacted(*index, *revision);
                Ok(())
            }
            Observation::RevisionRaised { index, revision, auth_revision } => {
                self.history.revision_raised(*index, (*revision, *auth_revision));
                // No request does that to the model.
                self.search.as_mut().map_or(Ok(()), SearchWindows::close)
            }
            Observation::AlarmsChanged { index, no_space, corrupt } => {
                self.history.alarms_changed(*index, Alarms { no_space: *no_space, corrupt: *corrupt });
                Ok(())
            }
            Observation::Proposed { request_id, trace } => self.history.proposed(*request_id, *trace),
            Observation::LeaseTicked { index, expired, .. } => {
                self.history.leases_expired(*index, expired);
                Ok(())
            }
            Observation::Applied { position, request_id, revision, .. } => {
                self.replay(time_ns, *position, *request_id, *revision)
            }
            Observation::Previewed { position, request_id, revision } => {
                self.replay(time_ns, *position, Some(*request_id), *revision)
            }
            Observation::Published { revision } if *revision > self.history.model().revision() => {
                let newest = self.history.model().revision();
                violation!(
                    "kv:correct-revision",
                    "n{node} shows revision {revision}; {newest} is the newest committed"
                )
            }
            _ => Ok(()),
        }
    }

    fn replay(
        &mut self,
        time_ns: u64,
        position: LogPosition,
        request_id: Option<RequestId>,
        revision: i64,
    ) -> Checked {
        self.history.applied(position, request_id, revision)?;
        let changes = self.history.take_lease_changes();
        self.ledger.applied(time_ns, position, self.history.state(), &changes);
        self.leases.applied(time_ns, position, request_id, revision, &changes)?;
        self.search_effects()
    }

    fn search_effects(&mut self) -> Checked {
        let effects = self.history.take_effects();
        self.search.as_mut().map_or(Ok(()), |search| search.applied(effects))
    }

    /// A file of `node` was synced; `image` is its whole durable content now. Call this before the member
    /// learns that the sync has finished.
    pub fn on_disk_sync(&mut self, node: u32, path: &str, image: &[u8]) {
        self.raft.synced(node, path, image);
    }

    /// The synced log of `node`.
    pub fn disk_log(&self, node: u32) -> Option<&DiskLog> {
        self.raft.disk_log(node)
    }

    /// The disk of `node`, which is down, lost data: it has these files with these durable bytes now.
    pub fn on_disk_replaced(&mut self, node: u32, files: Vec<(String, Vec<u8>)>) {
        self.raft.disk_replaced(node, &files);
    }

    /// A fault on a link began or ended.
    pub fn on_link_change(&mut self, time_ns: u64, from: u32, to: u32, link: Link) {
        self.availability.topology.link(time_ns, from, to, link);
        self.faults.link(time_ns, from, to, link == Link::Good);
        // A link that returns between two samples is enough for a leader to confirm its quorum.
        for node in [from, to].into_iter().filter(|_| link == Link::Good) {
            if self.availability.topology.has_quorum(&self.faults, node, |_| false) {
                self.leases.outages.end(node);
            }
        }
        self.heartbeats_change(time_ns, from, to, link);
    }

    /// A link has little bandwidth for the whole run. Heartbeats may be late, and [`Timing`] allows for the rest.
    pub fn on_link_limited(&mut self, time_ns: u64, from: u32, to: u32) {
        // Without limits on response times the link may be overloaded, so the cluster is never calm.
        if !self.judges_silence {
            self.faults.link(time_ns, from, to, false);
        }
        self.heartbeats_change(time_ns, from, to, Link::Impaired);
    }

    /// Tells the checks that depend on timely heartbeats about a link.
    fn heartbeats_change(&mut self, time_ns: u64, from: u32, to: u32, link: Link) {
        self.leases.link(time_ns, from, to, link == Link::Good);
        self.no_leader.link(time_ns, from, to, link);
        if let Some(pre_vote) = &mut self.pre_vote {
            pre_vote.link(time_ns, from, to, link);
        }
    }

    /// A node became healthy, or unhealthy: down, paused, stopping, or with a faulty disk or clock.
    pub fn on_node_health(&mut self, time_ns: u64, node: u32, is_healthy: bool) {
        self.leases.node(time_ns, node, is_healthy);
        self.faults.node(time_ns, node, is_healthy);
        if is_healthy {
            self.no_leader.machine_returned(time_ns);
        }
        if let Some(pre_vote) = &mut self.pre_vote {
            pre_vote.node(time_ns, node, is_healthy);
        }
    }

    /// A member begins to stop gracefully. A leader transfers its leadership.
    pub fn on_stop(&mut self, node: u32) {
        self.faults.stops(node);
        if let Some(pre_vote) = &mut self.pre_vote {
            pre_vote.stops(node);
        }
    }

    /// An operator asks the member of `node` to transfer its leadership.
    pub fn on_move_leader(&mut self, time_ns: u64, node: u32) {
        self.on_disturbance(time_ns);
        if let Some(pre_vote) = &mut self.pre_vote {
            pre_vote.stops(node);
        }
    }

    /// Who runs and who leads at `time_ns`, which is now.
    pub fn circumstances(&self, time_ns: u64) -> Circumstances {
        let mut circumstances = self.circumstances.clone();
        circumstances.now_ns = time_ns;
        circumstances.has_large_values = self.faults.has_large_values();
        circumstances
    }

    /// A member ended, by a fault or by itself.
    pub fn on_member_exit(&mut self, time_ns: u64, node: u32) {
        self.no_leader.exited(node);
        self.faults.exited(time_ns, node);
        self.circumstances.exited(time_ns, node);
        self.activity.exited(node);
        if let Some(pre_vote) = &mut self.pre_vote {
            pre_vote.exited(node);
        }
    }

    /// A client is about to send a request with trace number `op`. Every attempt has a number of its own.
    pub fn on_call(&mut self, op: OpId, client: u64, request: Request) {
        if let Some(search) = &mut self.search {
            search.call(op, &request, self.history.model());
        }
        self.history.call(op, client, request);
    }

    /// The same for write number `sequence` of a client that numbers its writes.
    pub fn on_numbered_call(&mut self, op: OpId, client: u64, sequence: u64, request: Request) {
        let expected = ExpectedEntries::Numbered { client, sequence };
        self.history.call_expecting(op, client, request, expected);
    }

    /// The operation ended for its client.
    pub fn on_return(&mut self, op: OpId, outcome: Outcome) -> Checked {
        let searched = self.search.as_mut().map_or(Ok(()), |search| search.returned(op, &outcome));
        let checked = self.history.returned(op, outcome).and(searched);
        self.record(checked)
    }

    /// Member `node` sent a response to HashKV.
    pub fn on_hash_kv(&mut self, node: u32, response: &pb::HashKvResponse) -> Checked {
        let checked = self.kv_hashes.received(node, response);
        self.record(checked)
    }

    /// A client sends a create request on its watch stream `stream`.
    pub fn on_watch_create(&mut self, stream: u64, create: pb::WatchCreateRequest) {
        self.watches.create(stream, create);
    }

    /// A client requests to cancel a watch of its stream.
    pub fn on_watch_cancel(&mut self, stream: u64, watch_id: i64) {
        self.watches.cancel(stream, watch_id);
    }

    /// A client received a response on its watch stream.
    pub fn on_watch_response(&mut self, stream: u64, response: &pb::WatchResponse) -> Checked {
        // Enabling authentication ends the watches of clients without a user, such as the one that probes after the faults.
        let lacks_user = response.cancel_reason.ends_with("etcdserver: user name is empty");
        if lacks_user && !response.created && self.permissions().is_enabled() {
            self.watches.end(stream);
        }
        let checked = self.watches.response(self.history.model(), stream, response);
        self.record(checked)
    }

    /// A watch stream broke or was closed.
    pub fn on_watch_stream_end(&mut self, stream: u64) {
        self.watches.end(stream);
    }

    /// All faults have ended. Clients finish what they have begun.
    pub fn on_heal(&mut self, time_ns: u64) {
        self.circumstances.healed(time_ns);
        self.faults.healed(time_ns);
        // The clients that write to every member have ended. From here on `cluster:liveness` holds.
        self.availability.end();
        self.leases.healed(time_ns);
        if let Some(pre_vote) = &mut self.pre_vote {
            pre_vote.healed(time_ns);
        }
    }

    /// The run is over. `ends` are the members that must have converged.
    pub fn finish(mut self, ends: &[EndState]) -> Vec<Violation> {
        let checked = self.check_end(ends);
        // Any violation is in the list now.
        let _ = self.record(checked);
        self.violations
    }

    fn check_end(&mut self, ends: &[EndState]) -> Checked {
        check_convergence(ends)?;
        if let Some(end) = ends.iter().find(|end| end.revision != self.revision()) {
            violation!(
                "kv:durable-write",
                "n{} ends at revision {}, but {} was committed",
                end.node,
                end.revision,
                self.revision()
            );
        }
        for end in ends {
            let size = store_size(self.history.model(), end.compact_revision);
            if end.size != size {
                violation!(
                    "kv:store-size",
                    "n{} counts {} bytes, but the store has {size}",
                    end.node,
                    end.size
                );
            }
        }
        self.watches.finish(self.history.model())?;
        if self.search.is_none() {
            crate::unjudged::note("kv:linearizability", "did not apply");
        }
        self.search.as_mut().map_or(Ok(()), SearchWindows::finish)
    }

    /// The newest committed revision.
    pub fn revision(&self) -> i64 {
        self.history.model().revision()
    }

    /// The history, with the model after the whole committed log.
    pub fn history(&self) -> &History {
        &self.history
    }

    fn record(&mut self, checked: Checked) -> Checked {
        if let Err(violation) = &checked {
            self.violations.push(violation.clone());
        }
        checked
    }
}
