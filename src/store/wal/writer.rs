//! The writer task: puts all queued operations into one batch, writes and syncs it, then calls the
//! callbacks in order. Operations queued during a sync form the next batch.
//!
//! On a full disk the writer waits. A file system that copies on write needs space even within a segment, and may say so
//! only in the sync. The same bytes are then written again, because a second sync alone would not store them.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::runtime::sync::atomic::Ordering;
use crate::runtime::{
    Departure, Disk, Either, File, Instant, Observation, OpenMode, Runtime, fit_to_volume, is_disk_full,
    is_refusal, select, timeout,
};
use crate::store::codec::log::sector::{
    SECTOR_BYTES, SECTOR_DATA_BYTES, capacity, file_bytes, file_range, offset_in_sector,
};
use crate::store::codec::log::{BatchBuilder, HEAD_BYTES, Record, SegmentEnd, SegmentStart};

use super::log_state::{LogState, next_index};
use super::newest_segment::NewestSegment;
use super::replay::{ReplayedSegment, Tail};
use super::segment::{FIRST_GENERATION, segment_name, spare_name};
use super::shared::{Operation, Shared};
use super::spares::Spares;
use super::write_batch::{PADDING_BYTES, Sectors, WriteBatch, backlog_bytes, encoded_bytes};
use super::{FULL_DISK_PAUSE, WalOptions};

/// Time after which a write with its sync counts as slow.
const SLOW_SYNC: Duration = Duration::from_secs(1);
/// Maximum length of a batch of several operations, which bounds the latency of the first.
const MAX_BATCH_BYTES: usize = 4 * 1024 * 1024;
/// The same where even a small sync takes [`LONG_SYNC`], because the size of a batch then limits the throughput. It is at
/// most [`MEMORY_PART`] of the memory.
const LONG_BATCH_BYTES: u64 = 64 << 20;
const LONG_SYNC: Duration = Duration::from_millis(100);
const MEMORY_PART: u64 = 128;
/// A longer batch is encoded on another thread, because heartbeats and keep-alives would wait for it.
const INLINE_BATCH_BYTES: usize = MAX_BATCH_BYTES;
/// Starting a segment takes this many syncs. On a slow disk it has room for as many batches, so that they get half of the
/// disk's time.
const SEGMENT_SYNCS: usize = 4;
/// The length of a segment for an oversized entry is a multiple of this.
const SEGMENT_UNIT_BYTES: u64 = 4096;
/// On a nearly full disk a segment has this part of the usual length, which fits into the checkpoint's reserve.
const SHORT_PART: u64 = 16;
/// Part of a segment, and maximum number of bytes, that appended entries leave free. With them a member whose disk is
/// full can still start, which writes a few small records.
const RESERVE_PART: u32 = 64;
const MAX_RESERVE_BYTES: u32 = 64 * 1024;
/// Maximum length of a segment's first batch. It fits into one sector, so no crash can tear it.
const FIRST_BATCH_BYTES: usize = SECTOR_DATA_BYTES;

pub(super) type FileOf<R> = <<R as Runtime>::Disk as Disk>::File;

pub(super) struct Writer<R: Runtime> {
    pub(super) shared: Arc<Shared<R>>,
    pub(super) disk: R::Disk,
    pub(super) options: WalOptions,
    /// The segment being written; `None` before the first.
    pub(super) active: Option<ActiveSegment<R>>,
    /// Segments before the active one.
    ///
    /// Invariant: generations are consecutive and end just before the active segment's.
    pub(super) full: VecDeque<ReplayedSegment>,
    pub(super) newest: NewestSegment<<R::Disk as Disk>::File>,
    pub(super) spares: Spares<R>,
    /// The log's state after the last durable batch.
    pub(super) durable: LogState,
    /// Operations taken off the shared queue but not written yet.
    pub(super) pending: VecDeque<Operation>,
    /// False while the log is opened, when a full disk is an error.
    pub(super) is_running: bool,
}

pub(super) struct ActiveSegment<R: Runtime> {
    pub(super) file: <R::Disk as Disk>::File,
    /// Number of log bytes that fit into the file. Invariant: `tail.end <= capacity`.
    pub(super) capacity: u32,
    pub(super) tail: Tail,
    /// The log bytes in the sector of `tail.end`. The next batch writes them again.
    pub(super) partial_sector: Vec<u8>,
    /// Highest index of any entry written to the segment.
    pub(super) max_index: Option<u64>,
}

/// A file with the length of a segment. Only its name and length are written yet.
struct NextFile<R: Runtime> {
    file: <R::Disk as Disk>::File,
    generation: u64,
    length: u64,
}

impl<R: Runtime> ActiveSegment<R> {
    /// Number of free log bytes.
    fn free(&self) -> usize {
        (self.capacity - self.tail.end) as usize
    }

    /// Number of free log bytes without the reserve, which only small records may use.
    fn free_for_entries(&self) -> usize {
        let reserve = (self.capacity / RESERVE_PART).min(MAX_RESERVE_BYTES);
        self.free().saturating_sub(reserve as usize)
    }

    /// Moves the end behind a batch. Returns the offset in the file and the bytes that must be made durable there before
    /// the segment is used again.
    fn append(&mut self, Sectors { bytes, length, crc }: Sectors) -> (u64, Bytes) {
        assert_eq!(self.partial_sector.len(), offset_in_sector(self.tail.end));
        let (offset, end) = (file_range(self.tail.end..self.tail.end).start, self.tail.end + length);
        assert!(end <= self.capacity, "a batch must fit into its segment");
        let last_sector = &bytes[bytes.len() - SECTOR_BYTES..];
        self.partial_sector.clear();
        self.partial_sector.extend_from_slice(&last_sector[..offset_in_sector(end)]);
        self.tail = Tail { end, crc, durable: end, ..self.tail };
        (offset, bytes.into())
    }
}

impl<R: Runtime> Writer<R> {
    /// Runs until aborted. A disk failure ends the node.
    pub(super) async fn run(mut self) {
        self.is_running = true;
        loop {
            self.take_queue();
            if self.pending.is_empty() {
                self.shared.wake.notified().await;
                continue;
            }
            self.shared.set_waiting(true);
            let written = self.write_batch().await;
            self.shared.set_waiting(false);
            match written {
                Ok(true) => {
                    self.shared.set_full(false);
                }
                Ok(false) if self.advance_purge() => {}
                Ok(false) => {
                    if !wait_for_space::<R>(&self.shared, &self.disk).await {
                        self.refuse_all().await;
                    }
                }
                // The log was closed while a write waited.
                Err(error) if is_disk_full(&error) => self.refuse_all().await,
                Err(error) => {
                    self.fail_pending(&error);
                    R::crash(&format!("log {}: write or sync failed: {error}", self.disk.display()));
                }
            }
        }
    }

    /// Repeats `attempt` while the disk is full. Errors: also that, if the log is not running or is closed meanwhile.
    async fn with_space<F: Future<Output = io::Result<()>>>(
        &mut self,
        mut attempt: impl FnMut() -> F,
    ) -> io::Result<()> {
        loop {
            let error = match attempt().await {
                Err(error) if is_disk_full(&error) && self.is_running => error,
                done => return done,
            };
            self.shared.needs_space_to_overwrite.store(true, Ordering::Relaxed);
            self.spares.give_up();
            self.shared.set_waiting(false);
            if !wait_for_space::<R>(&self.shared, &self.disk).await {
                return Err(error);
            }
            self.shared.set_waiting(true);
        }
    }

    /// Makes `bytes` durable at `offset`. Returns the time that the last attempt began, and its result.
    async fn write(&mut self, file: &FileOf<R>, (offset, bytes): (u64, Bytes)) -> (Instant, io::Result<()>) {
        let mut began = None;
        let attempt = || {
            began = Some(R::now());
            file.write_sync(offset, bytes.clone())
        };
        let written = self.with_space(attempt).await;
        (began.expect("there is an attempt"), written)
    }

    /// Moves a purge of durable entries before the operations that wait for space, because it may release a segment for
    /// them. False if there is none.
    fn advance_purge(&mut self) -> bool {
        let is_durable = |it: &Operation| matches!(it, Operation::Purge(upto) if next_index(self.durable.last) > upto.index);
        let mut movable = self.pending.iter().take_while(|it| !matches!(it, Operation::Truncate(_)));
        let Some(purge) =
            movable.position(is_durable).filter(|at| *at > 0).and_then(|at| self.pending.remove(at))
        else {
            return false;
        };
        sometimes!("a purge overtakes entries that wait for space");
        self.pending.push_front(purge);
        true
    }

    /// Fails all operations from now on. A later one must not be written without those before it.
    async fn refuse_all(&mut self) {
        loop {
            self.fail_pending(&io::ErrorKind::StorageFull.into());
            self.shared.wake.notified().await;
        }
    }

    fn take_queue(&mut self) {
        let mut log = self.shared.lock();
        if log.queue.is_empty() {
            return;
        }
        self.pending.append(&mut log.queue);
        if let Some(committed) = log.unsaved_commit.take() {
            self.pending.push_back(Operation::SaveCommitted(committed));
        }
    }

    /// Writes one batch of pending operations, as many as fit. Returns false, and changes nothing, if they need another
    /// segment and the disk is full.
    pub(super) async fn write_batch(&mut self) -> io::Result<bool> {
        let first = self.pending.front();
        let is_entry = matches!(first, Some(Operation::Append(_)));
        let needed = first.map_or(0, encoded_bytes) + HEAD_BYTES + PADDING_BYTES;
        let free = self.active.as_ref().map_or(0, |active| match is_entry {
            true => active.free_for_entries(),
            false => active.free(),
        });
        if free < needed || is_entry && (0..2).all(|_| buggify!("short segment")) {
            match self.next_roomy_file(needed).await {
                Ok(file) if self.make_durable(&file).await? => self.start_segment(file).await?,
                Ok(_) => return Ok(false),
                Err(error) if is_disk_full(&error) => return Ok(false),
                // A start reports it instead.
                Err(error) if is_entry && is_refusal(&error) => {
                    tracing::error!(%error, "the next log segment cannot be created; will retry");
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        let Some(active) = &self.active else { return Ok(true) };
        let limit = if buggify!("short log batch") { needed } else { self.max_batch_bytes().max(needed) };
        let batch = self.next_batch(active.free_for_entries().max(needed).min(limit)).await?;
        mutant!(AckBeforeSync => let batch = super::mutants::acknowledge_early(self, batch));
        self.write_and_sync(batch).await?;
        Ok(true)
    }

    fn is_slow(&self) -> bool {
        crate::runtime::lock(&self.shared.sync_times).floor >= LONG_SYNC
    }

    fn max_batch_bytes(&self) -> usize {
        let spare =
            self.is_slow().then(R::memory).flatten().map_or(0, |memory| memory.total_bytes / MEMORY_PART);
        MAX_BATCH_BYTES.max(spare.min(LONG_BATCH_BYTES) as usize)
    }

    /// Moves pending operations into a batch of at most `max_bytes`.
    async fn next_batch(&mut self, max_bytes: usize) -> io::Result<WriteBatch> {
        let active = self.active.as_ref().expect("a batch has a segment");
        let (tail, state, inline_bytes) = (active.tail, self.durable, knob!(INLINE_BATCH_BYTES, 1000));
        if max_bytes <= inline_bytes || backlog_bytes(&self.pending) <= inline_bytes {
            return Ok(WriteBatch::encode(&mut self.pending, max_bytes, tail, &active.partial_sector, state));
        }
        sometimes!("a long batch of the log is encoded on another thread");
        let (mut pending, partial_sector) =
            (std::mem::take(&mut self.pending), active.partial_sector.clone());
        let encode =
            move || (WriteBatch::encode(&mut pending, max_bytes, tail, &partial_sector, state), pending);
        let encoded = R::spawn_blocking("log batch", encode).await;
        let (batch, rest) = encoded.map_err(|error| io::Error::other(error.to_string()))?;
        self.pending = rest;
        Ok(batch)
    }

    /// Makes a batch durable, then publishes its effects and calls its callbacks.
    async fn write_and_sync(&mut self, mut batch: WriteBatch) -> io::Result<()> {
        let Some(active) = self.active.as_mut() else { return Ok(()) };
        if let Some(sectors) = batch.sectors.take() {
            let (file, generation, length) =
                (active.file.clone(), active.tail.generation, sectors.length as usize);
            let highest = batch.entries.iter().map(|(position, _)| position.index).max();
            active.max_index = active.max_index.max(highest);
            let sectors = active.append(sectors);
            self.shared.written_bytes.add_size(length);
            let (began, written) = self.write(&file, sectors).await;
            let took = R::now() - began;
            self.shared.sync_seconds.observe_time(took);
            crate::runtime::lock(&self.shared.sync_times).note(length, took, began + took);
            if took >= SLOW_SYNC {
                tracing::warn!(took_ms = took.as_millis(), disk = self.disk.display(), "slow disk sync");
            }
            if let Err(error) = written {
                batch.callbacks.drain(..).for_each(|done| done(Err(copy(&error))));
                return Err(error);
            }
            self.durable = batch.state;
            self.shared.lock().set_locations(generation, &batch.entries);
            self.observe(&batch);
        }
        batch.callbacks.drain(..).for_each(|done| done(Ok(())));
        if batch.purged.is_some() {
            self.release_purged_segments().await?;
        }
        batch.removes_spares.into_iter().for_each(|done| self.spares.delete_all(done));
        Ok(())
    }

    /// Reports the effects of a durable batch.
    pub(super) fn observe(&self, batch: &WriteBatch) {
        if !R::observing() {
            return;
        }
        R::observe(Observation::Synced(batch.state.last));
        if let Some(vote) = batch.vote {
            R::observe(Observation::VoteSaved(vote));
        }
        if let Some(purged) = batch.purged {
            R::observe(Observation::Purged(purged));
        }
    }

    /// As [`Self::next_file`], but longer than configured if the backlog would otherwise grow while segments are started,
    /// and shorter if the disk is nearly full.
    async fn next_roomy_file(&mut self, needed: usize) -> io::Result<NextFile<R>> {
        let usual = fit_to_volume(&self.disk, "", self.options.segment_bytes).await;
        let free = self.disk.free_bytes("").await.unwrap_or(u64::MAX);
        // A whole segment must not take the space that a checkpoint needs to release the older ones.
        if self.active.is_some() && free < 2 * usual {
            let short = (usual / SHORT_PART).min(free);
            return self.next_file(needed, short - short % SEGMENT_UNIT_BYTES).await;
        }
        // The segment in use cannot be freed, so a long one must leave enough for the alarm NOSPACE to end.
        let backlog = backlog_bytes(&self.pending).min(self.max_batch_bytes());
        let is_affordable = (SEGMENT_SYNCS * backlog) as u64 <= free / 4;
        if self.is_slow() && backlog as u64 >= usual / 2 && is_affordable {
            match self.next_file(needed.max(SEGMENT_SYNCS * backlog), usual).await {
                Err(error) if is_disk_full(&error) => {}
                file => return file,
            }
        }
        self.next_file(needed, usual).await
    }

    /// The file for the next segment, with space for `needed` bytes after the first batch. An error changes nothing that a
    /// later call or the next start would not accept.
    async fn next_file(&mut self, needed: usize, least_bytes: u64) -> io::Result<NextFile<R>> {
        let generation = self.active.as_ref().map_or(FIRST_GENERATION, |full| full.tail.generation + 1);
        let log_bytes = (FIRST_BATCH_BYTES + needed) as u64;
        let with_reserve = log_bytes + log_bytes / u64::from(RESERVE_PART - 1) + 1;
        let least = file_bytes(with_reserve).next_multiple_of(SEGMENT_UNIT_BYTES);
        let least = least.max(least_bytes);
        let name = segment_name(generation);
        if let Some(spare) = self.spares.take() {
            sometimes!("a segment reuses the file of a purged one");
            // An operator may have deleted it, or the last process while this one started.
            if let Err(error) = self.rename(&spare, &name).await
                && error.kind() != io::ErrorKind::NotFound
            {
                self.spares.add(spare);
                if is_disk_full(&error) {
                    self.spares.give_up();
                }
                return Err(error);
            }
        }
        let file = self.disk.open(&name, OpenMode::Create).await?;
        let length = file.len().await?.max(least);
        if let Err(error) = file.set_len(length).await {
            // What was allocated in part could help others. Without the file the next attempt begins anew.
            self.disk.remove(&name).await?;
            return Err(error);
        }
        Ok(NextFile { file, generation, length })
    }

    /// Makes the length and the name of `next` durable. False if the disk is full; the file is then gone, because a
    /// second sync would prove nothing.
    async fn make_durable(&mut self, next: &NextFile<R>) -> io::Result<bool> {
        // The length must be durable before the first batch. Otherwise a crash could leave a started segment that
        // looks cut off.
        let mut synced = next.file.write_sync(0, Vec::new()).await;
        if synced.is_ok() {
            self.shared.note_progress();
            // The name must be durable before the first write. Otherwise a crash could leave bytes of this
            // generation in a file with another name.
            synced = self.disk.sync_dir("").await;
        }
        self.shared.note_progress();
        if !synced.as_ref().is_err_and(is_disk_full) {
            return synced.map(|()| true);
        }
        let (disk, name) = (self.disk.clone(), segment_name(next.generation));
        self.with_space(|| disk.remove(&name)).await.map(|()| false)
    }

    /// Starts the next segment in `next`. From its first write on, the segment before must not change.
    async fn start_segment(&mut self, next: NextFile<R>) -> io::Result<()> {
        let NextFile { file, generation, length } = next;
        let full = self.active.take();
        let previous = full.as_ref().map(|full| full.tail);
        let first = Sectors::new(self.first_batch(generation, previous, length), generation, &[]);
        assert!(first.length as usize <= FIRST_BATCH_BYTES);
        let mut active = ActiveSegment {
            file: file.clone(),
            capacity: capacity(length),
            tail: Tail { generation, end: 0, durable: 0, crc: 0 },
            partial_sector: Vec::new(),
            max_index: None,
        };
        self.write(&file, active.append(first)).await.1?;
        self.shared.note_progress();
        let newest = self.newest.clone();
        self.with_space(|| newest.set(generation)).await?;
        self.shared.note_progress();
        if let Some(full) = full {
            let Tail { generation, end, .. } = full.tail;
            assert!(self.full.back().is_none_or(|last| last.generation + 1 == generation));
            self.full.push_back(ReplayedSegment { generation, end, max_index: full.max_index });
        }
        self.shared.lock().files.insert(generation, file);
        self.active = Some(active);
        Ok(())
    }

    /// A segment's first batch: the log's state before the segment. Older segments can be removed without
    /// losing the vote.
    fn first_batch(&self, generation: u64, previous: Option<Tail>, file_bytes: u64) -> BatchBuilder {
        let mut builder = BatchBuilder::new(generation, 0, 0, previous.map_or(0, |tail| tail.crc));
        let end = previous.map(|tail| SegmentEnd { generation: tail.generation, end: tail.end });
        let LogState { vote, purged, committed, last, incarnation } = self.durable;
        builder.push(&Record::SegmentStart(SegmentStart { previous: end, last, file_bytes }));
        builder.push(&Record::Incarnation(incarnation));
        if let Some(vote) = vote {
            builder.push(&Record::Vote(vote));
        }
        if let Some(purged) = purged {
            builder.push(&Record::Purged(purged));
        }
        builder.push(&Record::Committed(committed));
        builder
    }

    /// Turns the segments whose entries are all purged into spares.
    /// The renames need no sync: a spare is written only after its next name is durable.
    pub(super) async fn release_purged_segments(&mut self) -> io::Result<()> {
        let purged = self.durable.purged.map(|purged| purged.index);
        while let Some(oldest) = self.full.pop_front_if(|oldest| oldest.max_index <= purged) {
            let next = self.full.front().map(|next| next.generation);
            assert!(next.is_none_or(|next| next == oldest.generation + 1), "segments are released in order");
            self.shared.note_progress();
            let name = segment_name(oldest.generation);
            self.shared.lock().files.remove(&oldest.generation);
            let spare = spare_name(oldest.generation);
            match self.rename(&name, &spare).await {
                Ok(()) => self.spares.add(spare),
                Err(error) if is_disk_full(&error) => {
                    let disk = self.disk.clone();
                    self.with_space(|| disk.remove(&name)).await?;
                }
                Err(error) => return Err(error),
            }
        }
        self.shared.lock().awaits_purge = self.full.front().is_some_and(|oldest| oldest.max_index > purged);
        self.spares.delete_surplus();
        Ok(())
    }

    async fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.spares.placeholders.retire(&self.disk, from, Departure::Rename(to)).await
    }

    /// Reports the failure to every pending callback.
    fn fail_pending(&mut self, error: &io::Error) {
        self.take_queue();
        for operation in self.pending.drain(..) {
            if let Operation::Notify(done) = operation {
                done(Err(copy(error)));
            }
        }
    }
}

/// Pauses, because the disk has no space. Everything that was queued waits. Returns false if the log
/// is closed meanwhile.
async fn wait_for_space<R: Runtime>(shared: &Shared<R>, disk: &R::Disk) -> bool {
    if shared.set_full(true) {
        let disk = disk.display();
        tracing::error!(disk, "the disk is full, so this member cannot write; free some space on it");
    }
    sometimes!("the log waits for space on its disk");
    let ended =
        select(shared.closing.notified(), timeout::<R, _>(FULL_DISK_PAUSE, shared.space_freed.notified()))
            .await;
    matches!(ended, Either::Second(_))
}

/// A copy of an error, which `io::Error` does not offer.
fn copy(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}
