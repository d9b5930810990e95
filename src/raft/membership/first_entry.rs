//! Log entries that a member writes before Raft runs: the first one of a new cluster, and those with which a member
//! goes on alone.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;

use super::founding::is_blank;
use crate::runtime::Runtime;
use crate::runtime::channel::oneshot;
use crate::store::codec::{envelope, membership};
use crate::store::wal::Wal;
use crate::types::{
    Command, Envelope, LogEntry, LogPosition, Member, MemberChange, Payload, RequestId, Vote,
};

/// How a member starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// As one of these members of a new cluster, unless the log has entries already.
    Bootstrap(Vec<Member>),
    /// As a member that was added to a cluster with these members. The leader sends the log.
    Join(Vec<Member>),
    /// As the only member, after the loss of the others. All entries of its log count as committed, and
    /// these commands follow them.
    Alone(Vec<Command>),
}

/// When a member that starts first tries to become the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) enum Campaign {
    /// The cluster may be new. See [`super::founding`].
    AfterFounding,
    #[cfg(mutants)]
    AtOnce,
    /// At once, but only if a quorum grants a pre-vote, because the cluster may have a leader.
    WithPreVote,
    AfterTimeout,
}

/// Prepares the log for `start`.
pub(in crate::raft) async fn prepare<R: Runtime>(
    wal: &Wal<R>,
    member_id: u64,
    start: &Start,
) -> io::Result<Campaign> {
    match start {
        Start::Join(_) => Ok(Campaign::AfterTimeout),
        Start::Bootstrap(_) if wal.last().is_some() && is_blank(wal) => Ok(Campaign::AfterFounding),
        // A takeover from etcd leaves a first state of no leader, in a term without an election. A member that was
        // rebuilt from a peer can look the same, although its term has a leader.
        Start::Bootstrap(_) if wal.last().is_some() => {
            let knows_no_leader = wal.last().zip(wal.vote()).is_some_and(|(last, vote)| {
                last.leader == 0 && last.index > 0 && last.term == vote.term && !vote.committed
            });
            mutant!(RebuiltMemberCampaigns => if knows_no_leader { return Ok(Campaign::AtOnce) });
            Ok(if knows_no_leader { Campaign::WithPreVote } else { Campaign::AfterTimeout })
        }
        Start::Bootstrap(members) => {
            // Every member writes the same bytes, so it does not matter which of them leads first.
            let voters = members.iter().map(|member| member.id).collect();
            let change = MemberChange::Bootstrap(members.clone());
            append(wal, LogPosition::default(), [membership_change(voters, change)]).await?;
            Ok(Campaign::AfterFounding)
        }
        Start::Alone(commands) => {
            let last = wal.last().unwrap_or_default();
            let term = wal.vote().map_or(0, |vote| vote.term).max(last.term) + 1;
            wal.save_vote(Vote { term, voted_for: Some(member_id), committed: false }).await?;
            let position = LogPosition { term, leader: 0, index: last.index + 1 };
            let alone = membership_change(BTreeSet::from([member_id]), MemberChange::KeepOnly(member_id));
            let commands = commands.iter().map(|command| Payload::Command(encode(command.clone())));
            append(wal, position, [alone].into_iter().chain(commands)).await?;
            Ok(Campaign::AfterTimeout)
        }
    }
}

/// Prepares the empty log of one of the `founders` of a restored cluster, whose state is in its checkpoint. The cluster
/// applies the `command` of one founder first, unless a quorum of them has none.
///
/// Their commands differ, so each writes as if it had led a term of its own, and all have voted in the last of those
/// terms. To Raft these are uncommitted entries of earlier leaders: the first real one commits its own and replaces the
/// others. Can be repeated until Raft has run.
pub(crate) async fn begin_restored<R: Runtime>(
    wal: &Wal<R>,
    (member_id, founders): (u64, &[Member]),
    command: Option<Command>,
) -> io::Result<()> {
    if wal.last() != Some(LogPosition::default()) {
        return Ok(());
    }
    let own_term = founders.iter().filter(|founder| founder.id <= member_id).count() as u64;
    wal.save_vote(Vote { term: founders.len() as u64, voted_for: Some(member_id), committed: false }).await?;
    let Some(command) = command else { return Ok(()) };
    append(wal, LogPosition { term: own_term, leader: 0, index: 1 }, [Payload::Command(encode(command))])
        .await
}

/// Whether the log begins with a restored state, and has more than [`begin_restored`] writes.
pub(in crate::raft) fn has_left_restore<R: Runtime>(wal: &Wal<R>) -> bool {
    wal.purged() == Some(LogPosition::default()) && wal.last().is_some_and(|last| last.index > 1)
}

fn encode(command: Command) -> Bytes {
    envelope::encode(&Envelope { request_id: RequestId::default(), caller: None, client: None, command })
}

fn membership_change(voters: BTreeSet<u64>, change: MemberChange) -> Payload {
    let (configs, command) = (vec![voters], encode(Command::Members(change)));
    Payload::Membership(membership::encode(&membership::Membership {
        configs,
        command,
        ..membership::Membership::default()
    }))
}

/// Appends `payloads` from the position `first` on.
async fn append<R: Runtime>(
    wal: &Wal<R>,
    first: LogPosition,
    payloads: impl IntoIterator<Item = Payload>,
) -> io::Result<()> {
    let entry = |(index, payload)| LogEntry { position: LogPosition { index, ..first }, payload };
    let (sender, written) = oneshot::channel();
    wal.append((first.index..).zip(payloads).map(entry).collect(), move |result| {
        // The receiver is gone if the start was cancelled.
        let _ = sender.send(result);
    });
    written.await.map_err(|_| io::Error::other("the log's writer has stopped"))?
}
