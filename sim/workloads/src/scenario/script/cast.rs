//! Which members the roles and names in a script stand for.

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::{Observation, Role};
use sim_world::{Activity, NodeId};

use crate::names;

const ROLES: [&str; 6] = ["leader", "follower", "followers", "any", "all", "others"];

/// The members of a run, with their current roles and the names that steps have given them.
#[derive(Debug, Default)]
pub struct Cast {
    members: Vec<NodeId>,
    running: BTreeSet<NodeId>,
    /// The term of each member that considers itself the leader.
    leading: BTreeMap<NodeId, u64>,
    /// The latest term that had a leader, and that leader, even if it has gone since.
    elected: Option<(u64, NodeId)>,
    names: BTreeMap<String, NodeId>,
}

impl Cast {
    pub fn new(members: Vec<NodeId>) -> Cast {
        Cast { members, ..Cast::default() }
    }

    pub fn size(&self) -> u32 {
        self.members.len() as u32
    }

    pub fn last_elected(&self) -> Option<(u64, NodeId)> {
        self.elected
    }

    pub fn is_role(word: &str) -> bool {
        ROLES.contains(&word)
    }

    /// Follows starts, exits and changes of role.
    pub fn update(&mut self, node: NodeId, activity: Activity<'_>) {
        match activity {
            _ if !self.members.contains(&node) => {}
            Activity::Observed(Observation::Recovered { .. }) => self.running.extend([node]),
            Activity::Observed(Observation::RoleChanged { term, role, .. }) => {
                self.leading.remove(&node);
                self.leading.extend((*role == Role::Leader).then_some((node, *term)));
                self.elected = self.elected.max((*role == Role::Leader).then_some((*term, node)));
            }
            Activity::Exited => {
                self.running.remove(&node);
                self.leading.remove(&node);
            }
            _ => {}
        }
    }

    pub fn bind(&mut self, name: &str, node: NodeId) -> Result<(), String> {
        if Cast::is_role(name) || self.members.iter().any(|member| member.to_string() == name) {
            return Err(format!("{name:?} already has a meaning; choose another name for `as`"));
        }
        self.names.insert(name.to_owned(), node);
        Ok(())
    }

    /// Whether `word` stands for all members that match it, rather than for one of them.
    pub fn is_plural(word: &str) -> bool {
        matches!(word, "followers" | "all" | "others")
    }

    /// The members that match `word` now. `subject` is the member that the step is about.
    pub fn matching(&self, word: &str, subject: Option<NodeId>) -> Result<Vec<NodeId>, String> {
        let leader = self.leading.iter().max_by_key(|(_, term)| **term).map(|(node, _)| *node);
        let follows = |node: &NodeId| {
            leader.is_some() && self.running.contains(node) && !self.leading.contains_key(node)
        };
        let mut members = self.members.iter().copied();
        Ok(match word {
            "leader" => leader.into_iter().collect(),
            "follower" | "followers" => members.filter(follows).collect(),
            "any" | "all" => members.collect(),
            "others" if subject.is_none() => return Err("\"others\" needs a member in `on`".to_owned()),
            "others" => members.filter(|node| Some(*node) != subject).collect(),
            name => {
                let node =
                    self.names.get(name).copied().or_else(|| members.find(|node| node.to_string() == name));
                vec![node.ok_or_else(|| self.unknown(name))?]
            }
        })
    }

    fn unknown(&self, word: &str) -> String {
        let members: Vec<String> = self.members.iter().map(NodeId::to_string).collect();
        let named = members.iter().chain(self.names.keys()).map(String::as_str);
        names::unknown("member", word, named.chain(ROLES))
    }
}
