//! Events that tell what clients wait for, and which faults excuse a missing response.

use super::Checks;
use crate::operation::{NO_SPACE, Outcome};
use crate::silence::limits::Timing;
use crate::silence::{Awaited, JudgedTime, RequestNumber};
use crate::violation::Checked;

impl Checks {
    /// Whether these events are judged.
    pub fn judges_silence(&self) -> bool {
        self.judges_silence
    }

    /// A fault of the plan begins and ends at `until_ns`.
    pub fn on_fault(&mut self, time_ns: u64, until_ns: u64) {
        self.faults.fault(time_ns, until_ns);
        self.circumstances.fault(until_ns);
        self.failover.end();
    }

    /// A fault is about to kill the process of `node`. Its machine goes on.
    pub fn on_kill(&mut self, time_ns: u64, node: u32) {
        self.failover.kill(&self.faults, time_ns, node);
    }

    /// The process that starts on `node` is of the previous version, or not.
    pub fn on_version(&mut self, node: u32, is_older: bool) {
        self.older.remove(&node);
        self.older.extend(is_older.then_some(node));
    }

    /// Whether any member runs the previous version.
    pub fn has_older_members(&self) -> bool {
        !self.older.is_empty()
    }

    /// The disk of `node` begins to hang.
    pub fn on_disk_hangs(&mut self, node: u32) {
        self.hung_disks.insert(node);
    }

    /// A fault may have corrupted a value on the disk of `node`.
    pub fn on_bad_disk(&mut self, node: u32) {
        self.faults.bad_disk(node);
    }

    /// The former CA of the clients was removed from the trusted ones of `node`, which ends their connections.
    pub fn on_client_ca_removed(&mut self, time_ns: u64, node: u32) {
        self.faults.distrust_clients(time_ns, node);
    }

    /// Whether the member of `node` has run with one and the same fault since `time_ns`.
    pub fn has_one_fault_since(&self, node: u32, time_ns: u64) -> bool {
        self.faults.faults_of(node) == Some(1) && self.faults.node_changed_ns(node) <= time_ns
    }

    /// Whether some members other than that of `node` may not reach each other.
    pub fn are_others_apart(&self, node: u32) -> bool {
        self.faults.has_link_fault_beside(node)
    }

    /// Whether the member of `node` has run without a fault for a second.
    pub fn is_unharmed(&self, time_ns: u64, node: u32) -> bool {
        self.faults.is_healthy(node) && self.faults.node_changed_ns(node) + 1_000_000_000 <= time_ns
    }

    /// Connections were reset, or a clock jumped: an election may follow.
    pub fn on_disturbance(&mut self, time_ns: u64) {
        self.faults.disturbed(time_ns);
    }

    /// The clock of `node` jumped. To its member, that looks like a pause.
    pub fn on_clock_jump(&mut self, time_ns: u64, node: u32) {
        self.circumstances.clock_jump_ns = Some(time_ns);
        self.on_disturbance(time_ns);
        self.leases.clock_jumped(time_ns, node);
    }

    /// The timers and delays of the run.
    pub fn timing(&self) -> Timing {
        self.faults.timing()
    }

    /// For how long availability was judged so far.
    pub fn judged_time(&self) -> JudgedTime {
        self.availability.time()
    }

    /// A fault makes the clock of `node` run `ppm` off the true rate.
    pub fn on_clock_rate(&mut self, time_ns: u64, node: u32, ppm: i64) {
        self.on_node_health(time_ns, node, false);
        self.availability.topology.clock(node, ppm);
    }

    /// A fault leaves no free memory on the machine of `node` until `until_ns`.
    pub fn on_short_memory(&mut self, node: u32, until_ns: u64) {
        self.faults.short_memory(node, until_ns);
    }

    /// Whether a write with this outcome was served. One that an active alarm refuses was.
    fn is_served(&self, outcome: &Outcome) -> bool {
        let alarms = self.history.model().alarms();
        match outcome {
            Outcome::Response(_) => true,
            Outcome::Failure(failure) if failure.text == NO_SPACE => {
                alarms.no_space || self.space.may_refuse(failure)
            }
            Outcome::Failure(failure) => alarms.corrupt && failure.text == "etcdserver: corrupt cluster",
            Outcome::Unknown => false,
        }
    }

    /// A write of a client ended.
    pub fn on_write_end(&mut self, time_ns: u64, outcome: &Outcome) {
        if self.is_served(outcome) {
            self.availability.served(time_ns);
        }
    }

    /// When the member of `node` last served a write.
    pub fn last_served_ns(&self, node: u32) -> Option<u64> {
        self.availability.last_served_ns(node)
    }

    /// A prober tries to write through `node`, and goes on until that member serves a write.
    pub fn on_probe(&mut self, time_ns: u64, node: u32) {
        self.availability.probed(time_ns, node);
    }

    /// One of these attempts ended.
    pub fn on_probe_end(&mut self, time_ns: u64, node: u32, outcome: &Outcome) {
        if self.is_served(outcome) {
            self.availability.served_by(time_ns, node);
        }
    }

    /// The time from which on silence is not excused. `None` during faults, and until all members have started.
    pub fn calm_since(&self) -> Option<u64> {
        self.faults.calm_since()
    }

    /// The write `request` of a client succeeded.
    pub fn on_written(&mut self, time_ns: u64, request: RequestNumber) -> Checked {
        if let Some(node) = self.requests.member_of(request) {
            self.availability.served_by(time_ns, node);
        }
        match self.availability.is_probed() && self.judges_silence {
            true => self.requests.written(&self.faults, time_ns, request),
            false => Ok(()),
        }
    }

    /// Whether a request at the member of `node` is late, so that later writes there would tell something.
    pub fn has_late_request(&self, time_ns: u64, node: u32) -> bool {
        self.judges_silence && self.requests.has_late(&self.faults, time_ns, node)
    }

    /// A member responded to `request` that it has stopped.
    pub fn on_stopped(&self, request: RequestNumber) -> Checked {
        match self.availability.is_probed() {
            true => self.requests.stopped(&self.faults, request),
            false => Ok(()),
        }
    }

    /// A client of `node` has lost its session with lease `id`, whose last response came at `answered_ns`.
    pub fn on_session_lost(&mut self, time_ns: u64, node: u32, id: i64, answered_ns: u64) -> Checked {
        let Some(calm_ns) = self.faults.calm_since() else { return Ok(()) };
        let is_calm = calm_ns <= answered_ns || self.circumstances(time_ns).is_settled_since(answered_ns);
        if !is_calm || !self.faults.has_run_since(node, answered_ns) {
            crate::unjudged::note("lease:session-kept", "excused a session that was lost near a fault");
            return Ok(());
        }
        let since = answered_ns as f64 / 1e9;
        let message = format!(
            "a client of n{node} lost lease {id} without any fault; its last response was at {since:.3} s"
        );
        self.record(Err(crate::Violation::new("lease:session-kept", message)))
    }

    /// A member stays down, because a fault has damaged its data.
    pub fn on_member_refused(&mut self, node: u32) {
        crate::unjudged::note("cluster:convergence", "left out a member that is beyond repair");
        self.faults.refused(node);
    }

    /// A client sent a request to the member of `node` and waits.
    pub fn on_request(&mut self, time_ns: u64, client: u64, node: u32, awaited: Awaited) -> RequestNumber {
        self.requests.began(time_ns, client, node, awaited)
    }

    /// An observer of an election received the value of revision `mod_revision`.
    pub fn on_observed(&mut self, request: RequestNumber, mod_revision: i64) {
        self.requests.observed(request, mod_revision);
    }

    /// The request ended, with a response or because its client gave up.
    pub fn on_request_end(&mut self, request: RequestNumber) {
        self.requests.ended(&self.history, request);
    }

    /// The member ended the stream of a request without a response to it.
    pub fn on_request_failed(&mut self, request: RequestNumber) -> Checked {
        let checked = if self.judges_silence { self.requests.failed(&self.faults, request) } else { Ok(()) };
        self.record(checked)
    }

    /// A client opened the watch stream `stream` at the member of `node`, and reads it.
    pub fn on_watch_open(&mut self, time_ns: u64, stream: u64, node: u32) {
        self.watches.open(time_ns, stream, node);
    }

    /// A client stopped reading its watch stream, or continues to read it.
    pub fn on_watch_pause(&mut self, stream: u64, is_paused: bool) {
        self.watches.pause(stream, is_paused);
    }

    /// A client sent a progress request on its watch stream.
    pub fn on_progress_request(&mut self, stream: u64) {
        self.watches.request_progress(self.history.model(), stream);
    }

    /// A member ended a watch stream, with an error text if it sent one.
    pub fn on_watch_stream_broken(&mut self, stream: u64, error: Option<&str>) -> Checked {
        if !self.judges_silence {
            return Ok(());
        }
        let checked = self.watches.broken(&self.faults, stream, error);
        self.record(checked)
    }

    /// The member of `node` reports whether it has a leader.
    pub fn on_leader_report(
        &mut self,
        time_ns: u64,
        node: u32,
        has_leader: bool,
        election_timeout_ns: u64,
    ) -> Checked {
        let checked = self.no_leader.check(&self.faults, time_ns, node, has_leader, election_timeout_ns);
        self.record(checked)
    }

    /// Notes whether the member of `node`, whose own clock shows `local_ns`, could commit an entry now.
    pub fn on_quorum_sample(&mut self, node: u32, local_ns: u64, is_paused: impl Fn(u32) -> bool) {
        let has_quorum = self.availability.topology.has_quorum(&self.faults, node, is_paused);
        self.leases.outages.sample(node, local_ns, has_quorum);
    }

    /// True time is now `time_ns`. Nothing that clients wait for may be overdue.
    pub fn on_time(&mut self, time_ns: u64) -> Checked {
        let checked = self.check_time(time_ns);
        self.record(checked)
    }

    fn check_time(&mut self, time_ns: u64) -> Checked {
        self.leases.check_expired_after_heal(time_ns)?;
        self.divergence.check(&self.faults, time_ns)?;
        self.space.check(self.history.model(), &self.faults, time_ns)?;
        self.availability.check(&self.faults, time_ns)?;
        self.failover.check(&self.faults, &self.availability.topology, time_ns)?;
        if !self.judges_silence {
            return Ok(());
        }
        self.requests.check(&self.history, &self.faults, time_ns)?;
        self.watches.check_silence(self.history.model(), &self.faults, time_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CheckConfig;
    use crate::circumstances::SECOND;

    #[test]
    fn slow_disks_excuse_no_lost_session() {
        let timing = Timing { sync_ns: 2 * SECOND, ..Timing::default() };
        let mut checks = Checks::new(&CheckConfig { voters: vec![1], timing, ..CheckConfig::default() });
        checks.on_version(1, true);
        checks.faults.started(0, 1);
        assert!(checks.on_session_lost(610 * SECOND, 1, 7, 600 * SECOND).is_err());
    }
}
