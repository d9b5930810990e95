//! Names and numbers of the machines of members and clients.

use std::collections::BTreeMap;

use sim_world::{Fact, FactLog};

/// The names of members (`n1`) and clients (`c1`) by node number.
pub struct Names(BTreeMap<u32, String>);

impl Names {
    pub fn new(facts: &FactLog) -> Self {
        let named = facts.facts.iter().filter_map(|(_, fact)| match fact {
            Fact::Machine { node, name } if is_numbered(name) => Some((node.0, name.clone())),
            _ => None,
        });
        Names(named.collect())
    }

    /// The number of the machine `name`.
    pub fn node(&self, name: &str) -> Option<u32> {
        self.0.iter().find(|(_, known)| *known == name).map(|(node, _)| *node)
    }

    pub fn is_member(&self, node: u32) -> bool {
        self.0.get(&node).is_some_and(|name| name.starts_with('n'))
    }

    fn with_letter(&self, letter: char) -> impl Iterator<Item = (u32, &str)> {
        let named = self.0.iter().filter(move |(_, name)| name.starts_with(letter));
        named.map(|(node, name)| (*node, name.as_str()))
    }

    pub fn members(&self) -> impl Iterator<Item = (u32, &str)> {
        self.with_letter('n')
    }

    pub fn clients(&self) -> impl Iterator<Item = (u32, &str)> {
        self.with_letter('c')
    }
}

fn is_numbered(name: &str) -> bool {
    name.strip_prefix(['n', 'c']).is_some_and(|number| number.parse::<u32>().is_ok())
}
