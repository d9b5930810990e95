//! A member's own alarm NOSPACE, and the writes that it refuses before they are logged.

use futures_util::future::BoxFuture;

use super::Space;
use crate::node::api::RequestContext;
use crate::node::handles::{Proposer, Reader};
use crate::raft::Consensus;
use crate::runtime::{Runtime, timeout};
use crate::types::{Alarm, AlarmCause, AlarmChange, AlarmKind, Command, Error};

/// A member's [`Space`] with the means to act on it.
#[derive(Clone, Copy)]
pub(in crate::node) struct SpaceGuard<'a, R: Runtime> {
    pub(super) space: &'a Space,
    pub(super) consensus: &'a Consensus<R>,
    pub(super) state: Reader<'a, R>,
    pub(super) log: Proposer<'a, R>,
}

impl<'a, R: Runtime> SpaceGuard<'a, R> {
    /// Decides on a write that needs `bytes` and for which [`Space::has_space`] is false. Raises the alarm before it
    /// refuses the write, unless the store has space and only this write is too large.
    ///
    /// The future has a box, so that other writes do not pay for its size. Errors: NoSpace, Corrupt; Timeout and
    /// DeadlineExceeded, if no quorum confirms the state that would refuse the write.
    pub fn admit(self, bytes: usize, context: RequestContext) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (space, mut view) = (self.space, self.state.view());
            let had_alarm = view.is_out_of_space();
            if had_alarm || !(space.fits(view.size_bytes(), bytes) || mutant!(StaleSizeRefusesWrite)) {
                // The client may know that the alarm has ended, or that a compaction has freed space.
                view = self.state.barrier(context).await?;
                sometimes!(
                    "a member learns that writes are allowed again",
                    had_alarm && !view.is_out_of_space()
                );
                if view.alarms().has(AlarmKind::CORRUPT) {
                    return Err(Error::Corrupt);
                }
                if view.is_out_of_space() {
                    return Err(Error::NoSpace);
                }
            }
            let used = view.size_bytes();
            if space.fits(used, bytes) {
                return Ok(());
            }
            if !space.is_released(used) {
                // If the quorum is lost now, the alarm has to wait, but the write is refused nevertheless.
                let left = self.state.deadline(context) - R::now();
                let _ = timeout::<R, _>(left, self.raise_alarm(Shortage::Quota)).await;
            }
            Err(Error::NoSpace)
        })
    }

    /// Raises the alarm NOSPACE for this member. One alarm for the quota is enough to stop writes.
    pub(super) async fn raise_alarm(&self, shortage: Shortage) {
        let cause = shortage.cause();
        let _one_at_a_time = self.space.raising.lock().await;
        if shortage == Shortage::Quota && self.state.view().is_out_of_space() {
            return;
        }
        let alarm = Alarm { kind: AlarmKind::NO_SPACE, member: self.space.member_id, cause };
        let change = Command::Alarm(AlarmChange::Raise(alarm));
        match self.log.propose(change, RequestContext::default()).await {
            Ok(_) => self.state.warn_of_shortage(shortage.explanation()),
            Err(error) => tracing::warn!(%error, "cannot raise the NOSPACE alarm"),
        }
    }

    /// Ends the alarm NOSPACE that `member` has raised itself.
    pub(super) async fn clear_alarm(&self, member: u64) {
        let change = AlarmChange::Clear { kind: AlarmKind::NO_SPACE, member };
        match self.log.propose(Command::Alarm(change), RequestContext::default()).await {
            Ok(_) => {
                tracing::info!(
                    member = format!("{member:x}"),
                    "space is available again; NOSPACE alarm cleared"
                )
            }
            Err(error) => tracing::warn!(%error, "cannot clear the NOSPACE alarm; will retry"),
        }
    }
}

/// What a member has run out of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortage {
    Quota,
    Memory,
    Disk,
}

impl Shortage {
    /// The cause in the alarm. By the rules of the state, which all releases share, only alarms with the cause `Disk`
    /// leave writes to a quorum of other members. So low memory has that cause too.
    pub fn cause(self) -> AlarmCause {
        match self {
            Shortage::Quota => AlarmCause::Quota,
            Shortage::Memory | Shortage::Disk => AlarmCause::Disk,
        }
    }

    /// What has happened, and what to do.
    fn explanation(self) -> &'static str {
        match self {
            Shortage::Quota => {
                "the storage quota is exhausted, so writes are rejected; delete keys, compact, or raise --quota-backend-bytes"
            }
            Shortage::Memory => {
                "memory is running low; add memory to this machine, or delete keys and compact. Writes are rejected \
                 once too few members have free memory"
            }
            Shortage::Disk => {
                "the disk is nearly full; free some space. Writes are rejected once too few members have free \
                 space"
            }
        }
    }
}
