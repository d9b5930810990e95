//! The status of each member, as far as it has reported it.

use std::collections::BTreeMap;

use etched::runtime::{Observation, Role};

use super::Event;
use crate::names::name_members;

/// The status of one member.
#[derive(Clone, Debug, Default)]
pub struct Member {
    /// The member's id in the etcd API.
    id: u64,
    is_running: bool,
    pub role: Option<Role>,
    pub term: u64,
    leader: Option<u64>,
    pub commit: u64,
    pub revision: i64,
}

/// All members by node number.
#[derive(Clone, Debug, Default)]
pub struct Members(BTreeMap<u32, Member>);

impl Members {
    pub fn update(&mut self, event: &Event) {
        match event {
            Event::Death { node, .. } => {
                if let Some(member) = self.0.get_mut(&node.0) {
                    (member.is_running, member.role) = (false, None);
                }
            }
            Event::Observation { node, observation } => {
                self.0.entry(node.0).or_default().observe(observation)
            }
            _ => {}
        }
    }

    pub fn get(&self, node: u32) -> Option<&Member> {
        self.0.get(&node)
    }

    pub fn numbers(&self) -> impl Iterator<Item = u32> {
        self.0.keys().copied()
    }

    /// The running leader of the newest term.
    pub fn leader(&self) -> Option<u32> {
        let leaders = self.0.iter().filter(|(_, member)| member.role == Some(Role::Leader));
        leaders.max_by_key(|(_, member)| member.term).map(|(node, _)| *node)
    }

    /// `n2` for the member with this etcd id.
    pub fn name(&self, id: u64) -> String {
        let found = self.0.iter().find(|(_, member)| member.id == id);
        found.map_or(format!("{id:x}"), |(node, _)| format!("n{node}"))
    }

    /// Replaces the etcd ids of members in a text by their names.
    pub fn replace_ids(&self, text: &str) -> String {
        name_members(text, self.0.iter().map(|(node, member)| (*node, member.id)))
    }

    /// One line for each member.
    pub fn describe(&self) -> Vec<String> {
        let describe = |(node, member): (&u32, &Member)| {
            let Member { id, term, commit, revision, .. } = member;
            let role = match (member.role, member.leader) {
                _ if !member.is_running => "down".to_string(),
                (Some(Role::Leader), _) => "leader".to_string(),
                (Some(Role::Candidate), _) => "candidate".to_string(),
                (_, Some(leader)) => format!("follows {}", self.name(leader)),
                (_, None) => "knows no leader".to_string(),
            };
            format!(
                "n{node} {role}, term {term}, commit index {commit}, revision {revision} (etcd id {id:x})"
            )
        };
        self.0.iter().map(describe).collect()
    }
}

impl Member {
    fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::Recovered { member, .. } => {
                *self = Member { id: *member, is_running: true, ..Member::default() };
            }
            Observation::RoleChanged { term, role, leader } => {
                (self.term, self.role, self.leader) = (*term, Some(*role), *leader);
            }
            Observation::Committed(position) => self.commit = position.index,
            Observation::Applied { revision, .. } => self.revision = *revision,
            _ => {}
        }
    }
}
