//! What the other members say against this one, and when that ends it.
//!
//! A refusal may be the fault of the member that gives it: its volume may be left from an earlier cluster with the same
//! IDs, or it may have gone on alone. So no refusal ends a member that a quorum accepts.
//!
//! Two restores of one snapshot give the same IDs. So a member that has served without some founder accepts it only
//! while its own quorum is connected.

use std::collections::{BTreeMap, BTreeSet};

use crate::store::codec::peer::EndReason;

/// The reasons of two refusals. Released builds give the first in these words, and in no other way.
pub(super) const OLD_COPY: &str =
    "the data directory is an old copy: it lacks entries that the member acknowledged";
pub(super) const STRANGERS: &str =
    "each member knows the other by another data directory; one of them is left from an earlier cluster";

/// Why a member can never take part in its cluster again. The most definite reason comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Objection {
    /// It was removed.
    Removed,
    /// Its data directory lacks entries that it has acknowledged.
    OldCopy,
    /// It is known by another data directory. That does not tell which side has the right one.
    OtherDirectory,
    /// It is about to begin a cluster, or is alone in one, but a running cluster has a member at its address.
    AddressTaken,
    /// The others are old copies. They are a quorum, and would overwrite the entries that only this member still has.
    NewerThanQuorum,
}

impl Objection {
    /// The objection in a refusal. `None` if the refusal may pass.
    pub(crate) fn of(end: Option<EndReason>, reason: &str) -> Option<Objection> {
        match end {
            Some(EndReason::Removed) => Some(Objection::Removed),
            Some(EndReason::LostData) if reason == OLD_COPY => Some(Objection::OldCopy),
            Some(EndReason::LostData) => Some(Objection::OtherDirectory),
            None => (reason == STRANGERS).then_some(Objection::OtherDirectory),
        }
    }
}

/// How the other members have answered the handshakes of one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Standing {
    /// The voters, as the member knows them.
    pub voters: BTreeSet<u64>,
    /// Those that accept the member, and the member itself.
    pub accepting: BTreeSet<u64>,
    pub objections: BTreeMap<u64, Objection>,
    /// Whether the member has no data. Others without data accept it whatever it has lost.
    pub is_blank: bool,
}

impl Standing {
    pub fn has_quorum(&self) -> bool {
        2 * (&self.voters & &self.accepting).len() > self.voters.len()
    }

    /// The objection that ends the member, if any.
    pub fn verdict(&self) -> Option<Objection> {
        let (old_copies, against): (BTreeMap<u64, Objection>, BTreeMap<u64, Objection>) =
            self.objections.iter().partition(|(_, objection)| **objection == Objection::NewerThanQuorum);
        let voters_in =
            |members: &BTreeMap<u64, _>| members.keys().filter(|id| self.voters.contains(id)).count();
        if 2 * voters_in(&old_copies) > self.voters.len() {
            return Some(Objection::NewerThanQuorum);
        }
        let strongest = against.values().copied().min()?;
        if self.is_blank || mutant!(OneRefusalEnds) {
            return Some(strongest);
        }
        // A member that is alone is its own quorum, even if it was wiped or put back from before the cluster grew.
        let claims = against.values().filter(|objection| **objection == Objection::AddressTaken).count();
        if self.voters.len() == 1 && claims > 1 {
            return Some(Objection::AddressTaken);
        }
        let objecting = voters_in(&against);
        let is_outvoted = objecting > 0 && 2 * objecting >= self.voters.len();
        let is_proven = matches!(strongest, Objection::Removed | Objection::OldCopy);
        ((is_proven || is_outvoted) && !self.has_quorum()).then_some(strongest)
    }
}

#[cfg(test)]
mod tests {
    use super::Objection::*;
    use super::*;

    /// The verdict on member 1 of `voters`.
    fn verdict(voters: u64, accepting: &[u64], objections: &[(u64, Objection)]) -> Option<Objection> {
        Standing {
            voters: (1..=voters).collect(),
            accepting: accepting.iter().copied().chain([1]).collect(),
            objections: objections.iter().copied().collect(),
            is_blank: false,
        }
        .verdict()
    }

    #[test]
    fn no_refusal_ends_a_member_that_a_quorum_accepts() {
        for objection in [Removed, OldCopy, OtherDirectory] {
            assert_eq!(verdict(3, &[2], &[(3, objection)]), None);
            assert_eq!(verdict(5, &[2, 3], &[(4, objection), (5, objection)]), None);
        }
    }

    #[test]
    fn another_directory_ends_a_member_only_if_no_quorum_is_left() {
        assert_eq!(verdict(3, &[], &[(3, OtherDirectory)]), None);
        assert_eq!(verdict(3, &[], &[(3, OtherDirectory), (9, OtherDirectory)]), None, "9 is a learner");
        assert_eq!(verdict(3, &[], &[(2, OtherDirectory), (3, OtherDirectory)]), Some(OtherDirectory));
        assert_eq!(verdict(5, &[2], &[(4, OtherDirectory), (5, OtherDirectory)]), None);
    }

    #[test]
    fn one_proof_ends_a_member_without_a_quorum() {
        assert_eq!(verdict(3, &[], &[(3, OldCopy)]), Some(OldCopy));
        assert_eq!(verdict(5, &[2], &[(3, OtherDirectory), (4, Removed)]), Some(Removed));
    }

    #[test]
    fn only_a_quorum_of_old_copies_ends_a_newer_member() {
        assert_eq!(verdict(3, &[], &[(3, NewerThanQuorum)]), None);
        assert_eq!(verdict(3, &[], &[(2, NewerThanQuorum), (3, NewerThanQuorum)]), Some(NewerThanQuorum));
    }

    #[test]
    fn two_unknown_members_end_one_that_is_alone() {
        assert_eq!(verdict(1, &[], &[(2, AddressTaken)]), None);
        assert_eq!(verdict(1, &[], &[(2, AddressTaken), (3, AddressTaken)]), Some(AddressTaken));
    }

    #[test]
    fn members_without_data_cannot_vouch_for_each_other() {
        let (voters, accepting) = ([1, 2, 3].into(), [1, 2].into());
        let standing =
            Standing { voters, accepting, objections: [(3, OtherDirectory)].into(), is_blank: true };
        assert_eq!(standing.verdict(), Some(OtherDirectory));
    }
}
