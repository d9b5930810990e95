//! Rewrites tables in the background: to return the space that compaction has freed, and to replace corrupt ones.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use super::replica::Replica;
use crate::runtime::channel::oneshot;
use crate::runtime::{Instant, Runtime, select};
use crate::state::View;
use crate::store::checkpoint::{CheckpointError, Rewrite, Thoroughness};
use crate::store::wal::Wal;
use crate::store::{Caching, LoadError};
use crate::types::{KeyValue, Reads, Revision, read_ahead};

/// Bytes that are copied in one step. Each waits for a turn of the member's thread, which takes long under load.
const STEP_BYTES: usize = 4 << 20;
/// Bytes that the disk is asked for at a time. The log's fsyncs queue behind them.
const AHEAD_BYTES: usize = 1 << 20;
/// The pause after a step, as a multiple of its time. It leaves most of the disk and of one core to requests.
const PAUSE_FACTOR: u32 = 2;
const MAX_PAUSE: Duration = Duration::from_millis(100);
/// Time between two looks for files that readers no longer hold.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// Time until a table that could not be rewritten is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Why a rewrite was given up.
enum Failure {
    /// The disk does not return a value at all, and no other member has sent it.
    Unreadable,
    Write(CheckpointError),
}

impl<R: Runtime> Replica<R> {
    /// Runs until its task is dropped.
    pub async fn rewrite_tables(self: Arc<Self>, wal: Wal<R>) {
        let mut skipped: Vec<(u64, Instant)> = Vec::new();
        loop {
            let requests = std::mem::take(&mut self.lock().rewrite_requests);
            let thoroughness = if requests.is_empty() {
                skipped.retain(|(_, since)| R::now() - *since < RETRY_INTERVAL);
                Thoroughness::Usual
            } else {
                skipped.clear();
                self.checkpoint.lock().await.thorough()
            };
            let mut has_space = true;
            // A new request begins anew, and one that was cancelled needs no more work.
            let goes_on = || match &requests[..] {
                [] => self.lock().rewrite_requests.is_empty(),
                requests => !requests.iter().all(oneshot::Sender::is_closed),
            };
            while has_space
                && goes_on()
                && let Some(had_space) = self.rewrite_next(thoroughness, &mut skipped).await
            {
                has_space = had_space;
            }
            if let Ok(mut inbox) = self.inbox.try_lock() {
                inbox.discard_if_stale().await;
            }
            let sweep = self.checkpoint.lock().await.sweep();
            sweep.await;
            if wal.needs_space_to_overwrite() {
                self.checkpoint.lock().await.spare_space_for_log();
            }
            self.checkpoint.lock().await.adjust_reserve(wal.is_full()).await;
            wal.note_freed_space();
            requests.into_iter().for_each(|waiting| _ = waiting.send(has_space));
            self.values.forget_removed(&self.lock().state.view());
            select(self.activity.rewrite_due.notified(), R::sleep(SWEEP_INTERVAL)).await;
        }
    }

    /// Returns whether the disk had space, or `None` if no table needs a rewrite.
    async fn rewrite_next(
        &self,
        thoroughness: Thoroughness,
        skipped: &mut Vec<(u64, Instant)>,
    ) -> Option<bool> {
        let (rewrite, view) = {
            let numbers: Vec<u64> = skipped.iter().map(|(number, _)| *number).collect();
            let mut checkpoint = self.checkpoint.lock().await;
            (checkpoint.begin_rewrite(thoroughness, &numbers)?, self.lock().state.view())
        };
        let sources = rewrite.sources().to_vec();
        if buggify!("slow rewrite") {
            R::sleep(MAX_PAUSE).await;
        }
        let failure = match self.copy(rewrite, view).await {
            Ok(()) => return Some(self.save().await),
            Err(failure) => failure,
        };
        if matches!(&failure, Failure::Write(error) if error.is_disk_full()) {
            let mut checkpoint = self.checkpoint.lock().await;
            if checkpoint.release_reserve().await {
                checkpoint.sweep().await;
                return Some(true);
            }
        }
        skipped.extend(sources.into_iter().map(|number| (number, R::now())));
        match failure {
            Failure::Unreadable => Some(true),
            Failure::Write(error) if error.is_refusal() => {
                sometimes!("the rewrite of a table finds the disk full");
                tracing::warn!(%error, "{}", error.explain("a table was not rewritten"));
                Some(false)
            }
            Failure::Write(error) => R::crash(&format!("a table cannot be rewritten: {error}")),
        }
    }

    async fn copy(&self, mut rewrite: Rewrite<R>, view: View) -> Result<(), Failure> {
        let stopped = |_| Failure::Write(CheckpointError::Stopped);
        let mut next = Some(*rewrite.revisions.start());
        while let Some(from) = next {
            let (began, source, step) = (R::now(), view.clone(), rewrite);
            let copied = R::spawn_blocking("rewrite", move || copy_step(step, &source, from));
            let unread;
            (rewrite, next, unread) = copied.await.map_err(stopped)?.map_err(Failure::Write)?;
            if !unread.is_empty() {
                let loaded = self.values.load_each(&unread, Caching::Bypass).await;
                let step = move || push_all(&mut rewrite, &unread, loaded).map(|()| rewrite);
                rewrite = R::spawn_blocking("rewrite", step).await.map_err(stopped)??;
            }
            if !rewrite.is_urgent {
                R::sleep(((R::now() - began) * PAUSE_FACTOR).min(MAX_PAUSE)).await;
            }
        }
        let finished = R::spawn_blocking("rewrite", move || (rewrite.finish(), view).0);
        let finished = finished.await.map_err(stopped)?.map_err(Failure::Write)?;
        sometimes!("a table is rewritten");
        self.checkpoint.lock().await.adopt(finished);
        Ok(())
    }
}

/// A rewrite, where its next step begins, and the records before that which are left to the caller, because the first of
/// them cannot be read.
type Step<R> = (Rewrite<R>, Option<Revision>, Vec<KeyValue>);

/// Copies records from `from` on. Blocks.
fn copy_step<R: Runtime>(
    mut rewrite: Rewrite<R>,
    view: &View,
    from: Revision,
) -> Result<Step<R>, CheckpointError> {
    /// So that a step of tombstones is no longer than one of values.
    const RECORD_BYTES: usize = 128;
    /// The records that are left to the caller are in memory together.
    const UNREAD_PART: usize = 8;
    let (mut bytes, mut unread, last) = (0, Vec::new(), *rewrite.revisions.end());
    let records = |from| view.physical_records_from(from).take_while(|record| record.revision() <= last);
    let mut announced = 0;
    for record in records(from) {
        if bytes >= STEP_BYTES || bytes > 0 && buggify!("short step of a rewrite") {
            return Ok((rewrite, Some(record.revision()), unread));
        }
        if bytes >= announced {
            announced = bytes;
            read_ahead(records(record.revision()).take_while(|record| {
                let has_room = announced < bytes + AHEAD_BYTES;
                announced += if has_room { RECORD_BYTES + record.data_bytes() } else { 0 };
                has_room
            }));
        }
        match unread.is_empty().then(|| record.fetch(Reads::Blocking)) {
            Some(Ok(value)) => rewrite.push(record, if record.summary().is_some() { &value } else { &[] })?,
            _ => unread.push(record.clone()),
        }
        bytes += (RECORD_BYTES + record.data_bytes()) * if unread.is_empty() { 1 } else { UNREAD_PART };
    }
    Ok((rewrite, None, unread))
}

/// Blocks.
fn push_all<R: Runtime>(
    rewrite: &mut Rewrite<R>,
    records: &[KeyValue],
    loaded: Vec<Result<KeyValue, LoadError>>,
) -> Result<(), Failure> {
    for (record, loaded) in records.iter().zip(loaded) {
        let pushed = match loaded {
            Ok(_) if record.summary().is_none() => rewrite.push(record, &[]),
            Ok(loaded) => rewrite.push(record, loaded.value()),
            // Its checksum stays the right one, so it is never served, and a later scrub asks for it again.
            Err(_) => match record.read_unverified() {
                Ok(corrupt) => rewrite.push(record, &corrupt),
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                    rewrite.push(record, &vec![0; record.value_len()])
                }
                // The disk may return it later, so the old table stays.
                Err(_) => return Err(Failure::Unreadable),
            },
        };
        pushed.map_err(Failure::Write)?;
    }
    Ok(())
}
