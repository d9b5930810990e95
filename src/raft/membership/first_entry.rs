//! Log entries that a member writes before Raft runs: the first one of a new cluster, and the one with which a member
//! goes on alone.

use std::collections::BTreeSet;
use std::io;

use bytes::Bytes;

use super::founding::is_blank;
use crate::codec::{envelope, membership};
use crate::runtime::Runtime;
use crate::runtime::channel::oneshot;
use crate::types::{
    Command, Envelope, LogEntry, LogPosition, Member, MemberChange, Payload, RequestId, Vote,
};
use crate::wal::Wal;

/// How a member starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// As one of these members of a new cluster, unless the log has entries already.
    Bootstrap(Vec<Member>),
    /// As a member that was added to a cluster with these members. The leader sends the log.
    Join(Vec<Member>),
    /// As the only member, after the loss of the others. All entries of its log count as committed.
    Alone,
}

/// When a member that starts first tries to become the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) enum Campaign {
    /// The cluster may be new. See [`super::founding`].
    AfterFounding,
    #[cfg(mutants)]
    AtOnce,
    /// At once, but only if a quorum grants a pre-vote, because the cluster may have a leader.
    AfterPreVote,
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
            Ok(if knows_no_leader { Campaign::AfterPreVote } else { Campaign::AfterTimeout })
        }
        Start::Bootstrap(members) => {
            // Every member writes the same bytes, so it does not matter which of them leads first.
            let voters = members.iter().map(|member| member.id).collect();
            let change = MemberChange::Bootstrap(members.clone());
            append(wal, LogPosition::default(), voters, change).await?;
            Ok(Campaign::AfterFounding)
        }
        Start::Alone => {
            let last = wal.last().unwrap_or_default();
            let term = wal.vote().map_or(0, |vote| vote.term).max(last.term) + 1;
            wal.save_vote(Vote { term, voted_for: Some(member_id), committed: false }).await?;
            let position = LogPosition { term, leader: 0, index: last.index + 1 };
            append(wal, position, BTreeSet::from([member_id]), MemberChange::KeepOnly(member_id)).await?;
            Ok(Campaign::AfterTimeout)
        }
    }
}

async fn append<R: Runtime>(
    wal: &Wal<R>,
    position: LogPosition,
    voters: BTreeSet<u64>,
    change: MemberChange,
) -> io::Result<()> {
    let (request_id, command) = (RequestId::default(), Command::Members(change));
    let command = envelope::encode(&Envelope { request_id, caller: None, client: None, command });
    let configs = vec![voters];
    let payload: Bytes =
        membership::encode(&membership::Membership { configs, command, ..membership::Membership::default() });
    let (sender, written) = oneshot::channel();
    wal.append(vec![LogEntry { position, payload: Payload::Membership(payload) }], move |result| {
        // The receiver is gone if the start was cancelled.
        let _ = sender.send(result);
    });
    written.await.map_err(|_| io::Error::other("the log's writer has stopped"))?
}
