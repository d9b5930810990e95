//! The next step of a member in a takeover. No time or I/O.
//!
//! The manual calls the bar a *fence*, and an endorsement a *vote*.
//!
//! | Stage | Entered when | Durable before it is published |
//! |---|---|---|
//! | `hosting` | the member starts, or the switch has taken too long; it runs etcd | nothing |
//! | `non_voting` | all members are ready and it has killed its etcd, or an attempt ends | nothing |
//! | `aborting` | the member starts, or an attempt ends, with `--abort-takeover` | nothing |
//! | `proposing`, provisional | it forms a quorum with `non_voting` members whose logs are no newer | the fence |
//! | `endorsing`, provisional | a proposer's log is at least as up to date | the fence and the attempt's id |
//! | `proposing` | a quorum votes for its attempt, and it has imported its log | the imported state |
//! | `endorsing` | the proposer has finished its import | the binding vote |
//! | `done` | a quorum is bound to its attempt, or it adopts a decision | the decision |
//!
//! - A single voter, and a fresh restore among others of its kind, have no etcd to run, and begin with `non_voting`.
//! - A proposer withdraws if it has no quorum within 3 seconds, before or after its import, or if another proposer has a
//!   more up-to-date log. The higher member id breaks ties.
//! - A member takes back a provisional vote when it aborts, or when the proposer has been silent for 3 seconds.
//! - A bound member is released only when the proposer responds to a poll sent after the vote, and no longer shows the
//!   attempt. A response from etcd counts, because etcd starts only without the fence.
//! - A member without a fence has no vote that can still succeed, so it may return to etcd. Its log is read again at the
//!   next start. After a decision, the fence stays for good.
//! - A proposer with a stale membership needs the vote of a member that has stored the change, and does not get it.
//!   Learners count towards no majority and never propose.
//!
//! A decision may be left from an earlier cluster with the same ids, so a member weighs the evidence:
//!
//! - It joins if it voted for the attempt, if the samples agree, or if it is a fresh restore of the same snapshot and has
//!   never joined that cluster.
//! - It ignores the decision if the samples differ, if it has committed entries beyond the chosen log, or if it is named
//!   as the proposer. It exits if a majority has adopted such a decision.
//! - Without evidence, because the logs do not overlap or release 0.1.2 decided, it joins only after a majority has.

use std::collections::BTreeSet;

use crate::config::takeover::{ABORT_FLAG, FLAG, TakeoverMode};
use crate::store::codec::takeover::{Decision, LogEnd, Stage, Status};

/// The status of another member of the same cluster.
#[derive(Clone, Debug)]
pub struct Peer {
    pub status: Status,
    /// Whether it was asked after this member has entered its stage.
    pub is_fresh: bool,
}

/// What a member knows of the others.
#[derive(Clone, Debug, Default)]
pub struct Heard {
    pub peers: Vec<Peer>,
    /// The members that have answered as etcd since this one has entered its stage.
    pub on_etcd: BTreeSet<u64>,
    /// The attempts whose cluster lists this member as started, although it has a fresh restore.
    pub joined_before: BTreeSet<u64>,
    /// The members that this one's etcd lists, while it runs.
    pub listed: BTreeSet<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Wait,
    /// Start etcd.
    Host,
    /// Kill etcd, and read its log.
    Switch,
    /// Bar etcd and propose this member's log. `is_first` unless a member with a better claim may be about to.
    Propose {
        is_first: bool,
    },
    /// Bar etcd and enter this stage, durably.
    Endorse {
        stage: Stage,
        is_provisional: bool,
    },
    /// Leave the attempt, and lift the bar.
    Withdraw,
    /// A quorum is willing to take this member's log.
    Import,
    /// A quorum is bound to the imported log, so it is chosen.
    Decide,
    Join(Decision),
    Refuse(String),
}

/// The stage of a member that is bound by nothing.
pub fn free_stage(mode: TakeoverMode) -> Stage {
    if mode == TakeoverMode::Abort { Stage::Aborting } else { Stage::NonVoting }
}

pub fn has_other_voters(own: &Status) -> bool {
    own.voters.iter().any(|voters| !voters.iter().eq([&own.member_id]))
}

/// Of two members that can propose, the one with the greater claim does.
fn claim(status: &Status) -> (LogEnd, u64) {
    (status.log, status.member_id)
}

fn is_majority(ids: &BTreeSet<u64>, voters: &BTreeSet<u64>) -> bool {
    2 * (voters & ids).len() > voters.len()
}

/// Whether `own` and `others` are a majority of each membership that etcd may be using.
fn is_quorum<'a>(own: &Status, others: impl Iterator<Item = &'a Status>) -> bool {
    let ids: BTreeSet<u64> = others.map(|other| other.member_id).chain([own.member_id]).collect();
    own.voters.iter().all(|voters| is_majority(&ids, voters))
}

/// Raft's election rule.
fn may_endorse(own: &Status, proposer: &Status) -> bool {
    proposer.log >= own.log || mutant!(OlderLogEndorsed)
}

/// Errors: why `own` must not go on with data that was or was not `restored`.
fn check_origin(own: &Status, restored: Option<u64>, mode: TakeoverMode) -> Result<(), String> {
    match (own.restored, restored) {
        (Some(own), Some(other)) if own != other => {
            Err("were restored from a different snapshot; restore all members from the same one".to_owned())
        }
        (Some(_), None) if mode == TakeoverMode::Unasked => Err(format!(
            "have been in use, so they may have different data; add --{FLAG} to continue with theirs"
        )),
        _ => Ok(()),
    }
}

/// Whether the logs of both members show that they belong to different histories.
pub fn is_stranger(own: &Status, other: &Status) -> bool {
    own.sample.agrees_with(&other.sample) == Some(false)
}

pub fn next(own: &Status, heard: &Heard, mode: TakeoverMode) -> Step {
    let mut decisions = heard.peers.iter().filter_map(|peer| peer.status.stage.decision());
    if let Some(step) = decisions.find_map(|decision| join(own, decision, heard, mode)) {
        return if matches!(own.stage, Stage::Hosting { .. }) { Step::Switch } else { step };
    }
    let peers = heard.peers.iter().filter(|peer| !is_stranger(own, &peer.status));
    let fitting =
        peers.clone().map(|peer| &peer.status).filter(|it| check_origin(own, it.restored, mode).is_ok());
    let proposers = fitting.clone().filter(|other| matches!(other.stage, Stage::Proposing { .. }));
    match own.stage {
        Stage::Hosting { is_ready: true } if are_others_ready(own, heard) => Step::Switch,
        Stage::NonVoting if own.restored.is_some() && has_etcd_majority(own, heard) => match mode {
            TakeoverMode::Asked => Step::Host,
            _ => Step::Refuse(format!(
                "the other members run etcd; add --{FLAG} to move the cluster to Etched"
            )),
        },
        Stage::NonVoting => {
            let is_needed = |proposer: &Status| proposer.voters.iter().any(|it| it.contains(&own.member_id));
            match proposers.filter(|it| is_needed(it) && may_endorse(own, it)).max_by_key(|it| claim(it)) {
                Some(&Status { member_id, stage: Stage::Proposing { attempt }, is_provisional, .. }) => {
                    Step::Endorse { stage: Stage::Endorsing { proposer: member_id, attempt }, is_provisional }
                }
                _ => propose(own, fitting.filter(|other| other.stage == Stage::NonVoting).collect()),
            }
        }
        Stage::Proposing { attempt } => {
            let endorsing = Stage::Endorsing { proposer: own.member_id, attempt };
            let counts =
                |other: &&Status| other.stage == endorsing && (own.is_provisional || !other.is_provisional);
            if is_quorum(own, fitting.filter(counts)) {
                if own.is_provisional { Step::Import } else { Step::Decide }
            } else if proposers.map(claim).max() > Some(claim(own)) {
                Step::Withdraw
            } else {
                Step::Wait
            }
        }
        Stage::Endorsing { .. } if own.is_provisional && mode == TakeoverMode::Abort => Step::Withdraw,
        Stage::Endorsing { proposer, attempt } => {
            let answers = peers.filter(|peer| peer.status.member_id == proposer);
            let mut answers = answers.filter(|peer| peer.is_fresh).map(|peer| &peer.status);
            // etcd starts only once the proposer has lifted its bar, which it never does after a decision.
            if heard.on_etcd.contains(&proposer)
                || answers.clone().any(|it| it.stage != Stage::Proposing { attempt })
            {
                Step::Withdraw
            } else if own.is_provisional && answers.any(|it| !it.is_provisional) {
                Step::Endorse { stage: own.stage.clone(), is_provisional: false }
            } else {
                Step::Wait
            }
        }
        Stage::Hosting { .. } | Stage::Aborting | Stage::Done(_) => Step::Wait,
    }
}

fn are_others_ready(own: &Status, heard: &Heard) -> bool {
    let is_ready = |other: &Status| match other.stage {
        Stage::Hosting { is_ready: false } | Stage::Aborting => false,
        // It is left from an earlier takeover, and has no vote in etcd either.
        Stage::Done(_) => true,
        _ => !is_stranger(own, other),
    };
    let has_agreed =
        |id: &u64| heard.peers.iter().any(|it| it.status.member_id == *id && is_ready(&it.status));
    heard.listed.iter().filter(|id| **id != own.member_id).all(has_agreed)
}

fn has_etcd_majority(own: &Status, heard: &Heard) -> bool {
    let hosts = heard.peers.iter().filter(|peer| matches!(peer.status.stage, Stage::Hosting { .. }));
    let ids = hosts.map(|peer| peer.status.member_id).chain(heard.on_etcd.iter().copied()).collect();
    own.voters.last().is_some_and(|voters| is_majority(&ids, voters))
}

/// Only a voter of the new cluster can bring its state into it.
fn propose(own: &Status, free: Vec<&Status>) -> Step {
    let is_voter = |status: &Status| status.voters.last().is_some_and(|it| it.contains(&status.member_id));
    if !is_voter(own) || !is_quorum(own, free.iter().copied().filter(|other| may_endorse(other, own))) {
        return Step::Wait;
    }
    Step::Propose { is_first: !free.iter().any(|other| is_voter(other) && claim(other) > claim(own)) }
}

/// Whether `decision` is certainly about the history of `own`. Errors: why it is not.
fn is_own(own: &Status, decision: &Decision, heard: &Heard, mode: TakeoverMode) -> Result<bool, String> {
    let Decision { proposer, attempt, .. } = *decision;
    if own.stage == (Stage::Endorsing { proposer, attempt }) {
        return Ok(true);
    }
    check_origin(own, decision.restored, mode)?;
    mutant!(EarlierDecisionAdopted => return Ok(true));
    let agrees = own.sample.agrees_with(&decision.sample);
    let lacks_commits = own.commit > decision.log.index && !mutant!(OlderLogEndorsed);
    // A proposer has its decision before anybody else.
    if agrees == Some(false) || lacks_commits || proposer == own.member_id {
        return Err(format!(
            "have taken over different data, as happens when etcd is restored or created again; to continue with \
             this member's data, stop them and give them etcd directories of its cluster; to continue with theirs, \
             remove member {:x} from their cluster and add it again with an empty directory",
            own.member_id
        ));
    }
    let is_same_restore = own.restored.is_some() && own.restored == decision.restored;
    Ok(agrees == Some(true) || is_same_restore && !heard.joined_before.contains(&attempt))
}

/// `None` if `decision` does not concern this member. It may be left from an earlier cluster with the same ids, and in
/// doubt this member must not be the one that gives that cluster a quorum.
fn join(own: &Status, decision: &Decision, heard: &Heard, mode: TakeoverMode) -> Option<Step> {
    let statuses = heard.peers.iter().map(|peer| &peer.status);
    let adopters = statuses.filter(|it| it.stage.decision().is_some_and(|it| it.attempt == decision.attempt));
    let ids = adopters.clone().map(|it| it.member_id).collect();
    let has_quorum = adopters.filter_map(|it| it.voters.last()).any(|voters| is_majority(&ids, voters));
    match (is_own(own, decision, heard, mode), mode) {
        (Ok(false) | Err(_), _) if !has_quorum => None,
        (Err(_), TakeoverMode::Abort) => None,
        (Err(fault), _) => Some(Step::Refuse(format!("the other members {fault}"))),
        (Ok(_), TakeoverMode::Abort) => Some(Step::Refuse(format!(
            "the takeover is complete, and etcd cannot serve again; start this member with --{FLAG} instead of \
             --{ABORT_FLAG}"
        ))),
        (Ok(_), _) => Some(Step::Join(decision.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::codec::takeover::Sample;

    const ASKED: TakeoverMode = TakeoverMode::Asked;
    const ABORT: TakeoverMode = TakeoverMode::Abort;
    const THREE: &[&[u64]] = &[&[1, 2, 3]];
    const PROPOSING: Stage = Stage::Proposing { attempt: 9 };
    const ENDORSING: Stage = Stage::Endorsing { proposer: 2, attempt: 9 };

    fn status(member_id: u64, (term, index): (u64, u64), voters: &[&[u64]], stage: Stage) -> Status {
        Status {
            cluster_id: 7,
            member_id,
            stage,
            is_provisional: false,
            log: LogEnd { term, index },
            commit: 0,
            sample: Sample::default(),
            restored: None,
            voters: voters.iter().map(|it| it.iter().copied().collect()).collect(),
            peer_urls: BTreeSet::new(),
        }
    }

    fn provisional(status: &Status) -> Status {
        Status { is_provisional: true, ..status.clone() }
    }

    fn peers<const N: usize>(all: [&Status; N]) -> Heard {
        let peers = all.map(|status| Peer { status: status.clone(), is_fresh: true }).into();
        Heard { peers, ..Heard::default() }
    }

    /// The decision of member 2 for a log whose entry 8 has the checksum 1, and the members 2 and 3 that have it.
    fn decided(restored: Option<u64>) -> (Step, [Status; 2]) {
        let (log, sample) = (LogEnd { term: 2, index: 50 }, Sample([(4, 1), (8, 1)].into()));
        let decision =
            Decision { proposer: 2, attempt: 9, log, sample, term: 3, restored, members: Vec::new() };
        (
            Step::Join(decision.clone()),
            [2, 3].map(|id| status(id, (2, 50), THREE, Stage::Done(decision.clone()))),
        )
    }

    fn free<const N: usize>(member_id: u64, sample: [(u64, u32); N]) -> Status {
        Status { sample: Sample(sample.into()), ..status(member_id, (2, 9), THREE, Stage::NonVoting) }
    }

    #[test]
    fn the_higher_term_beats_the_longer_log() {
        let long = status(1, (2, 90), THREE, Stage::NonVoting);
        let mut new = status(2, (3, 50), THREE, Stage::NonVoting);
        assert_eq!(next(&new, &peers([]), ASKED), Step::Wait);
        assert_eq!(next(&long, &peers([&new]), ASKED), Step::Wait);
        assert_eq!(next(&new, &peers([&long]), ASKED), Step::Propose { is_first: true });
        (new.stage, new.is_provisional) = (PROPOSING, true);
        assert_eq!(
            next(&long, &peers([&new]), ASKED),
            Step::Endorse { stage: ENDORSING, is_provisional: true }
        );
        assert_eq!(next(&new, &peers([&long]), ASKED), Step::Wait);
        assert_eq!(
            next(&new, &peers([&provisional(&Status { stage: ENDORSING, ..long })]), ASKED),
            Step::Import
        );
    }

    #[test]
    fn etcd_runs_until_every_member_is_ready() {
        let hosting = |id, is_ready| status(id, (2, 9), THREE, Stage::Hosting { is_ready });
        let step = |is_ready, third: Option<Stage>| {
            let mut heard = Heard { listed: [1, 2, 3].into(), ..peers([&hosting(2, true)]) };
            heard
                .peers
                .extend(third.map(|stage| Peer { status: status(3, (2, 9), THREE, stage), is_fresh: true }));
            next(&hosting(1, is_ready), &heard, ASKED)
        };
        for third in [None, Some(Stage::Hosting { is_ready: false }), Some(Stage::Aborting)] {
            assert_eq!(step(true, third), Step::Wait);
        }
        for third in [Stage::Hosting { is_ready: true }, Stage::NonVoting, PROPOSING] {
            assert_eq!(
                [step(false, Some(third.clone())), step(true, Some(third))],
                [Step::Wait, Step::Switch]
            );
        }
        let (_, [second, third]) = decided(None);
        assert_eq!(next(&hosting(1, false), &peers([&second, &third]), ASKED), Step::Switch);
    }

    #[test]
    fn each_membership_needs_its_majority() {
        let endorser = |id| status(id, (2, 1), THREE, ENDORSING);
        for voters in [[&[1, 2, 3][..], &[1, 2, 3, 4]], [&[1, 2, 3, 4], &[1, 2, 3]]] {
            let own = status(2, (2, 9), &voters, PROPOSING);
            // 5 is a learner, and 1 answers at two URLs.
            assert_eq!(next(&own, &peers([&endorser(1), &endorser(1), &endorser(5)]), ASKED), Step::Wait);
            assert_eq!(next(&own, &peers([&endorser(1), &endorser(3)]), ASKED), Step::Decide);
        }
    }

    #[test]
    fn only_a_later_answer_of_the_proposer_ends_an_endorsement() {
        let own = status(1, (2, 1), THREE, ENDORSING);
        let other = |id, stage| status(id, (2, 5), THREE, stage);
        let mut old = peers([&other(2, Stage::NonVoting)]);
        old.peers[0].is_fresh = false;
        assert_eq!(next(&own, &old, ASKED), Step::Wait);
        assert_eq!(next(&own, &peers([&other(3, Stage::Proposing { attempt: 4 })]), ASKED), Step::Wait);
        assert_eq!(next(&own, &peers([&other(2, PROPOSING)]), ASKED), Step::Wait);
        assert_eq!(next(&own, &peers([&other(2, Stage::Proposing { attempt: 10 })]), ASKED), Step::Withdraw);
        let on_etcd = |id| Heard { on_etcd: [id].into(), ..Heard::default() };
        assert_eq!([3, 2].map(|id| next(&own, &on_etcd(id), ABORT)), [Step::Wait, Step::Withdraw]);
    }

    #[test]
    fn an_endorsement_binds_only_after_the_import() {
        let (bound, imported) = (status(1, (2, 1), THREE, ENDORSING), status(2, (2, 5), THREE, PROPOSING));
        let (willing, importing) = (provisional(&bound), provisional(&imported));
        let bind = Step::Endorse { stage: ENDORSING, is_provisional: false };
        assert_eq!(next(&willing, &peers([&importing]), ASKED), Step::Wait);
        assert_eq!(next(&willing, &peers([&imported]), ASKED), bind);
        assert_eq!(next(&willing, &peers([&imported]), ABORT), Step::Withdraw);
        assert_eq!(next(&bound, &peers([&imported]), ABORT), Step::Wait);
        assert_eq!(next(&imported, &peers([&willing]), ASKED), Step::Wait);
        assert_eq!(next(&imported, &peers([&bound]), ASKED), Step::Decide);
    }

    /// Such a proposer decides without asking again.
    #[test]
    fn an_endorsement_of_release_83d205d_binds_at_once() {
        let page = r#"{"cluster_id":7,"member_id":2,"stage":{"proposing":{"attempt":9}},"log":{"term":2,"index":9},
            "restored":null,"voters":[[1,2,3]],"peer_urls":[]}"#;
        let proposer: Status = serde_json::from_str(page).expect("a status");
        let bind = Step::Endorse { stage: ENDORSING, is_provisional: false };
        assert_eq!(next(&free(1, [(8, 1)]), &peers([&proposer]), ASKED), bind);
    }

    #[test]
    fn a_decision_of_another_history_is_never_adopted() {
        let (join, [one, other]) = decided(None);
        assert_eq!(next(&free(1, [(8, 1)]), &peers([&one]), ASKED), join);
        let ahead = Status { commit: 51, ..free(1, [(8, 1)]) };
        for own in [free(1, [(4, 1), (8, 2)]), ahead] {
            assert_eq!(next(&own, &peers([&one]), ASKED), Step::Wait);
            assert!(matches!(next(&own, &peers([&one, &other]), ASKED), Step::Refuse(_)));
            let aborting = Status { stage: Stage::Aborting, ..own };
            assert_eq!(next(&aborting, &peers([&one, &other]), ABORT), Step::Wait);
        }
        assert_eq!(next(&free(2, [(8, 1)]), &peers([&other]), ASKED), Step::Wait);
        let step = next(&free(3, [(8, 2)]), &peers([&one, &free(1, [(8, 2)])]), ASKED);
        assert_eq!(step, Step::Propose { is_first: true });
    }

    #[test]
    fn in_doubt_a_member_completes_no_quorum() {
        let ((join, [one, other]), own) = (decided(None), free(1, [(6, 1)]));
        assert_eq!(next(&own, &peers([&one, &one]), ASKED), Step::Wait);
        assert_eq!(next(&own, &peers([&one, &other]), ASKED), join);
        assert_eq!(next(&Status { stage: ENDORSING, ..own }, &peers([&one]), ASKED), join);
        let ((join, [one, _]), own) = (decided(Some(5)), Status { restored: Some(5), ..free(1, []) });
        assert_eq!(next(&own, &peers([&one]), ASKED), join);
        assert_eq!(next(&own, &Heard { joined_before: [9].into(), ..peers([&one]) }, ASKED), Step::Wait);
    }

    #[test]
    fn members_of_different_histories_form_no_quorum() {
        let (own, stranger) = (free(1, [(8, 1)]), free(2, [(8, 2)]));
        assert_eq!(next(&stranger, &peers([&own]), ASKED), Step::Wait);
        assert_eq!(next(&own, &peers([&Status { stage: PROPOSING, ..stranger.clone() }]), ASKED), Step::Wait);
        // The proposer's other directory may have the decision.
        assert_eq!(next(&Status { stage: ENDORSING, ..own }, &peers([&stranger]), ASKED), Step::Wait);
    }
}
