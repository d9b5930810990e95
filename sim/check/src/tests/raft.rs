//! Violations of each invariant of consensus and storage.

use etched::runtime::{LogFingerprint, Observation, Role};
use etched::types::{LogPosition, Member, Vote};

use crate::Checked;
use crate::disk_log::tests::{Segment, entry, vote};
use crate::raft::Raft;

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition { term, leader: term, index }
}

fn print(term: u64, index: u64, hash: u64) -> LogFingerprint {
    LogFingerprint { position: at(term, index), hash }
}

/// An event for the checker.
#[derive(Clone)]
enum Step {
    See(u32, Observation),
    Sync(u32, Vec<(u8, Vec<u8>)>),
    SyncCheckpoint(u32),
    Wipe(u32),
}

fn recovered(node: u32) -> Step {
    let recovered = Observation::Recovered {
        member: node.into(),
        incarnation: 1,
        applied: None,
        digest: 0,
        last_log: None,
        vote: None,
    };
    Step::See(node, recovered)
}

fn voted(term: u64, candidate: u64, committed: bool) -> Observation {
    Observation::VoteSaved(Vote { term, voted_for: Some(candidate), committed })
}

fn applied(term: u64, index: u64, hash: u64, digest: u128) -> Observation {
    let position = at(term, index);
    Observation::Applied { position, hash, request_id: None, revision: 1, digest: Some(digest) }
}

/// Three nodes, node 1 leads term 1, entries 0 and 1 are replicated, committed and applied.
fn clean() -> Vec<Step> {
    let mut steps: Vec<Step> = (1..=3).map(recovered).collect();
    steps.push(Step::Sync(1, vec![vote(1, 1, false)]));
    steps.push(Step::See(1, voted(1, 1, false)));
    steps.push(Step::Sync(2, vec![vote(1, 1, false)]));
    steps.push(Step::See(2, voted(1, 1, false)));
    steps.push(Step::See(2, Observation::VoteGranted { term: 1, candidate: 1 }));
    steps.push(Step::See(1, Observation::RoleChanged { term: 1, role: Role::Leader, leader: Some(1) }));
    for node in [1, 2] {
        steps.push(Step::See(node, Observation::Appended(vec![print(1, 0, 10), print(1, 1, 11)])));
        steps.push(Step::Sync(node, vec![entry(1, 0, b"a"), entry(1, 1, b"b")]));
        steps.push(Step::See(node, Observation::Synced(Some(at(1, 1)))));
    }
    steps.push(Step::See(2, Observation::AppendAcknowledged(at(1, 1))));
    for node in [1, 2] {
        steps.push(Step::See(node, Observation::Committed(at(1, 1))));
        steps.push(Step::See(node, applied(1, 0, 10, 100)));
        steps.push(Step::See(node, applied(1, 1, 11, 101)));
    }
    steps.push(Step::SyncCheckpoint(1));
    steps.push(Step::See(1, Observation::Checkpointed { position: at(1, 1), digest: 101 }));
    steps.push(Step::See(1, Observation::Purged(at(1, 0))));
    steps
}

fn run(steps: &[Step]) -> Checked {
    let mut raft = Raft::new(&[1, 2, 3]);
    let mut segments: Vec<Segment> = (0..4).map(|_| Segment::new(1)).collect();
    for step in steps {
        match step {
            Step::See(node, observation) => raft.observe(*node, observation)?,
            Step::SyncCheckpoint(node) => raft.synced(*node, "checkpoint/manifest.tmp", &[]),
            Step::Wipe(node) => raft.disk_replaced(*node, &[]),
            Step::Sync(node, records) => {
                let segment = &mut segments[*node as usize];
                segment.batch(records);
                raft.synced(*node, &segment.path(), &segment.file());
            }
        }
    }
    Ok(())
}

/// The invariant that the clean history violates with `more` events.
fn after_clean(more: impl IntoIterator<Item = Step>) -> &'static str {
    let mut steps = clean();
    steps.extend(more);
    run(&steps).expect_err("a violation").checker
}

fn see(node: u32, observation: Observation) -> [Step; 1] {
    [Step::See(node, observation)]
}

#[test]
fn a_clean_history_passes() {
    assert_eq!(run(&clean()), Ok(()));
}

#[test]
fn elections() {
    let leads = |term| Observation::RoleChanged { term, role: Role::Leader, leader: None };
    assert_eq!(after_clean(see(2, leads(1))), "raft:election-safety");
    let stepped_down = Observation::RoleChanged { term: 1, role: Role::Learner, leader: Some(1) };
    assert_eq!(after_clean(see(1, stepped_down)), "raft:election-safety");
    assert_eq!(
        after_clean(see(3, leads(2))),
        "raft:leader-completeness",
        "it has none of the committed entries"
    );
    assert_eq!(
        after_clean(see(2, Observation::VoteGranted { term: 1, candidate: 3 })),
        "raft:durable-before-reply"
    );
    let second = [
        Step::Sync(2, vec![vote(1, 3, false)]),
        see(2, Observation::VoteGranted { term: 1, candidate: 3 })[0].clone(),
    ];
    assert_eq!(after_clean(second), "raft:one-vote-per-term");
    assert_eq!(after_clean(see(2, voted(2, 2, false))), "raft:durable-before-reply");
    assert_eq!(after_clean(see(2, voted(0, 2, false))), "raft:monotonic-state");
}

/// Figure 8 of the Raft paper: n3 has an entry of term 2 when n1 commits one of term 1 at the same index.
#[test]
fn a_commit_must_not_leave_a_rival_that_could_win() {
    let figure_8 = |entries: Vec<(u8, Vec<u8>)>| {
        let rival = Step::Sync(3, vec![entry(1, 0, b"a"), entry(1, 1, b"b"), entry(2, 2, b"x")]);
        let (on_quorum, commit) =
            ([1, 2].map(|node| Step::Sync(node, entries.clone())), see(1, Observation::Committed(at(1, 2))));
        checker_after_clean(&[&[membership(1, 3), rival], &on_quorum, &commit])
    };
    assert_eq!(figure_8(vec![entry(1, 2, b"c")]), Err("raft:leader-completeness"));
    assert_eq!(figure_8(vec![entry(1, 2, b"c"), entry(3, 3, b"d")]), Ok(()));
}

#[test]
fn an_entry_of_an_earlier_term_is_committed_only_with_one_of_the_leader() {
    let commit = |before_election: &[Step], after_election: &[Step]| {
        let own = [
            membership(2, 3),
            Step::See(2, Observation::Appended(vec![print(1, 2, 12), print(2, 3, 13)])),
            Step::Sync(2, vec![entry(1, 2, b"c"), entry(2, 3, b"d")]),
        ];
        let leads = see(2, Observation::RoleChanged { term: 2, role: Role::Leader, leader: Some(2) });
        let commit = see(2, Observation::Committed(at(1, 2)));
        checker_after_clean(&[
            &own,
            before_election,
            &saves_vote(2, 2, true),
            &leads,
            after_election,
            &commit,
        ])
    };
    let (old, new) = (Step::Sync(1, vec![entry(1, 2, b"c")]), Step::Sync(1, vec![entry(2, 3, b"d")]));
    let both = [old, new];
    assert_eq!(commit(&[], &both[..1]), Err("raft:leader-completeness"));
    assert_eq!(commit(&[], &both), Ok(()));
    assert_eq!(commit(&both[..1], &[]), Ok(()), "the previous leader may have committed it");
}

fn membership(node: u32, voters: u64) -> Step {
    Step::See(
        node,
        Observation::Membership((1..=voters).map(|id| Member { id, ..Member::default() }).collect()),
    )
}

fn saves_vote(node: u32, candidate: u64, committed: bool) -> [Step; 2] {
    [Step::Sync(node, vec![vote(2, candidate, committed)]), Step::See(node, voted(2, candidate, committed))]
}

fn checker_after_clean(steps: &[&[Step]]) -> Result<(), &'static str> {
    run(&[clean(), steps.concat()].concat()).map_err(|violation| violation.checker)
}

#[test]
fn a_leader_needs_the_votes_of_its_own_term() {
    let (campaign, victory) = (saves_vote(1, 1, false), saves_vote(1, 1, true));
    let grant =
        [&saves_vote(2, 1, false)[..], &see(2, Observation::VoteGranted { term: 2, candidate: 1 })].concat();
    assert_eq!(checker_after_clean(&[&[membership(1, 3)], &campaign, &grant, &victory]), Ok(()));
    assert_eq!(checker_after_clean(&[&[membership(1, 3)], &campaign, &victory]), Err("raft:election-safety"));
}

#[test]
fn a_commit_that_is_first_reported_in_a_replay_needs_a_quorum_of_the_last_voters() {
    let replay = |voters| {
        let (applied, last_log) = (Some(at(1, 1)), Some(at(1, 2)));
        let vote = Some(Vote { term: 1, voted_for: Some(1), committed: false });
        let restart =
            Observation::Recovered { member: 1, incarnation: 2, applied, digest: 101, last_log, vote };
        checker_after_clean(&[
            &[membership(1, voters), Step::Sync(1, vec![entry(1, 2, b"c")])],
            &see(1, restart),
            &see(1, Observation::Committed(at(1, 2))),
        ])
    };
    assert_eq!((replay(1), replay(3)), (Ok(()), Err("raft:committed-durable-on-quorum")));
}

#[test]
fn an_acknowledgement_may_arrive_after_its_sender_has_returned_without_its_disk() {
    let commit = |synced: &[u32]| {
        let syncs: Vec<Step> = synced.iter().map(|node| Step::Sync(*node, vec![entry(1, 2, b"c")])).collect();
        checker_after_clean(&[
            &syncs,
            &[Step::Wipe(2), Step::Wipe(2), recovered(2)],
            &see(1, Observation::Committed(at(1, 2))),
        ])
    };
    assert_eq!((commit(&[1, 2]), commit(&[1])), (Ok(()), Err("raft:committed-durable-on-quorum")));
}

#[test]
fn a_vote_needs_a_log_that_is_up_to_date() {
    let election = |entries| {
        let (log, grant) =
            (Step::Sync(3, entries), see(2, Observation::VoteGranted { term: 2, candidate: 3 }));
        checker_after_clean(&[&[log], &saves_vote(3, 3, false), &saves_vote(2, 3, false), &grant])
    };
    assert_eq!(election(vec![entry(1, 0, b"a"), entry(1, 1, b"b")]), Ok(()));
    let longer_but_older = (0..3).map(|index| entry(0, index, b"x")).collect();
    assert_eq!(election(longer_but_older), Err("raft:leader-completeness"));
}

#[test]
fn equal_logs_have_equal_memberships() {
    let with_voters_of_n2 = |voters| {
        let mut steps = vec![membership(1, 3), membership(2, voters)];
        for index in 2..6 {
            steps.extend([1, 2].map(|node| Step::Sync(node, vec![entry(1, index, b"c")])));
            for node in [1, 2] {
                let appended = Observation::Appended(vec![print(1, index, 12)]);
                let events = [appended, Observation::Committed(at(1, index)), applied(1, index, 12, 102)];
                steps.extend(events.map(|event| Step::See(node, event)));
            }
        }
        checker_after_clean(&[&steps])
    };
    assert_eq!(with_voters_of_n2(3), Ok(()));
    assert_eq!(with_voters_of_n2(2), Err("raft:membership-follows-log"));
}

#[test]
fn a_removed_voter_counts_only_for_what_it_had_before_its_removal() {
    let sync = |node| Step::Sync(node, vec![entry(1, 2, b"c")]);
    let commit_after = |steps: [Step; 2]| {
        let caught_up = Step::Sync(3, vec![entry(1, 0, b"a"), entry(1, 1, b"b")]);
        let appended = Step::See(1, Observation::Appended(vec![print(1, 2, 12)]));
        let before = [membership(1, 3), caught_up, appended, sync(1)];
        checker_after_clean(&[&before, &steps, &see(1, Observation::Committed(at(1, 2)))])
    };
    assert_eq!(commit_after([sync(3), membership(1, 2)]), Ok(()));
    assert_eq!(commit_after([membership(1, 2), sync(3)]), Err("raft:committed-durable-on-quorum"));
}

#[test]
fn logs() {
    assert_eq!(after_clean(see(3, Observation::Appended(vec![print(1, 0, 99)]))), "raft:log-matching");
    let prefix = vec![print(1, 0, 10), print(1, 1, 11), print(1, 2, 12)];
    let steps = [see(1, Observation::Appended(vec![print(1, 2, 12)])), see(3, Observation::Appended(prefix))];
    let mut clean = clean();
    clean.extend(steps.into_iter().flatten());
    assert_eq!(run(&clean), Ok(()));
    let lead = [Step::Sync(1, vec![vote(1, 1, true)]), see(1, voted(1, 1, true))[0].clone()];
    let truncated = Observation::Truncated(Some(at(1, 0)));
    assert_eq!(after_clean(lead.into_iter().chain(see(1, truncated.clone()))), "raft:leader-append-only");
    assert_eq!(after_clean(see(2, truncated)), "raft:committed-is-immutable");
    assert_eq!(after_clean(see(2, Observation::Purged(at(1, 0)))), "raft:purged-is-checkpointed");
}

#[test]
fn durability() {
    let appended = see(2, Observation::Appended(vec![print(1, 2, 12)]));
    let synced = see(2, Observation::Synced(Some(at(1, 2))));
    assert_eq!(after_clean(appended.clone().into_iter().chain(synced)), "raft:durable-before-reply");
    let acknowledged = see(2, Observation::AppendAcknowledged(at(1, 2)));
    assert_eq!(after_clean(appended.into_iter().chain(acknowledged)), "raft:durable-before-reply");
    assert_eq!(after_clean(see(1, Observation::Committed(at(1, 2)))), "raft:committed-durable-on-quorum");
    let one = [Step::Sync(1, vec![entry(1, 2, b"c")]), see(1, Observation::Committed(at(1, 2)))[0].clone()];
    assert_eq!(after_clean(one), "raft:committed-durable-on-quorum");
}

#[test]
fn commits_and_applies() {
    assert_eq!(after_clean(see(1, Observation::Committed(at(1, 0)))), "raft:monotonic-state");
    assert_eq!(after_clean(see(3, Observation::Committed(at(2, 1)))), "raft:committed-is-immutable");
    assert_eq!(after_clean(see(1, applied(1, 1, 11, 101))), "raft:monotonic-state");
    assert_eq!(after_clean(see(1, applied(1, 2, 12, 102))), "raft:state-machine-safety", "not committed");
    assert_eq!(after_clean(see(3, applied(1, 1, 11, 101))), "raft:state-machine-safety", "a gap");
    assert_eq!(after_clean(see(3, applied(1, 0, 99, 100))), "raft:state-machine-safety", "another command");
    assert_eq!(after_clean(see(3, applied(1, 0, 10, 999))), "raft:state-machine-safety", "another state");
}

#[test]
fn snapshots_and_starts() {
    let installed = Observation::SnapshotInstalled { position: at(1, 1), digest: 9 };
    assert_eq!(
        after_clean([Step::SyncCheckpoint(3)].into_iter().chain(see(3, installed.clone()))),
        "raft:snapshot-equivalence"
    );
    assert_eq!(after_clean(see(3, installed)), "raft:durable-before-reply", "nothing was synced");
    let start = |applied: Option<u64>, digest, last: Option<u64>, vote: u64| {
        let vote = Some(Vote { term: vote, voted_for: Some(1), committed: false });
        let (applied, last_log) = (applied.map(|index| at(1, index)), last.map(|index| at(1, index)));
        see(2, Observation::Recovered { member: 2, incarnation: 2, applied, digest, last_log, vote })
    };
    let mut steps = clean();
    steps.extend(start(Some(1), 101, Some(1), 1));
    assert_eq!(run(&steps), Ok(()));
    assert_eq!(
        after_clean(start(Some(1), 55, Some(1), 1)),
        "raft:recovery-keeps-acknowledged",
        "another state"
    );
    assert_eq!(
        after_clean(start(Some(0), 100, Some(0), 1)),
        "raft:recovery-keeps-acknowledged",
        "a shorter log"
    );
    assert_eq!(
        after_clean(start(Some(1), 101, Some(1), 0)),
        "raft:recovery-keeps-acknowledged",
        "an older vote"
    );
    assert_eq!(
        after_clean(start(Some(2), 102, Some(2), 1)),
        "raft:recovery-keeps-acknowledged",
        "beyond the commit"
    );
}

#[test]
fn reads() {
    let read = |index| {
        let served = Observation::ReadIndex { read: 7, index };
        see(3, Observation::ReadBegan { read: 7 }).into_iter().chain(see(3, served))
    };
    assert_eq!(after_clean(read(Some(0))), "raft:linearizable-read");
    assert_eq!(after_clean(read(None)), "raft:linearizable-read");
    assert_eq!(after_clean(see(3, Observation::WaitEnded { index: 1000 })), "raft:linearizable-read");
    let mut steps = clean();
    steps.extend(read(Some(1)));
    assert_eq!(run(&steps), Ok(()));
}
