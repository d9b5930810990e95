//! Checks keys in ascending order against the roles of a user.
//!
//! Nothing is merged per user, so a change of a role costs the same however many users have it. One sweep looks at each
//! role once, and again only when it reaches another of that role's ranges.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::coverage::{Coverage, Position};
use crate::types::RangeEnd;

/// What a search without a visit to each role has found out about a key.
pub(super) enum Lookup<'a> {
    /// All keys from it up to this end are permitted.
    Permitted(RangeEnd<'a>),
    Denied,
    Unknown,
}

pub(super) struct Sweep<'a, Roles, LookUp> {
    look_up: LookUp,
    /// The roles that no key has needed so far.
    unseen: Roles,
    /// The role that has permitted the last key, and up to where.
    current: Option<(&'a Coverage, RangeEnd<'a>)>,
    /// The end that the last lookup has found.
    looked_up: Option<RangeEnd<'a>>,
    /// The other roles that permit later keys: the first such key, and the place in `waiting_roles`.
    waiting: BinaryHeap<Reverse<(&'a [u8], usize)>>,
    waiting_roles: Vec<&'a Coverage>,
}

impl<'a, Roles: Iterator<Item = &'a Coverage>, LookUp: FnMut(&[u8]) -> Lookup<'a>> Sweep<'a, Roles, LookUp> {
    pub fn new(unseen: Roles, look_up: LookUp) -> Self {
        Sweep {
            look_up,
            looked_up: None,
            unseen,
            current: None,
            waiting: BinaryHeap::new(),
            waiting_roles: Vec::new(),
        }
    }

    /// An end up to which the keys from `key` on are permitted. `None` if `key` is not, which ends the sweep.
    pub fn reach(&mut self, key: &[u8]) -> Option<RangeEnd<'a>> {
        let known = self.current.map(|(_, end)| end).max(self.looked_up);
        if known > Some(RangeEnd::Before(key)) {
            return known;
        }
        match (self.look_up)(key) {
            Lookup::Permitted(end) => return Some(*self.looked_up.insert(end)),
            Lookup::Denied => return None,
            Lookup::Unknown => {}
        }
        loop {
            let current = self.current.take().map(|(role, _)| role);
            let role = current.or_else(|| self.take_waiting(key)).or_else(|| self.unseen.next())?;
            match role.locate(key) {
                Position::Inside(end) => return Some(self.current.insert((role, end)).1),
                Position::Before(next) => {
                    self.waiting.push(Reverse((next, self.waiting_roles.len())));
                    self.waiting_roles.push(role);
                }
                Position::Behind => {}
            }
        }
    }

    fn take_waiting(&mut self, key: &[u8]) -> Option<&'a Coverage> {
        self.waiting.peek().filter(|Reverse((first, _))| *first <= key)?;
        self.waiting.pop().map(|Reverse((_, at))| self.waiting_roles[at])
    }

    /// Whether `key` and all later keys before `end` are permitted.
    pub fn covers(&mut self, key: &[u8], end: RangeEnd<'_>) -> bool {
        let mut reached = self.reach(key);
        while let Some(RangeEnd::Before(next)) = reached.filter(|reached| *reached < end) {
            reached = self.reach(next);
        }
        reached.is_some()
    }
}
