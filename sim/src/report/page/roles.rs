//! The ribbons of a member: its role, its term and its commit index.

use etched::runtime::{Observation, Role};
use serde::Serialize;
use sim_workloads::timeline::{Event, Recording};

/// Time between two steps of the commit index long before the violation. Each step after that is kept.
const OLD_STEP_NS: u64 = 20_000_000;
/// Time before the violation from which each step is kept.
const RECENT_NS: u64 = 2_000_000_000;

/// Changes with their times.
#[derive(Debug, Default, Serialize)]
pub struct Ribbons {
    /// Time, role and term. The roles are `leader`, `follower`, `candidate`, `learner`, `starting` and `down`.
    roles: Vec<(u64, &'static str, u64)>,
    /// Time and commit index.
    commits: Vec<(u64, u64)>,
}

/// The ribbons of the member `node`.
pub fn ribbons(recording: &Recording, node: u32, end_ns: u64) -> Ribbons {
    let mut ribbons = Ribbons { roles: vec![(0, "down", 0)], commits: Vec::new() };
    for (time_ns, event) in &recording.events {
        match event {
            Event::Death { node: of, .. } if of.0 == node => ribbons.push(*time_ns, "down", 0),
            Event::Observation { node: of, observation } if of.0 == node => match observation {
                Observation::Recovered { .. } => ribbons.push(*time_ns, "starting", 0),
                Observation::RoleChanged { term, role, .. } => ribbons.push(*time_ns, name(*role), *term),
                Observation::Committed(position) => ribbons.commit(*time_ns, position.index, end_ns),
                _ => {}
            },
            _ => {}
        }
    }
    ribbons
}

fn name(role: Role) -> &'static str {
    match role {
        Role::Learner => "learner",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
    }
}

impl Ribbons {
    fn push(&mut self, time_ns: u64, role: &'static str, term: u64) {
        if self.roles.last().is_none_or(|last| (last.1, last.2) != (role, term)) {
            self.roles.push((time_ns, role, term));
        }
    }

    fn commit(&mut self, time_ns: u64, index: u64, end_ns: u64) {
        match self.commits.last_mut() {
            Some(last) if last.1 == index => {}
            Some(last) if time_ns + RECENT_NS < end_ns && time_ns < last.0 + OLD_STEP_NS => last.1 = index,
            _ => self.commits.push((time_ns, index)),
        }
    }
}
