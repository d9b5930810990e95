//! Gives disk space back: the log that the checkpoint holds, spare segments, and the free pages of the checkpoint.

use std::time::Duration;

use super::Consensus;
use crate::runtime::channel::oneshot;
use crate::runtime::{Runtime, timeout};
use crate::types::Error;

/// Time between two looks at work that others do.
const POLL: Duration = Duration::from_millis(20);
/// Time for the purge. A slow follower that reads the log holds it up.
const PURGE_TIMEOUT: Duration = Duration::from_secs(1);

impl<R: Runtime> Consensus<R> {
    /// Requests go on meanwhile, and it is safe to cancel. Errors: NoSpace if the new checkpoint does not fit beside the
    /// old one; Stopped.
    pub(crate) async fn defragment(&self) -> Result<(), Error> {
        let member = &self.member;
        while member.replica.lock().is_removing {
            R::sleep(POLL).await;
        }
        // The log goes first, which makes space for the new checkpoint.
        self.save_checkpoint(false).await?;
        if !member.wal.is_full() {
            let purged = async {
                // openraft learns of the checkpoint a moment later.
                R::sleep(POLL).await;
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
        if self.save_checkpoint(true).await? { Ok(()) } else { Err(Error::NoSpace) }
    }

    /// Returns whether the disk had space for it.
    async fn save_checkpoint(&self, is_rewrite: bool) -> Result<bool, Error> {
        let (sender, mut saved) = oneshot::channel();
        self.member.replica.lock().checkpoint_requests.push((is_rewrite, sender));
        loop {
            // openraft ignores this while it builds another snapshot.
            self.member.raft.trigger().snapshot().await.map_err(|_| Error::Stopped)?;
            if let Some(saved) = timeout::<R, _>(POLL * 10, &mut saved).await {
                return saved.map_err(|_| Error::Stopped);
            }
        }
    }
}
