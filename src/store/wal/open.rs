//! Opening a log: lists the segments, replays them, makes the tail durable, and counts the start.

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind::StorageFull;
use std::sync::Arc;

use crate::runtime::{Disk, File, OpenMode, Runtime};
use crate::store::codec::log::sector::{SECTOR_BYTES, capacity, file_range, offset_in_sector, stamped};
use crate::store::codec::log::{SegmentImage, batch_at};

use super::log_state::{LogState, next_index};
use super::newest_segment::NewestSegment;
use super::recent::RecentEntries;
use super::replay::{Replay, Tail, is_started};
use super::segment::{DIRECTORY, FIRST_GENERATION, Listing, list, segment_name};
use super::shared::{Log, Operation, Shared};
use super::spares::Spares;
use super::writer::{ActiveSegment, FileOf, Writer};
use super::{Recovered, WalError, WalOptions};

/// Bytes of a segment that are read at a time.
const PIECE_BYTES: usize = 1 << 20;

/// Recovers the log below `root`. On return the new incarnation is durable.
pub(super) async fn open<R: Runtime>(
    root: &R::Disk,
    options: WalOptions,
) -> Result<(Arc<Shared<R>>, Writer<R>, Recovered), WalError> {
    let failed = |error| WalError::io(&root.display(), error);
    let newest = NewestSegment::open(root).await.map_err(failed)?;
    let disk = create_folder::<R>(root).await?;
    let Listing { segments, spares, placeholders } = list(&disk).await?;
    let SegmentRun { current, obsolete } = newest_run::<R>(&disk, segments).await?;
    let found = current.last().copied().unwrap_or(0);
    newest.check(found)?;
    let (mut replay, mut files) = (Replay::default(), BTreeMap::<u64, FileOf<R>>::new());
    let mut newest_image = SegmentImage::default();
    for generation in &current {
        let name = segment_name(*generation);
        // A small machine has memory for one segment only.
        drop(newest_image);
        let (file, image) = load::<R>(&disk, &name).await?;
        replay.segment(&name, *generation, &image, |_, _| {})?;
        newest_image = image;
        files.insert(*generation, file);
    }
    let mut replay = replay.finish(&segment_name(current.first().copied().unwrap_or(0)))?;
    sometimes!("a start removes segments of an interrupted purge", !obsolete.is_empty());
    remove_files::<R>(&disk, obsolete.into_iter().map(segment_name).chain(placeholders).collect()).await?;
    let mut active = None;
    if let Some(tail) = replay.tail {
        active = Some(rewrite_tail::<R>(&files, &mut replay, tail, &newest_image).await?);
        // Only now is the segment durable. The file may name it already, but in a cache whose sync failed.
        newest.set(found).await.map_err(failed)?;
    }
    let (recovered, incarnation) = (replay.state, replay.state.incarnation + 1);
    mutant!(IncarnationReused if recovered.incarnation > 0 => let incarnation = recovered.incarnation);
    let log = Log {
        queue: VecDeque::new(),
        unsaved_commit: None,
        state: LogState { incarnation, ..recovered },
        recent: RecentEntries::new(next_index(recovered.last), options.recent_bytes),
        index: replay.index,
        files,
        awaits_purge: false,
    };
    let shared = Arc::new(Shared::new(log));
    let mut writer = Writer {
        shared: shared.clone(),
        disk,
        spares: Spares::new(root.subdirectory(DIRECTORY), spares, options.max_wals),
        options,
        active,
        full: replay.segments.into(),
        newest,
        durable: recovered,
        pending: VecDeque::from([Operation::SetIncarnation(incarnation)]),
        is_running: false,
    };
    begin(&mut writer).await.map_err(|error| WalError::io(&writer.disk.display(), error))?;
    let LogState { vote, purged, committed, last, .. } = recovered;
    Ok((shared, writer, Recovered { vote, committed, purged, last, incarnation }))
}

/// Writes the new incarnation, and releases the segments of a purge that the last process did not finish.
async fn begin<R: Runtime>(writer: &mut Writer<R>) -> std::io::Result<()> {
    if !writer.write_batch().await? {
        return Err(StorageFull.into());
    }
    writer.release_purged_segments().await
}

async fn create_folder<R: Runtime>(root: &R::Disk) -> Result<R::Disk, WalError> {
    let failed = |error| WalError::io(DIRECTORY, error);
    root.create_dir(DIRECTORY).await.map_err(failed)?;
    root.sync_dir("").await.map_err(failed)?;
    Ok(root.subdirectory(DIRECTORY))
}

pub(super) async fn load<R: Runtime>(
    disk: &R::Disk,
    name: &str,
) -> Result<(FileOf<R>, SegmentImage), WalError> {
    load_unless::<R>(disk, name, |_| false).await
}

/// The same, but only the first piece if that `suffices`.
async fn load_unless<R: Runtime>(
    disk: &R::Disk,
    name: &str,
    suffices: impl FnOnce(&SegmentImage) -> bool,
) -> Result<(FileOf<R>, SegmentImage), WalError> {
    let failed = |error| WalError::io(name, error);
    let file = disk.open(name, OpenMode::Write).await.map_err(failed)?;
    let length = usize::try_from(file.len().await.map_err(failed)?).unwrap_or(usize::MAX);
    // The allocator does not reuse the memory of the last segment at once.
    R::release_memory();
    let read = |offset: usize| file.read_at(offset as u64, PIECE_BYTES.min(length - offset));
    let mut image = SegmentImage::new(read(0).await.map_err(failed)?);
    if length > PIECE_BYTES && !suffices(&image) {
        image.bytes.reserve_exact(length - image.bytes.len());
        for offset in (PIECE_BYTES..length).step_by(PIECE_BYTES) {
            image.append(read(offset).await.map_err(failed)?);
        }
    }
    Ok((file, image))
}

/// The segments on disk, by generation.
#[derive(Default)]
pub(super) struct SegmentRun {
    /// The newest segments without a gap, oldest first. They make up the log.
    pub(super) current: Vec<u64>,
    /// Segments to remove. Those below a gap were released by a purge, and a crash undid the last renames. The
    /// newest one is obsolete if a crash interrupted its creation.
    obsolete: Vec<u64>,
}

pub(super) async fn newest_run<R: Runtime>(
    disk: &R::Disk,
    mut segments: Vec<u64>,
) -> Result<SegmentRun, WalError> {
    let mut unstarted = None;
    if let Some((newest, older)) = segments.split_last() {
        let has_batch = |image: &SegmentImage| batch_at(*newest, &image.bytes, 0).is_ok();
        let (_, image) = load_unless::<R>(disk, &segment_name(*newest), has_batch).await?;
        let follows = *newest == older.last().map_or(FIRST_GENERATION, |last| last + 1);
        if follows && !is_started(*newest, &image) {
            // A crash interrupted its creation, so it holds nothing that was acknowledged.
            sometimes!("a start finds a segment whose creation was interrupted");
            unstarted = segments.pop();
        }
    }
    let mut run = SegmentRun::default();
    while let Some(generation) = segments.pop() {
        match run.current.last() {
            Some(later) if *later != generation + 1 => {
                run.obsolete = segments;
                run.obsolete.push(generation);
                break;
            }
            _ => run.current.push(generation),
        }
    }
    run.current.reverse();
    run.obsolete.extend(unstarted);
    Ok(run)
}

async fn remove_files<R: Runtime>(disk: &R::Disk, names: Vec<String>) -> Result<(), WalError> {
    for name in names {
        disk.remove(&name).await.map_err(|error| WalError::io(&name, error))?;
    }
    Ok(())
}

/// Writes and syncs the end of the log once more. Its bytes were only read back, perhaps from a cache whose
/// sync failed. Zeros replace the sectors of a torn batch, because their stamps would make a later torn batch look
/// complete.
async fn rewrite_tail<R: Runtime>(
    files: &BTreeMap<u64, FileOf<R>>,
    replay: &mut Replay,
    tail: Tail,
    image: &SegmentImage,
) -> Result<ActiveSegment<R>, WalError> {
    let name = segment_name(tail.generation);
    let failed = |error| WalError::io(&name, error);
    let last = replay.segments.pop();
    let file = files
        .get(&tail.generation)
        .ok_or_else(|| failed(std::io::Error::other("the newest segment is not open")))?
        .clone();
    let start = tail.durable as usize - offset_in_sector(tail.durable);
    let mut sectors = stamped(tail.generation, &image.bytes[start..tail.end as usize]);
    let torn_sectors = image.written_sectors(tail.generation, tail.end) * SECTOR_BYTES;
    sometimes!("a start finds a torn batch at the end of the log", replay.is_torn);
    let range = file_range(tail.durable..tail.end);
    let end = range.end.max(file_range(tail.end..tail.end).start + torn_sectors as u64);
    sectors.resize((end - range.start) as usize, 0);
    file.write_sync(range.start, sectors).await.map_err(failed)?;
    let length = file.len().await.map_err(failed)?;
    let partial_sector =
        image.bytes[tail.end as usize - offset_in_sector(tail.end)..tail.end as usize].to_vec();
    let tail = Tail { durable: tail.end, ..tail };
    let max_index = last.and_then(|last| last.max_index);
    Ok(ActiveSegment { file, capacity: capacity(length), tail, partial_sector, max_index })
}
