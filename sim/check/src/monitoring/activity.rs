//! What each member's process has done since its start, counted from its observations.

use std::collections::BTreeMap;
use std::time::Duration;

use etched::runtime::Observation;

/// Time after the last change of a role or of the membership until all members hear from the leader.
const SETTLE_NS: u64 = 3_000_000_000;

/// One process of a member.
#[derive(Clone, Copy, Debug, Default)]
pub struct Process {
    /// Number of processes before this one.
    pub number: u64,
    /// The member's id; 0 until it has recovered.
    pub id: u64,
    pub incarnation: u64,
    pub is_serving: bool,
    pub term: u64,
    /// The leader of that term, which may have failed since.
    pub leader: Option<u64>,
    pub role_changes: u64,
    pub leader_changes: u64,
    /// Numbers of log entries that are applied, and that readers see.
    pub applied: u64,
    pub published: u64,
    /// Number of views published.
    pub views: u64,
    /// Number of linearizable reads begun, and the last of them that a quorum has confirmed.
    pub reads: u64,
    pub confirmed_read: u64,
    pub granted_leases: u64,
    pub renewed_leases: u64,
    /// Those that the ticks of this process have ended.
    pub expired_leases: u64,
    pub checkpoints: u64,
    /// Snapshots installed, also by earlier processes: a response can arrive after its process has ended.
    pub snapshots: u64,
}

/// A member at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub node: u32,
    /// Its own clock.
    pub local_ns: u64,
    /// Whether the cluster is calm, with a leader that the member must know.
    pub is_steady: bool,
    pub has_buggify: bool,
    pub may_wait_for_memory: bool,
    /// Its time limit for a request (etcd:N5).
    pub request_timeout: Duration,
    pub process: Process,
}

impl Moment {
    /// The time that the member has counted since `earlier`.
    pub fn since(&self, earlier: &Moment) -> Duration {
        Duration::from_nanos(self.local_ns.saturating_sub(earlier.local_ns))
    }

    pub fn is_same_process(&self, other: &Moment) -> bool {
        (self.process.number, self.process.id) == (other.process.number, other.process.id)
    }

    /// Whether the member has had a steady leader all the time until `later`.
    pub fn stays_steady(&self, later: &Moment) -> bool {
        self.is_steady && later.is_steady && later.since(self) < Duration::from_nanos(SETTLE_NS)
    }
}

/// The processes of all members.
#[derive(Debug, Default)]
pub struct Activity {
    processes: BTreeMap<u32, Process>,
    /// The process before the last observation, if that was the outcome of a lease command.
    before_outcome: Option<Process>,
    /// The number of leases that a tick has ended, by node and index, until its entry names the proposer.
    expiries: BTreeMap<(u32, u64), u64>,
    unsettled_ns: u64,
    /// Numbers of log entries up to the last compaction, and to the last change of what alarms refuse.
    pub last_compaction: u64,
    pub last_alarm: u64,
}

impl Activity {
    pub fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) {
        let process = self.processes.entry(node).or_default();
        let is_outcome =
            matches!(observation, Observation::LeaseGranted { .. } | Observation::LeaseTicked { .. });
        let before_outcome = std::mem::replace(&mut self.before_outcome, is_outcome.then_some(*process));
        match observation {
            // The outcome is reported again, and counts, when its entry is applied.
            Observation::Previewed { .. } => *process = before_outcome.unwrap_or(*process),
            Observation::Recovered { member, incarnation, applied, .. } => {
                (process.id, process.incarnation) = (*member, *incarnation);
                // A rebuild of corrupt data has ended before the store that has the metrics is opened.
                process.checkpoints = 0;
                process.applied = process.applied.max(applied.map_or(0, |position| position.index + 1));
            }
            Observation::RoleChanged { term, leader, .. } => {
                process.role_changes += 1;
                process.leader_changes += u64::from(leader.is_some() && *leader != process.leader);
                (process.term, process.leader, self.unsettled_ns) = (*term, *leader, time_ns);
            }
            Observation::Serving => process.is_serving = true,
            Observation::Membership(_) => self.unsettled_ns = time_ns,
            Observation::Diverged { .. } => (process.term, self.unsettled_ns) = (0, time_ns),
            Observation::Applied { position, request_id, .. } => {
                process.applied = position.index + 1;
                let expired = self.expiries.remove(&(node, position.index)).unwrap_or(0);
                if request_id
                    .is_some_and(|id| (id.member, id.incarnation) == (process.id, process.incarnation))
                {
                    process.expired_leases += expired;
                }
            }
            Observation::SnapshotInstalled { position, .. } => {
                process.applied = position.index + 1;
                process.snapshots += 1;
            }
            Observation::Published { .. } => {
                (process.published, process.views) = (process.applied, process.views + 1);
            }
            Observation::ReadBegan { read } => process.reads = read + 1,
            Observation::ReadIndex { read, .. } => {
                process.confirmed_read = process.confirmed_read.max(read + 1)
            }
            Observation::LeaseGranted { .. } => process.granted_leases += 1,
            Observation::LeaseTicked { index, expired, .. } => {
                self.expiries.insert((node, *index), expired.len() as u64);
            }
            Observation::KeepAliveAnswered { ttl, .. } => process.renewed_leases += u64::from(*ttl > 0),
            Observation::Checkpointed { .. } => process.checkpoints += 1,
            Observation::Compacted { index, .. } => {
                self.last_compaction = self.last_compaction.max(index + 1)
            }
            Observation::AlarmsChanged { index, .. } => self.last_alarm = self.last_alarm.max(index + 1),
            _ => {}
        }
    }

    pub fn exited(&mut self, node: u32) {
        self.expiries.retain(|(other, _), _| *other != node);
        let process = self.processes.entry(node).or_default();
        *process = Process { number: process.number + 1, snapshots: process.snapshots, ..Process::default() };
    }

    pub fn process(&self, node: u32) -> Process {
        self.processes.get(&node).copied().unwrap_or_default()
    }

    /// Whether `node` and all other members have followed one leader for a while.
    pub fn has_settled_leader(&self, time_ns: u64, node: u32) -> bool {
        let Process { term, leader, .. } = self.process(node);
        let agrees = |other: &Process| other.id == 0 || (other.term, other.leader) == (term, leader);
        leader.is_some() && time_ns >= self.unsettled_ns + SETTLE_NS && self.processes.values().all(agrees)
    }
}

#[cfg(test)]
mod tests {
    use etched::types::LogPosition;

    use super::*;

    #[test]
    fn an_exit_neither_hides_a_snapshot_nor_counts_as_one() {
        let mut activity = Activity::default();
        activity.observe(
            0,
            1,
            &Observation::SnapshotInstalled { position: LogPosition::default(), digest: 0 },
        );
        activity.exited(1);
        assert_eq!(activity.process(1).snapshots, 1);
    }
}
