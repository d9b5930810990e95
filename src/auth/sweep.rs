//! Checks keys in ascending order against the roles of a user.
//!
//! Nothing is merged per user, so a change of a role costs the same however many users have it. One sweep looks at each
//! role once, and again only when it reaches another of that role's ranges.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::coverage::{Coverage, Position};
use crate::types::RangeEnd;

pub(super) struct Sweep<'a, Roles, Guess> {
    /// Finds an end up to which the keys from a key on are permitted, if that is easy.
    guess: Guess,
    /// The roles that no key has needed so far.
    unseen: Roles,
    /// The role that has permitted the last key, and up to where.
    current: Option<(&'a Coverage, RangeEnd<'a>)>,
    /// The end that the last guess has found.
    guessed: Option<RangeEnd<'a>>,
    /// The other roles that permit later keys: the first such key, and the place in `waiting_roles`.
    waiting: BinaryHeap<Reverse<(&'a [u8], usize)>>,
    waiting_roles: Vec<&'a Coverage>,
}

impl<'a, Roles: Iterator<Item = &'a Coverage>, Guess: Fn(&[u8]) -> Option<RangeEnd<'a>>>
    Sweep<'a, Roles, Guess>
{
    pub fn new(unseen: Roles, guess: Guess) -> Self {
        Sweep {
            guess,
            guessed: None,
            unseen,
            current: None,
            waiting: BinaryHeap::new(),
            waiting_roles: Vec::new(),
        }
    }

    /// An end up to which the keys from `key` on are permitted. `None` if `key` is not, which ends the sweep.
    pub fn reach(&mut self, key: &[u8]) -> Option<RangeEnd<'a>> {
        if let Some((_, end)) = self.current.filter(|(_, end)| *end > RangeEnd::Before(key)) {
            return Some(end);
        }
        self.guessed = self.guessed.filter(|end| *end > RangeEnd::Before(key)).or_else(|| (self.guess)(key));
        if self.guessed.is_some() {
            return self.guessed;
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
            mutant!(TouchingRangesNotMerged => return false);
            reached = self.reach(next);
        }
        reached.is_some()
    }
}
