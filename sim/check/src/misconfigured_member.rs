//! Checker `raft:misconfigured-member-excluded`: a member that was started with a different initial
//! cluster takes no part in this one. No member votes for it, and it neither votes, leads nor commits.

use etched::runtime::{Observation, Role};

use crate::{Checked, Violation};

/// The checker of a run with one misconfigured member.
#[derive(Debug, Default)]
pub struct MisconfiguredMember {
    /// The member's id, from its start until it rejoins with the right configuration.
    id: Option<u64>,
}

fn violation(action: &str) -> Checked {
    let message = format!("a member with another initial cluster {action}");
    Err(Violation::new("raft:misconfigured-member-excluded", message))
}

impl MisconfiguredMember {
    /// Checks an observation of the misconfigured member.
    pub fn on_own_observation(&mut self, observation: &Observation) -> Checked {
        match observation {
            Observation::Recovered { member, .. } => {
                self.id = Some(*member);
                Ok(())
            }
            Observation::RoleChanged { role: Role::Leader, .. } => violation("leads"),
            Observation::RoleChanged { leader: Some(_), .. } => violation("follows a leader"),
            Observation::VoteGranted { .. } => violation("voted"),
            Observation::Committed(_) => violation("committed an entry"),
            _ => Ok(()),
        }
    }

    /// Checks an observation of any other member.
    pub fn on_other_observation(&mut self, observation: &Observation) -> Checked {
        match observation {
            // The member has rejoined with the right configuration.
            Observation::Recovered { member, .. } if self.id == Some(*member) => {
                self.id = None;
                Ok(())
            }
            Observation::VoteGranted { candidate, .. } if self.id == Some(*candidate) => {
                violation("received a vote")
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use etched::types::LogPosition;

    fn recovered(member: u64) -> Observation {
        Observation::Recovered {
            member,
            incarnation: 1,
            applied: None,
            digest: 0,
            last_log: None,
            vote: None,
        }
    }

    #[test]
    fn participation_is_a_violation() {
        let mut check = MisconfiguredMember::default();
        assert!(check.on_own_observation(&recovered(7)).is_ok());
        let voted = Observation::VoteGranted { term: 1, candidate: 7 };
        assert!(check.on_other_observation(&voted).is_err());
        assert!(check.on_own_observation(&voted).is_err());
        let position = LogPosition { term: 1, leader: 0, index: 0 };
        assert!(check.on_own_observation(&Observation::Committed(position)).is_err());
        let leads = Observation::RoleChanged { term: 1, role: Role::Leader, leader: Some(7) };
        assert!(check.on_own_observation(&leads).is_err());
        assert!(check.on_other_observation(&recovered(7)).is_ok());
        assert!(check.on_other_observation(&voted).is_ok(), "the member has rejoined");
    }
}
