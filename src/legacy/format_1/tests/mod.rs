//! Migrations on the in-memory disk, of directories that the release of format 1 wrote (tests/released).

mod agreement;
mod damage;
mod interruptions;

use std::collections::BTreeMap;
use std::process::Command;

use futures_util::FutureExt;

use super::{Format, LogReader, OldDirectory, complete, files, format, migrate};
use crate::legacy::format_1::codec::batch::Segment;
use crate::legacy::peek_state;
use crate::runtime::memory::{Loss, Memory, MemoryDisk, run};
use crate::runtime::{BlockFile, Disk, OpenMode};
use crate::state::State;
use crate::store::codec::command_of;
use crate::store::codec::identity::{self, Identity};
use crate::store::codec::log::{HEAD_BYTES, Record, SegmentEnd, SegmentStart};
use crate::store::wal::{Recovered, Wal, WalOptions};
use crate::types::{Digest, LogEntry, Member, OpenError};

const CHECKPOINT: &str = "checkpoint/state.redb";
const FIRST_SEGMENT: &str = "wal/0000000000000001.log";
/// The recorded logs end before this offset.
const SEGMENT_BYTES: usize = 32 * 1024;

/// Contents by path.
type Files = BTreeMap<String, Vec<u8>>;

fn recorded(archive: &str, member: &str) -> Files {
    let archive = format!("{}/tests/released/data/2f8634b/{archive}.tar.xz", env!("CARGO_MANIFEST_DIR"));
    let extract = |path: &str| {
        let output = Command::new("tar").args(["-xJOf", &archive, &format!("./{member}/{path}")]).output();
        let output = output.expect("tar runs");
        output.status.success().then(|| (path.to_owned(), output.stdout))
    };
    let mut files: Files = ["identity", FIRST_SEGMENT, CHECKPOINT].into_iter().filter_map(extract).collect();
    file(&mut files, FIRST_SEGMENT).truncate(SEGMENT_BYTES);
    files
}

fn file<'a>(files: &'a mut Files, path: &str) -> &'a mut Vec<u8> {
    files.get_mut(path).expect(path)
}

/// Appends a segment that has a batch for each of `records`.
fn add_segment(files: &mut Files, records: &[Record<'_>]) {
    let (mut reader, mut generation, mut previous, mut crc) = (LogReader::default(), 1, None, 0);
    while let Some(bytes) = files.get(&files::segment_path(generation)) {
        let segment = Segment { generation, bytes };
        let read = reader.segment(segment, |offset, _| {
            let batch = segment.batch_at(offset).expect("it was just read");
            (previous, crc) = (Some(SegmentEnd { generation, end: batch.end as u32 }), batch.crc);
            Ok(())
        });
        read.expect("an intact log");
        generation += 1;
    }
    let (start, mut bytes) = (SegmentStart { previous, last: reader.last, file_bytes: 0 }, Vec::new());
    for record in [&Record::SegmentStart(start)].into_iter().chain(records) {
        let mut body = Vec::new();
        record.write(&mut body);
        if bytes.is_empty() {
            body.truncate(body.len() - 8);
            body[1] -= 8;
        }
        let mut head = [*b"EtWB\x01\0\0\0", generation.to_le_bytes()].concat();
        head.extend(
            [bytes.len() as u32, bytes.len() as u32, body.len() as u32, crc].map(u32::to_le_bytes).concat(),
        );
        crc = crc32c::crc32c_append(crc32c::crc32c(&head), &body);
        head.extend(crc.to_le_bytes());
        head.resize(HEAD_BYTES, 0);
        bytes.extend([head, body].concat());
        bytes.resize(bytes.len().next_multiple_of(8), 0);
    }
    bytes.resize(SEGMENT_BYTES, 0);
    files.insert(files::segment_path(generation), bytes);
}

fn disk_with(files: &Files) -> MemoryDisk {
    let disk = MemoryDisk::default();
    for (path, content) in files {
        disk.block_file(path, OpenMode::CreateNew).expect("a new file").sync().expect("power");
        disk.damage(path, |bytes| bytes.clone_from(content));
    }
    disk.cut(Loss::None);
    disk
}

fn files_of(disk: &MemoryDisk) -> Files {
    let read = |path: &str| files::read(disk, path, u32::MAX).now_or_never().expect("reads do not wait");
    disk.names().into_iter().map(|path| (path.clone(), read(&path).expect("readable"))).collect()
}

/// Migrates without any flags.
fn migrated(disk: &MemoryDisk) -> Result<(), OpenError> {
    migrated_as(disk, "", &[])
}

/// Migrates as a start of the member `name` does, whose flags list `founders`.
fn migrated_as(disk: &MemoryDisk, name: &str, founders: &[Member]) -> Result<(), OpenError> {
    let migration = run(async {
        match format(disk).await? {
            Format::Later => Ok(()),
            Format::Switching { segments } => complete(disk, segments).await,
            Format::One(owner) => {
                let old = OldDirectory::read::<Memory>(disk, owner).await?;
                let members = old.summary.first_members("", founders, name)?;
                migrate::<Memory>(disk, old, &members).await
            }
        }
    });
    migration.expect("no crash")
}

/// All that a member finds in a directory of format 2.
#[derive(Debug, PartialEq)]
struct Opened {
    identity: Identity,
    recovered: Recovered,
    entries: Vec<LogEntry>,
    /// By log index, from the checkpoint on.
    digests: BTreeMap<u64, Digest>,
    names: Vec<String>,
}

/// Also returns the state after the whole log.
fn open(disk: &MemoryDisk) -> (Opened, State) {
    let identity = identity::decode(&files_of(disk)["identity"]).expect("format 2");
    let opened = run(async {
        let options = WalOptions { segment_bytes: SEGMENT_BYTES as u64, ..WalOptions::default() };
        let (wal, recovered) = Wal::<Memory>::open(disk.clone(), options).await.expect("a log");
        let first = super::log::next_index(recovered.purged);
        let entries = wal.read(first, u64::MAX, usize::MAX).await.expect("entries");
        (recovered, entries, peek_state::<Memory>(disk).await.expect("a checkpoint"))
    });
    let (recovered, entries, loaded) = opened.expect("no crash");
    let applied = loaded.as_ref().map(|loaded| loaded.applied.index);
    let mut state = loaded.map_or_else(State::new, |loaded| loaded.state);
    let mut digests: BTreeMap<_, _> = applied.map(|index| (index, state.digest())).into_iter().collect();
    for entry in entries.iter().filter(|entry| Some(entry.position.index) > applied) {
        if let Some(command) = command_of(&entry.payload).expect("a command") {
            state.apply(&command);
        }
        digests.insert(entry.position.index, state.digest());
    }
    (Opened { identity, recovered, entries, digests, names: disk.names() }, state)
}

fn migrate_and_open(files: &Files) -> (Opened, State) {
    let disk = disk_with(files);
    migrated(&disk).expect("a migration");
    open(&disk)
}
