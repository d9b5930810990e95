//! Decides which of two members campaigns when their pre-votes cross.
//!
//! Each grants the other's pre-vote, so both would campaign and split the vote. openraft's random timeouts differ by a
//! fifth of the election timeout at most. Between distant members a message takes as long, so the two would collide
//! again and again. Therefore the member with the higher ID gives up its round.
//!
//! It does so only once per term, because a rival that cannot reach a quorum keeps asking.
//!
//! Tested by the scenario `crossing-pre-votes`.

use std::sync::Mutex;

use crate::runtime::{Instant, lock};

/// The newest term for which this member has granted a pre-vote to one with a lower ID, and when it first did so.
#[derive(Default)]
pub(crate) struct TieBreak(Mutex<Option<(u64, Instant)>>);

impl TieBreak {
    /// Notes a pre-vote that was granted to a member with a lower ID.
    pub fn granted(&self, term: u64, now: Instant) {
        let mut first = lock(&self.0);
        if first.is_none_or(|(newest, _)| newest < term) {
            *first = Some((term, now));
        }
    }

    /// Whether this member gives up the round for `term` that it began at `began`.
    pub fn yields(&self, term: u64, began: Instant) -> bool {
        lock(&self.0).is_some_and(|(granted, at)| granted == term && at >= began)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_member_yields_one_round_per_term() {
        let (tie_break, at) = (TieBreak::default(), |ms| Instant::default() + Duration::from_millis(ms));
        assert!(!tie_break.yields(5, at(0)));
        tie_break.granted(5, at(200));
        assert!(tie_break.yields(5, at(0)) && !tie_break.yields(6, at(0)));
        // The rival has not won, and asks again during the next round.
        tie_break.granted(5, at(700));
        assert!(!tie_break.yields(5, at(500)));
        tie_break.granted(6, at(1200));
        assert!(tie_break.yields(6, at(1000)));
    }
}
