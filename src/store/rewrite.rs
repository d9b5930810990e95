//! The jobs that rewrite tables, to return the space that compaction has freed or to replace corrupt ones, and that
//! remove unused files.
//!
//! A table without live records is simply deleted. Once garbage exceeds an eighth of the live data, the emptiest tables
//! are rewritten, with pauses unless it exceeds a fifth.

use std::io::ErrorKind;
use std::time::Duration;

use super::Store;
use super::checkpoint::{CheckpointError, Rewrite, Thoroughness};
use super::schedule::{Event, Rewritten};
use super::values::{Caching, LoadError};
use crate::runtime::Runtime;
use crate::state::View;
use crate::types::compression::Corrupt;
use crate::types::{KeyValue, Reads, Revision, read_ahead};

/// Bytes that are copied in one step. Each waits for a turn of the member's thread, which takes long under load.
const STEP_BYTES: usize = 4 << 20;
/// Bytes that the disk is asked for at a time. The log's fsyncs queue behind them.
const AHEAD_BYTES: usize = 1 << 20;
/// The pause after a step, as a multiple of its time. It leaves most of the disk and of one core to requests.
const PAUSE_FACTOR: u32 = 2;
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Why a rewrite was given up.
enum Failure {
    /// The disk does not return a value at all, and no other member has sent it.
    Unreadable,
    Write(CheckpointError),
}

impl<R: Runtime> Store<R> {
    pub(super) async fn rewrite(&self, all_below: Option<u64>, skipped: &[u64]) -> Rewritten {
        let thoroughness = all_below.map_or(Thoroughness::Usual, Thoroughness::AllBelow);
        let (rewrite, view) = {
            let mut tables = self.tables.lock().await;
            let Some(rewrite) = tables.begin_rewrite(thoroughness, skipped) else {
                return Rewritten::Nothing;
            };
            (rewrite, self.lock().state.view())
        };
        let sources = rewrite.sources().to_vec();
        if buggify!("slow rewrite") {
            R::sleep(MAX_PAUSE).await;
        }
        match self.copy(rewrite, view).await {
            Ok(()) => Rewritten::Copied,
            Err(Failure::Unreadable) => Rewritten::Unreadable(sources),
            Err(Failure::Write(error)) if error.is_disk_full() && self.take_reserve().await => {
                Rewritten::TookReserve
            }
            Err(Failure::Write(error)) if error.is_refusal() => {
                sometimes!("the rewrite of a table finds the disk full");
                tracing::warn!(%error, "{}", error.explain("a table was not rewritten"));
                Rewritten::Refused(sources)
            }
            Err(Failure::Write(error)) => R::crash(&format!("a table cannot be rewritten: {error}")),
        }
    }

    /// Frees the reserve, and what the failed rewrite has left. False if there was no reserve.
    async fn take_reserve(&self) -> bool {
        let mut tables = self.tables.lock().await;
        let is_freed = tables.release_reserve().await;
        if is_freed {
            tables.sweep().await;
        }
        is_freed
    }

    pub(super) async fn sweep(&self) -> Event {
        if let Ok(mut inbox) = self.inbox.try_lock() {
            inbox.discard_if_stale().await;
        }
        // Saves go on while the files are removed.
        let sweep = self.tables.lock().await.sweep();
        sweep.await;
        if self.wal.needs_space_to_overwrite() {
            self.tables.lock().await.spare_space_for_log();
        }
        self.tables.lock().await.adjust_reserve(self.wal.is_full()).await;
        self.wal.note_freed_space();
        self.values.forget_removed(&self.lock().state.view());
        Event::Swept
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
        self.tables.lock().await.adopt(finished);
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
            Some(Ok(value)) => rewrite.push(record, value)?,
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
            Ok(loaded) => rewrite.push(record, loaded.read_or_panic()),
            // Its checksum stays the right one, so it is never served, and a later scrub asks for it again.
            Err(_) => match record.read_unverified() {
                Ok(corrupt) => rewrite.push_corrupt(record, &corrupt),
                Err(error) if error.kind() == ErrorKind::UnexpectedEof || Corrupt::is_cause_of(&error) => {
                    rewrite.push_corrupt(record, &vec![0; record.value_len()])
                }
                // The disk may return it later, so the old table stays.
                Err(_) => return Err(Failure::Unreadable),
            },
        };
        pushed.map_err(Failure::Write)?;
    }
    Ok(())
}
