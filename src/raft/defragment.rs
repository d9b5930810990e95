//! Gives disk space back: the log that the checkpoint holds, spare segments, and the garbage in tables.

use std::time::Duration;

use super::Consensus;
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Runtime, select, timeout};
use crate::types::Error;

/// Time between two looks at work that others do.
const POLL: Duration = Duration::from_millis(20);
/// Time for the purge. A slow follower that reads the log holds it up.
const PURGE_TIMEOUT: Duration = Duration::from_secs(1);

impl<R: Runtime> Consensus<R> {
    /// Requests go on meanwhile, and it is safe to cancel. Errors: NoSpace if a new table does not fit beside the
    /// old one; Stopped.
    pub(crate) async fn defragment(&self) -> Result<(), Error> {
        let member = &self.member;
        while member.replica.lock().is_removing {
            R::sleep(POLL).await;
        }
        // The log goes first, which makes space for new tables.
        let mut is_saved = self.save_checkpoint().await?;
        if !member.wal.is_full() {
            let purged = async {
                member.report_checkpoint().await?;
                let saved = member.replica.durable.borrow().map_or(0, |at| at.index + 1);
                let upto =
                    member.purge_log(saved.saturating_sub(member.wal.first_in_newest_segment())).await?;
                while member.wal.purged().map_or(0, |at| at.index) < upto {
                    R::sleep(POLL).await;
                }
                Some(())
            };
            timeout::<R, _>(PURGE_TIMEOUT, purged).await;
            member.wal.remove_spares().await.map_err(|_| Error::Stopped)?;
        }
        if !is_saved {
            is_saved = self.save_checkpoint().await?;
        }
        let (sender, rewritten) = oneshot::channel();
        member.replica.lock().rewrite_requests.push(sender);
        member.replica.activity.rewrite_due.notify_one();
        if self.unless_stopped(rewritten).await? && is_saved { Ok(()) } else { Err(Error::NoSpace) }
    }

    /// Returns whether the disk had space for it.
    async fn save_checkpoint(&self) -> Result<bool, Error> {
        let (replica, (sender, saved)) = (&self.member.replica, oneshot::channel());
        replica.lock().checkpoint_requests.push(sender);
        replica.checkpoint_due.notify_one();
        replica.checkpoint_requested.notify_waiters();
        self.unless_stopped(saved).await
    }

    async fn unless_stopped(&self, outcome: oneshot::Receiver<bool>) -> Result<bool, Error> {
        match select(outcome, self.stopped()).await {
            Either::First(Ok(has_space)) => Ok(has_space),
            Either::First(Err(_)) | Either::Second(()) => Err(Error::Stopped),
        }
    }
}
