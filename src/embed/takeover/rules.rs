//! The next step of a member in a takeover. No time or I/O.

use std::collections::BTreeSet;

use crate::codec::takeover::{Decision, LogEnd, Stage, Status};
use crate::config::takeover::{ABORT_FLAG, FLAG, TakeoverMode};

/// The status of another member of the same cluster.
#[derive(Clone, Debug)]
pub struct Peer {
    pub status: Status,
    /// Whether it was asked after this member has entered its stage.
    pub is_fresh: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Wait,
    /// Bar etcd and propose this member's log. `is_first` unless a member with a better claim may be about to.
    Propose {
        is_first: bool,
    },
    /// Bar etcd and enter this stage, durably.
    Endorse(Stage),
    /// The attempt is over: lift the bar.
    Withdraw,
    /// This member's log is chosen.
    Import,
    Join(Decision),
    Refuse(String),
}

/// The stage of a member that is bound by nothing.
pub fn free_stage(mode: TakeoverMode) -> Stage {
    if mode == TakeoverMode::Abort { Stage::Aborting } else { Stage::NonVoting }
}

/// Of two members that can propose, the one with the greater claim does.
fn claim(status: &Status) -> (LogEnd, u64) {
    (status.log, status.member_id)
}

/// Whether `own` and `others` are a majority of each membership that etcd may be using.
fn is_quorum<'a>(own: &Status, others: impl Iterator<Item = &'a Status>) -> bool {
    let ids: BTreeSet<u64> = others.map(|other| other.member_id).chain([own.member_id]).collect();
    let is_majority = |voters: &BTreeSet<u64>| 2 * (voters & &ids).len() > voters.len();
    mutant!(PendingVotersIgnored => return own.voters.first().is_some_and(is_majority));
    own.voters.iter().all(is_majority)
}

/// Raft's election rule.
fn may_endorse(own: &Status, proposer: &Status) -> bool {
    proposer.log >= own.log || mutant!(OlderLogEndorsed)
}

/// Errors: why `own` must not go on with data that was or was not `restored`.
fn check_origin(own: &Status, restored: Option<u64>, mode: TakeoverMode) -> Result<(), String> {
    match (own.restored, restored) {
        (Some(own), Some(other)) if own != other && !mutant!(OtherRestoreJoined) => {
            Err("were restored from a different snapshot; restore all members from the same one".to_owned())
        }
        (Some(_), None) if mode == TakeoverMode::Unasked => Err(format!(
            "have been in use, so they may have different data; add --{FLAG} to continue with theirs"
        )),
        _ => Ok(()),
    }
}

pub fn next(own: &Status, peers: &[Peer], mode: TakeoverMode) -> Step {
    let decided = peers.iter().find_map(|peer| match &peer.status.stage {
        Stage::Done(decision) => Some(decision),
        _ => None,
    });
    if let Some(decision) = decided {
        return join(own, decision, mode);
    }
    let fitting =
        peers.iter().map(|peer| &peer.status).filter(|it| check_origin(own, it.restored, mode).is_ok());
    let proposers = fitting.clone().filter(|other| matches!(other.stage, Stage::Proposing { .. }));
    match own.stage {
        Stage::NonVoting => {
            let is_needed = |proposer: &Status| proposer.voters.iter().any(|it| it.contains(&own.member_id));
            match proposers.filter(|it| is_needed(it) && may_endorse(own, it)).max_by_key(|it| claim(it)) {
                Some(&Status { member_id: proposer, stage: Stage::Proposing { attempt }, .. }) => {
                    Step::Endorse(Stage::Endorsing { proposer, attempt })
                }
                _ => propose(own, fitting.filter(|other| other.stage == Stage::NonVoting).collect()),
            }
        }
        Stage::Proposing { attempt } => {
            let endorsing = Stage::Endorsing { proposer: own.member_id, attempt };
            if is_quorum(own, fitting.filter(|other| other.stage == endorsing)) {
                Step::Import
            } else if proposers.map(claim).max() > Some(claim(own)) {
                Step::Withdraw
            } else {
                Step::Wait
            }
        }
        Stage::Endorsing { proposer, attempt } => {
            let answers = || peers.iter().filter(|peer| peer.is_fresh && peer.status.member_id == proposer);
            mutant!(SilentProposerReleases if !peers.iter().any(|peer| peer.status.member_id == proposer) =>
                return Step::Withdraw);
            let is_over = answers().any(|peer| peer.status.stage != Stage::Proposing { attempt });
            if is_over { Step::Withdraw } else { Step::Wait }
        }
        Stage::Aborting | Stage::Done(_) => Step::Wait,
    }
}

/// Only a voter of the new cluster can bring its state into it.
fn propose(own: &Status, free: Vec<&Status>) -> Step {
    let is_voter = |status: &Status| status.voters.last().is_some_and(|it| it.contains(&status.member_id));
    if !is_voter(own) || !is_quorum(own, free.iter().copied().filter(|other| may_endorse(other, own))) {
        return Step::Wait;
    }
    Step::Propose { is_first: !free.iter().any(|other| is_voter(other) && claim(other) > claim(own)) }
}

fn join(own: &Status, decision: &Decision, mode: TakeoverMode) -> Step {
    if mode == TakeoverMode::Abort {
        return Step::Refuse(format!(
            "the takeover is complete, and etcd cannot serve again; start this member with --{FLAG} instead of \
             --{ABORT_FLAG}"
        ));
    }
    match check_origin(own, decision.restored, mode) {
        Ok(()) => Step::Join(decision.clone()),
        Err(fault) => Step::Refuse(format!("the other members {fault}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASKED: TakeoverMode = TakeoverMode::Asked;

    fn status(member_id: u64, (term, index): (u64, u64), voters: &[&[u64]], stage: Stage) -> Status {
        let (log, voters) =
            (LogEnd { term, index }, voters.iter().map(|it| it.iter().copied().collect()).collect());
        Status { cluster_id: 7, member_id, stage, log, restored: None, voters, peer_urls: BTreeSet::new() }
    }

    fn peers<const N: usize>(all: [&Status; N]) -> [Peer; N] {
        all.map(|status| Peer { status: status.clone(), is_fresh: true })
    }

    #[test]
    fn the_higher_term_beats_the_longer_log() {
        let long = status(1, (2, 90), &[&[1, 2, 3]], Stage::NonVoting);
        let mut new = status(2, (3, 50), &[&[1, 2, 3]], Stage::NonVoting);
        assert_eq!(next(&new, &[], ASKED), Step::Wait);
        assert_eq!(next(&long, &peers([&new]), ASKED), Step::Wait);
        assert_eq!(next(&new, &peers([&long]), ASKED), Step::Propose { is_first: true });
        new.stage = Stage::Proposing { attempt: 9 };
        let endorsing = Stage::Endorsing { proposer: 2, attempt: 9 };
        assert_eq!(next(&long, &peers([&new]), ASKED), Step::Endorse(endorsing.clone()));
        assert_eq!(next(&new, &peers([&long]), ASKED), Step::Wait);
        assert_eq!(next(&new, &peers([&Status { stage: endorsing, ..long }]), ASKED), Step::Import);
    }

    #[test]
    fn each_membership_needs_its_majority() {
        let endorser = |id| status(id, (2, 1), &[&[1, 2, 3]], Stage::Endorsing { proposer: 1, attempt: 9 });
        for voters in [[&[1, 2, 3][..], &[1, 2, 3, 4]], [&[1, 2, 3, 4], &[1, 2, 3]]] {
            let own = status(1, (2, 9), &voters, Stage::Proposing { attempt: 9 });
            // 5 is a learner, and 2 answers at two URLs.
            assert_eq!(next(&own, &peers([&endorser(2), &endorser(2), &endorser(5)]), ASKED), Step::Wait);
            assert_eq!(next(&own, &peers([&endorser(2), &endorser(3)]), ASKED), Step::Import);
        }
    }

    #[test]
    fn only_a_later_answer_of_the_proposer_ends_an_endorsement() {
        let own = status(1, (2, 1), &[&[1, 2, 3]], Stage::Endorsing { proposer: 2, attempt: 9 });
        let other = |id, stage| status(id, (2, 5), &[&[1, 2, 3]], stage);
        let old = Peer { status: other(2, Stage::NonVoting), is_fresh: false };
        assert_eq!(next(&own, &[old], ASKED), Step::Wait);
        assert_eq!(next(&own, &peers([&other(3, Stage::Proposing { attempt: 4 })]), ASKED), Step::Wait);
        assert_eq!(next(&own, &peers([&other(2, Stage::Proposing { attempt: 9 })]), ASKED), Step::Wait);
        assert_eq!(next(&own, &peers([&other(2, Stage::Proposing { attempt: 10 })]), ASKED), Step::Withdraw);
    }
}
