//! Gives disk space back: the log that the checkpoint holds, spare segments, and the garbage in tables.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{Consensus, RaftMember};
use crate::runtime::{Either, Runtime, select, timeout};
use crate::store::Urgency;
use crate::types::Error;

/// Time between two looks at work that others do.
const POLL: Duration = Duration::from_millis(20);
/// Time for the purge. A slow follower that reads the log holds it up.
const PURGE_TIMEOUT: Duration = Duration::from_secs(1);

impl<R: Runtime> RaftMember<R> {
    /// Deletes the segments that the checkpoint holds, whatever slow followers might need. Errors: the log has stopped.
    async fn trim_log(&self) -> io::Result<()> {
        let purged = async {
            self.report_checkpoint().await?;
            let saved = self.store.durable.borrow().map_or(0, |at| at.index + 1);
            let upto = self.purge_log(saved.saturating_sub(self.wal.first_in_newest_segment())).await?;
            while self.wal.purged().map_or(0, |at| at.index) < upto {
                R::sleep(POLL).await;
            }
            Some(())
        };
        timeout::<R, _>(PURGE_TIMEOUT, purged).await;
        if self.wal.is_full() { Ok(()) } else { self.wal.remove_spares().await }
    }

    /// Frees what it can without waiting for the usual schedule.
    pub(super) async fn make_space(&self) {
        let unsaved = self.store.durable.borrow().map_or(0, |at| at.index + 1);
        if self.wal.segments_from(unsaved) > 1 || self.store.has_unsaved_removals() {
            self.store.want_save(Urgency::Soon);
        }
        // A log that fills up meanwhile waits for the next purge. After an error the member ends anyway.
        timeout::<R, _>(2 * PURGE_TIMEOUT, self.trim_log()).await;
        // What the log has borrowed returns to the reserve, before another program takes it.
        self.store.values.sweep_soon();
    }
}

impl<R: Runtime> Consensus<R> {
    /// The disk space that the checkpoint has set aside.
    pub(crate) fn reserved_bytes(&self) -> u64 {
        self.member.store.activity.reserved_bytes.load(Ordering::Relaxed)
    }

    /// Call this regularly while the disk runs short. Old log segments and compacted tables then go at once.
    pub(crate) fn note_short_disk(&self) {
        self.member.disk_is_short.notify_one();
        self.member.store.values.sweep_soon();
    }

    /// Waits until the compactions up to `revision` have removed their records from memory.
    pub(crate) async fn wait_removed(&self, revision: i64) {
        self.member.store.wait_removed(revision).await;
    }

    /// The same for all compactions that this member has applied so far.
    pub(crate) async fn wait_removed_so_far(&self) {
        let revision = self.member.store.lock().state.compact_revision();
        self.wait_removed(revision).await;
    }

    /// Requests go on meanwhile, and it is safe to cancel. Errors: NoSpace if a new table does not fit beside the
    /// old one; Stopped.
    pub(crate) async fn defragment(&self) -> Result<(), Error> {
        let member = &self.member;
        self.wait_removed_so_far().await;
        // The log goes first, which makes space for new tables.
        let mut is_saved = self.had_space(member.store.save()).await?;
        member.trim_log().await.map_err(|_| Error::Stopped)?;
        if !is_saved {
            is_saved = self.had_space(member.store.save()).await?;
        }
        if self.had_space(member.store.defragment()).await? && is_saved {
            Ok(())
        } else {
            Err(Error::NoSpace)
        }
    }

    /// Errors: Stopped, already while openraft shuts down.
    async fn had_space(&self, work: impl Future<Output = Result<(), Error>>) -> Result<bool, Error> {
        match select(work, self.stopped()).await {
            Either::First(Err(Error::Stopped)) | Either::Second(()) => Err(Error::Stopped),
            Either::First(outcome) => Ok(outcome.is_ok()),
        }
    }
}
