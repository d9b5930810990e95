//! Whether a user may access all keys of a lease.
//!
//! A check skips the keys within one permitted range, so it usually takes one step. If the keys are spread over many
//! ranges, the verdict is remembered, and later checks examine only the keys that were attached since. That changes
//! their cost, never their result.

use std::sync::{Mutex, MutexGuard, PoisonError};

use im::OrdSet;

use crate::types::{Access, ByKey, KeyValue, RangeEnd, UserId};

/// A check of fewer steps is not remembered.
const MIN_STEPS: usize = 32;
/// Verdicts that one lease keeps.
const MAX_VERDICTS: usize = 8;
/// A verdict is forgotten once more keys have been attached without a check.
const MAX_UNCHECKED: usize = 1024;

/// Everything besides the keys that a verdict depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Question {
    pub user: UserId,
    pub auth_revision: u64,
    pub access: Access,
}

#[derive(Clone, Debug)]
enum Verdict {
    /// All keys but these, which are unchecked.
    Permitted(OrdSet<ByKey>),
    /// This key of the lease is not permitted.
    Denied(Box<[u8]>),
}

/// The verdicts on one set of keys, oldest first. Views share them until that set changes.
#[derive(Debug, Default)]
pub(super) struct Verdicts(Mutex<Vec<(Question, Verdict)>>);

impl Clone for Verdicts {
    fn clone(&self) -> Self {
        Verdicts(Mutex::new(self.lock().clone()))
    }
}

impl Verdicts {
    fn lock(&self) -> MutexGuard<'_, Vec<(Question, Verdict)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn attached(&mut self, record: &KeyValue) {
        self.lock().retain_mut(|(_, verdict)| match verdict {
            Verdict::Permitted(unchecked) => {
                unchecked.insert(ByKey(record.clone()));
                unchecked.len() <= knob!(MAX_UNCHECKED, 2)
            }
            Verdict::Denied(_) => true,
        });
    }

    pub fn detached(&mut self, key: &[u8]) {
        self.lock().retain_mut(|(_, verdict)| match verdict {
            Verdict::Permitted(unchecked) => {
                unchecked.remove(key);
                true
            }
            Verdict::Denied(denied) => **denied != *key,
        });
    }

    /// Whether `reach` permits all of `records`.
    pub fn decide<'a>(
        &self,
        question: Question,
        records: &OrdSet<ByKey>,
        mut reach: impl FnMut(&[u8]) -> Option<RangeEnd<'a>>,
    ) -> bool {
        let known = self.lock().iter().find(|(asked, _)| *asked == question).map(|(_, it)| it.clone());
        let unchecked = match &known {
            Some(Verdict::Denied(_)) => return false,
            Some(Verdict::Permitted(unchecked)) => unchecked,
            None => records,
        };
        let (mut next, mut steps) = (unchecked.get_min(), 0);
        while let Some(end) = next.and_then(|record| reach(record.0.key())) {
            steps += 1;
            next = match end {
                RangeEnd::Before(end) => unchecked.get_next(end),
                RangeEnd::Open => None,
            };
        }
        if known.is_some() || steps >= knob!(MIN_STEPS, 1) {
            let denied = next.map(|record| Verdict::Denied(record.0.key().into()));
            self.remember(question, denied.unwrap_or_else(|| Verdict::Permitted(OrdSet::new())));
        }
        next.is_none()
    }

    fn remember(&self, question: Question, verdict: Verdict) {
        let mut verdicts = self.lock();
        verdicts.retain(|(asked, _)| *asked != question);
        if verdicts.len() == MAX_VERDICTS {
            verdicts.remove(0);
        }
        verdicts.push((question, verdict));
    }
}

#[cfg(test)]
mod tests {
    use super::super::keys::Keys;
    use super::*;
    use crate::types::Revision;

    const QUESTION: Question = Question { user: 2, auth_revision: 5, access: Access::Write };

    fn attach(keys: &mut Keys, key: &str) {
        keys.insert(KeyValue::tombstone(key.as_bytes(), Revision { main: 2, sub: 0 }, Revision::default()));
    }

    fn many() -> Keys {
        let mut keys = Keys::default();
        (0..1000).for_each(|n| attach(&mut keys, &format!("k{n:03}")));
        keys
    }

    /// The verdict and its steps if each key that does not end with `!` has a permission of its own.
    fn check(keys: &Keys, question: Question) -> (bool, usize) {
        let mut steps = 0;
        let is_permitted = keys.are_permitted(question, |key| {
            steps += 1;
            (!key.ends_with(b"!")).then(|| RangeEnd::Before([key, &[0]].concat().leak()))
        });
        (is_permitted, steps)
    }

    #[test]
    fn keys_within_one_range_take_one_step() {
        let mut asked = Vec::new();
        let mut keys = many();
        attach(&mut keys, "l");
        let is_permitted = keys.are_permitted(QUESTION, |key| {
            asked.push(key.to_vec());
            key.starts_with(b"k").then_some(RangeEnd::Before(b"l"))
        });
        assert_eq!((is_permitted, asked), (false, vec![b"k000".to_vec(), b"l".to_vec()]));
    }

    #[test]
    fn only_keys_that_were_attached_since_are_checked_again() {
        let mut keys = many();
        assert_eq!([check(&keys, QUESTION), check(&keys, QUESTION)], [(true, 1000), (true, 0)]);
        assert_eq!(check(&keys, Question { auth_revision: 6, ..QUESTION }), (true, 1000));
        let older = keys.clone();
        ["a", "b!", "z!"].into_iter().for_each(|key| attach(&mut keys, key));
        assert_eq!([check(&keys, QUESTION), check(&keys, QUESTION)], [(false, 2), (false, 0)]);
        assert_eq!(check(&older, QUESTION), (true, 0));
        keys.remove(b"b!");
        let denied = keys.clone();
        keys.remove(b"z!");
        assert_eq!([check(&keys, QUESTION), check(&denied, QUESTION)], [(true, 1001), (false, 1002)]);
        assert_eq!(keys.key_bytes(), 4001);
    }
}
