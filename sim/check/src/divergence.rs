//! `cluster:divergence-ends`: a member whose data differs from that of the others notices it soon. From then on it
//! serves no clients and does not vote, also after a restart. No other member is excluded.

use std::collections::BTreeMap;

use etched::runtime::{Observation, Role};
use etched::types::Digest;

use super::silence::ActiveFaults;
use super::violation::{Checked, violation};

const NAME: &str = "cluster:divergence-ends";
/// Time until the next digest (1 s), and from there until the member has stopped (1 s).
const LIMIT_NS: u64 = 2_000_000_000;
/// Election timeouts after a fault or a start until members compare their data again.
const TIMEOUTS: u64 = 4;
/// Time for which a member with `InitialCorruptCheck` waits for the others.
const CONFIRM_NS: u64 = 5_000_000_000;

/// What a fault has done to the data of one member.
#[derive(Clone, Debug)]
pub struct WrongData {
    pub since_ns: u64,
    /// The first log index after which the state differs.
    pub index: u64,
    /// If the fault has changed the state before that entry: the digest of the result, which a checkpoint may have saved.
    pub early_digest: Option<Digest>,
    /// The difference in words.
    pub what: String,
    /// Whether later commands may have other outcomes. The member's responses must not reach clients then.
    pub affects_outcomes: bool,
    /// Whether its next start has `InitialCorruptCheck`.
    pub is_checked_at_start: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Unnoticed,
    /// It has started at this time with the wrong data in its checkpoint.
    Restarted(u64),
    /// A snapshot has replaced the data. An earlier digest may still exclude the member.
    Overwritten,
    Excluded,
    /// It has started again after its exclusion.
    Returned,
}

/// Members with other data than the rest.
#[derive(Debug, Default)]
pub struct Divergence {
    wrong: BTreeMap<u32, (WrongData, Phase)>,
    member_ids: BTreeMap<u32, u64>,
}

impl Divergence {
    /// The data of `node` differs from now on.
    pub fn began(&mut self, node: u32, data: WrongData) {
        self.wrong.insert(node, (data, Phase::Unnoticed));
    }

    fn phase(&self, node: u32) -> Option<Phase> {
        self.wrong.get(&node).map(|(_, phase)| *phase)
    }

    /// The id with which `node` has started last.
    pub fn member_id(&self, node: u32) -> Option<u64> {
        self.member_ids.get(&node).copied()
    }

    /// Whether `node` may say that its data differs.
    pub fn is_suspect(&self, node: u32) -> bool {
        self.wrong.contains_key(&node)
    }

    /// Whether `node` has wrong data and may still serve it.
    pub fn is_unnoticed(&self, node: u32) -> bool {
        matches!(self.phase(node), Some(Phase::Unnoticed | Phase::Restarted(_)))
    }

    pub fn is_excluded(&self, node: u32) -> bool {
        matches!(self.phase(node), Some(Phase::Excluded | Phase::Returned))
    }

    /// Whether the outcomes of commands on `node` may differ from the model's.
    pub fn has_wrong_outcomes(&self, node: u32) -> bool {
        self.wrong
            .get(&node)
            .is_some_and(|(data, phase)| data.affects_outcomes && *phase != Phase::Overwritten)
    }

    /// Whether that holds for any member.
    pub fn has_any_wrong_outcomes(&self) -> bool {
        self.wrong.keys().any(|node| self.has_wrong_outcomes(*node))
    }

    /// Whether a member with wrong outcomes may answer for the others as their leader. The model does not follow it.
    pub fn may_mislead(&self) -> bool {
        self.wrong.keys().any(|node| self.has_wrong_outcomes(*node) && self.is_unnoticed(*node))
    }

    /// Checks an observation of `node`.
    pub fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) -> Checked {
        use Phase::{Excluded, Overwritten, Restarted, Returned, Unnoticed};
        if let Observation::Recovered { member, .. } = observation
            && self.member_ids.insert(node, *member).is_some_and(|before| before != *member)
        {
            self.wrong.remove(&node);
        }
        let Some((data, phase)) = self.wrong.get_mut(&node) else {
            if let Observation::Diverged { index } = observation {
                violation!(
                    NAME,
                    "n{node} gives up its data at index {index}, although no majority has other data"
                );
            }
            return Ok(());
        };
        match (observation, *phase) {
            (Observation::Diverged { .. }, _) => *phase = Excluded,
            (Observation::Recovered { .. }, Excluded | Returned) => *phase = Returned,
            (Observation::Recovered { applied: Some(at), digest, .. }, Unnoticed | Restarted(_))
                if at.index >= data.index || data.early_digest == Some(*digest) =>
            {
                *phase = Restarted(time_ns);
            }
            // It applies its log again, this time without the fault.
            (Observation::Recovered { .. }, _) => drop(self.wrong.remove(&node)),
            (Observation::SnapshotInstalled { .. }, Unnoticed | Restarted(_)) => *phase = Overwritten,
            (Observation::Serving, Restarted(start_ns))
                if data.is_checked_at_start && time_ns < start_ns + CONFIRM_NS =>
            {
                violation!(NAME, "n{node} passes InitialCorruptCheck, although {}", data.what);
            }
            (
                Observation::Answered { .. }
                | Observation::VoteGranted { .. }
                | Observation::WaitEnded { .. }
                | Observation::AppendAcknowledged(_),
                Excluded | Returned,
            )
            | (Observation::Serving | Observation::RoleChanged { role: Role::Leader, .. }, Returned) => {
                violation!(NAME, "n{node} was excluded because {}, but goes on: {observation:?}", data.what);
            }
            _ => {}
        }
        Ok(())
    }

    /// True time is now `time_ns`.
    pub fn check(&self, faults: &ActiveFaults, time_ns: u64) -> Checked {
        let timing = faults.timing();
        for (node, (data, _)) in self.wrong.iter().filter(|(node, _)| self.is_unnoticed(**node)) {
            let Some(quiet_ns) = faults.quiet_beside(*node) else { continue };
            // The fault itself was a change of this node, before its data differed.
            let own_ns = Some(faults.node_changed_ns(*node)).filter(|changed_ns| *changed_ns > data.since_ns);
            let comparing_ns = quiet_ns.max(own_ns.unwrap_or(0)) + TIMEOUTS * timing.election_ns;
            if time_ns > data.since_ns.max(comparing_ns) + LIMIT_NS + timing.delay_ns() {
                let waited_ms = (time_ns - data.since_ns) / 1_000_000;
                violation!(NAME, "n{node} has not noticed for {waited_ms} ms that {}", data.what);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use etched::types::LogPosition;

    use super::*;

    const SINCE_NS: u64 = 10_000_000_000;
    const DIVERGED: Observation = Observation::Diverged { index: 9 };
    const VOTED: Observation = Observation::VoteGranted { term: 1, candidate: 2 };

    /// Node 1 has wrong data from index 5 on, and then reports `observations`.
    fn judge(observations: &[Observation], waited_ns: u64) -> Checked {
        let (mut check, mut faults) = (Divergence::default(), ActiveFaults::new(&[1], false));
        faults.started(0, 1);
        let what = "role r is extra".to_owned();
        check.began(
            1,
            WrongData {
                since_ns: SINCE_NS,
                index: 5,
                early_digest: Some(3),
                what,
                affects_outcomes: false,
                is_checked_at_start: true,
            },
        );
        observations.iter().try_for_each(|observation| check.observe(SINCE_NS, 1, observation))?;
        check.check(&faults, SINCE_NS + waited_ns)
    }

    fn recovered(index: u64) -> Observation {
        let applied = Some(LogPosition { term: 1, leader: 0, index });
        Observation::Recovered {
            member: 1,
            incarnation: 2,
            applied,
            digest: index.into(),
            last_log: None,
            vote: None,
        }
    }

    #[test]
    fn a_member_with_wrong_data_must_stop_in_time_and_stay_out() {
        assert!(judge(&[VOTED], LIMIT_NS).is_ok() && judge(&[DIVERGED], 9 * LIMIT_NS).is_ok());
        assert!(judge(&[], LIMIT_NS + 1).expect_err("late").message.ends_with("role r is extra"));
        assert!(judge(&[DIVERGED, VOTED], 0).is_err() && judge(&[DIVERGED, recovered(4), VOTED], 0).is_err());
    }

    #[test]
    fn the_checkpoint_decides_whether_a_restarted_member_is_wrong() {
        assert!(
            judge(&[recovered(4), Observation::Serving], 0).is_ok()
                && judge(&[recovered(4), DIVERGED], 0).is_err()
        );
        assert!(
            judge(&[recovered(5), Observation::Serving], 0).is_err()
                && judge(&[recovered(5), DIVERGED], 0).is_ok()
        );
        assert!(judge(&[recovered(3), DIVERGED], 0).is_ok(), "this checkpoint has the early digest");
    }
}
