//! Second copies of what a start cannot do without.
//!
//! Every member copies its manifest, which names its peers. A member without peers also copies the *parts* that the
//! manifest has checksums of: the indexes of the tables, the leases and the v2 store. A damaged file then costs only the
//! large values in it.
//!
//! ```text
//! <file>.copy = | offset: u64 | length: u64 | the part ... | ...
//! ```
//!
//! Copies are never synced, and may be torn, outdated or missing. One counts only if the manifest's checksum matches.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;

use super::folder::{Folder, Kind};
use super::reader::{Named, open_listed, read_manifest, verify_indexes};
use super::{CheckpointError, DIRECTORY, MANIFEST, if_usable};
use crate::runtime::{BlockFile, Departure, Disk, OpenMode, Runtime, replace_file};
use crate::store::codec::manifest::{self, Manifest};
use crate::types::{LogPosition, is_unreadable};

pub(super) const SUFFIX: &str = ".copy";
const HEAD_BYTES: u64 = 16;
/// Bytes that are in memory at a time.
const STEP_BYTES: u64 = 1 << 20;
/// Free space, in tables, below which no part is copied. The alarm NOSPACE is raised at the same level.
const SHORT_TABLES: u64 = 2;

#[derive(Clone, Copy, Debug)]
struct Part {
    offset: u64,
    length: u64,
    checksum: u32,
}

/// A file as the manifest lists it.
#[derive(Debug)]
struct Listed {
    name: String,
    length: u64,
    parts: Vec<Part>,
}

fn listed_in(manifest: &Manifest) -> Vec<Listed> {
    let tables = manifest.tables.iter().map(|table| {
        let indexes = table.blocks.iter().map(|it| Part {
            offset: it.offset + it.value_bytes,
            length: it.index_bytes,
            checksum: it.checksum,
        });
        Listed { name: Kind::Table.name(table.number), length: table.length, parts: indexes.collect() }
    });
    let others = [(Kind::Leases, manifest.lease_file), (Kind::V2, manifest.v2_file)].into_iter().filter_map(
        |(kind, file)| {
            let whole = Part { offset: 0, length: file?.length, checksum: file?.checksum };
            Some(Listed { name: kind.name(file?.number), length: whole.length, parts: vec![whole] })
        },
    );
    tables.chain(others).collect()
}

fn copy_of(name: &str) -> String {
    format!("{name}{SUFFIX}")
}

/// What was `read`, or `None` if the file is missing or damaged there. Errors: those that a retry may not have.
fn if_intact<T>(read: io::Result<T>) -> io::Result<Option<T>> {
    use io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
    let is_damage = |error: &io::Error| {
        matches!(error.kind(), NotFound | UnexpectedEof | InvalidData) || is_unreadable(error)
    };
    match read {
        Err(error) if !is_damage(&error) => Err(error),
        read => Ok(read.ok()),
    }
}

impl Part {
    /// Passes the part, which is at `at` in `file`, to `take` in steps. Errors: also if its checksum is wrong.
    fn read(
        self,
        file: &impl BlockFile,
        at: u64,
        mut take: impl FnMut(u64, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut buffer, mut computed) = (vec![0; self.length.min(knob!(STEP_BYTES, 500)) as usize], 0);
        for done in (0..self.length).step_by(knob!(STEP_BYTES, 500) as usize) {
            let step = &mut buffer[..knob!(STEP_BYTES, 500).min(self.length - done) as usize];
            file.read_exact_at(at + done, step)?;
            computed = crc32c::crc32c_append(computed, step);
            take(done, step)?;
        }
        if computed == self.checksum { Ok(()) } else { Err(io::ErrorKind::InvalidData.into()) }
    }

    fn is_at(self, file: &impl BlockFile, at: u64) -> io::Result<bool> {
        Ok(if_intact(self.read(file, at, |_, _| Ok(())))?.is_some())
    }
}

/// The intact parts in a copy.
#[derive(Default)]
struct Contents {
    /// The position of each in the copy, by its offset in the original.
    positions: BTreeMap<u64, u64>,
    /// The end of the last one.
    end: u64,
}

impl Contents {
    fn read(copy: &impl BlockFile, parts: &[Part]) -> io::Result<Contents> {
        let (mut contents, mut head, mut at, end) =
            (Contents::default(), [[0; 8]; 2], 0, if_intact(copy.len())?.unwrap_or(0));
        while at < end
            && if_intact(copy.read_exact_at(at, head.as_flattened_mut()))?.is_some()
            && head[1] != [0; 8]
        {
            let ([offset, length], position) = (head.map(u64::from_le_bytes), at + HEAD_BYTES);
            at = position.saturating_add(length);
            if let Some(part) = parts.iter().find(|it| (it.offset, it.length) == (offset, length))
                && part.is_at(copy, position)?
            {
                contents.positions.insert(offset, position);
                contents.end = at;
            }
        }
        Ok(contents)
    }

    fn append(&mut self, original: &impl BlockFile, copy: &impl BlockFile, part: Part) -> io::Result<()> {
        let position = self.end + HEAD_BYTES;
        copy.write_all_at(self.end, [part.offset, part.length].map(u64::to_le_bytes).as_flattened())?;
        part.read(original, part.offset, |done, step| copy.write_all_at(position + done, step))?;
        // Otherwise the kernel would write many saves' copies at once, and hold up the log's syncs.
        copy.start_writeback(position, part.length);
        self.positions.insert(part.offset, position);
        self.end = position + part.length;
        Ok(())
    }
}

/// The copies that this process has written or verified, by their names.
#[derive(Default)]
pub(super) struct Copies(BTreeMap<String, Contents>);

impl Copies {
    /// Follows the manifest on the disk. What fails is left to the next call.
    pub async fn update<R: Runtime>(&mut self, folder: &Folder<R>) {
        let has_space =
            folder.disk.free_bytes("").await.unwrap_or(u64::MAX) >= SHORT_TABLES * folder.table_bytes();
        let (mut copies, disk) = (std::mem::take(self), folder.disk.clone());
        let written =
            R::spawn_blocking("checkpoint", move || Some((copies.write(&disk, has_space)?, copies)));
        let Ok(Some((needed, copies))) = written.await else { return };
        *self = copies;
        for name in folder.disk.list("").await.unwrap_or_default() {
            let Some(original) = name.strip_suffix(SUFFIX).filter(|it| *it != MANIFEST) else { continue };
            if needed.iter().any(|file| file.name == original) {
                // The member may have lost its peers.
                folder.placeholders.take_back(&name);
            } else if !folder.placeholders.contains(&name) {
                self.0.remove(&name);
                let _ = folder.placeholders.retire(&folder.disk, &name, Departure::Remove).await;
            }
        }
    }

    /// Returns the files that need a copy, or `None` if the manifest cannot be read. Blocks.
    fn write(&mut self, disk: &impl Disk, has_space: bool) -> Option<Vec<Listed>> {
        let (manifest, bytes) = read_named(disk, MANIFEST).ok()??;
        let mut written = disk.block_file(&copy_of(MANIFEST), OpenMode::Create).and_then(|copy| {
            copy.write_all_at(0, &bytes)?;
            copy.set_len(bytes.len() as u64)
        });
        let needed = if manifest.meta.state.members.len() > 1 { Vec::new() } else { listed_in(&manifest) };
        for file in needed.iter().filter(|_| has_space) {
            written = written.and(self.write_parts(disk, file));
        }
        if let Err(error) = written {
            tracing::warn!(%error, "a second copy of a checkpoint file was not written; will retry");
        }
        Some(needed)
    }

    fn write_parts(&mut self, disk: &impl Disk, file: &Listed) -> io::Result<()> {
        let (name, has) =
            (copy_of(&file.name), |it: &Contents, part: &Part| it.positions.contains_key(&part.offset));
        if self.0.get(&name).is_some_and(|contents| file.parts.iter().all(|part| has(contents, part))) {
            return Ok(());
        }
        let (original, copy) =
            (disk.block_file(&file.name, OpenMode::Read)?, disk.block_file(&name, OpenMode::Create)?);
        let contents = match self.0.entry(name) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(Contents::read(&copy, &file.parts)?),
        };
        file.parts.iter().try_for_each(|part| {
            if has(contents, part) { Ok(()) } else { contents.append(&original, &copy, *part) }
        })
    }
}

/// `None` if the file is missing or corrupt.
fn read_named(folder: &impl Disk, name: &str) -> Result<Option<(Manifest, Vec<u8>)>, CheckpointError> {
    let Some(file) = open_if_present(folder, name)? else { return Ok(None) };
    let bytes = if_usable(Named(name, &file).read_all())?;
    Ok(bytes.and_then(|bytes| Some((manifest::decode(&bytes).ok()?, bytes))))
}

fn open_if_present<D: Disk>(folder: &D, name: &str) -> Result<Option<D::BlockFile>, CheckpointError> {
    if_intact(folder.block_file(name, OpenMode::Read)).map_err(|error| CheckpointError::io(name, error))
}

/// The manifest, or else its copy, which may be older. Blocks.
pub(super) fn any_manifest(folder: &impl Disk) -> Result<Manifest, CheckpointError> {
    match read_manifest(folder) {
        Err(error) if error.is_corruption() => {
            read_named(folder, &copy_of(MANIFEST))?.map(|(manifest, _)| manifest).ok_or(error)
        }
        read => read.map(|(manifest, _)| manifest),
    }
}

/// A repair of a stopped member's checkpoint from its own copies. It can be repeated after a crash.
#[derive(Debug)]
pub(crate) struct LocalRepair(Plan);

#[derive(Debug)]
enum Plan {
    Manifest(Vec<u8>),
    /// Files with only their damaged parts, and the positions of those in the copies.
    Parts(Vec<(Listed, Vec<u64>)>),
}

/// `None` unless the copies make up for all damage that a start finds in the data directory `disk`, whose log is purged
/// up to `purged`. Writes nothing. Errors: a read has failed, and a retry may find a repair.
pub(crate) async fn plan_repair<R: Runtime>(
    disk: &R::Disk,
    purged: Option<LogPosition>,
) -> Result<Option<LocalRepair>, CheckpointError> {
    let folder = disk.subdirectory(DIRECTORY);
    let reaches_log = move |it: &Manifest| purged.is_none_or(|purged| purged.index <= it.meta.applied.index);
    let plan = move || match read_manifest(&folder) {
        Ok((manifest, _)) if reaches_log(&manifest) => plan_parts(&folder, &manifest),
        Err(error) if !error.is_corruption() => Err(error),
        _ => {
            // An outdated copy is as good as the manifest was then, but only with all of its files.
            let copy = read_named(&folder, &copy_of(MANIFEST))?.filter(|(manifest, _)| reaches_log(manifest));
            let Some((manifest, bytes)) = copy else { return Ok(None) };
            Ok(if_usable(verify_indexes(&folder, &manifest))?.map(|()| Plan::Manifest(bytes)))
        }
    };
    let plan = R::spawn_blocking("checkpoint", plan).await.map_err(|_| CheckpointError::Stopped)??;
    Ok(plan.map(LocalRepair))
}

fn plan_parts(folder: &impl Disk, manifest: &Manifest) -> Result<Option<Plan>, CheckpointError> {
    let (mut damaged, open) = (Vec::new(), |name: &str| folder.block_file(name, OpenMode::Read));
    for mut file in listed_in(manifest) {
        if let Some(original) = open_if_present(folder, &file.name)? {
            for part in std::mem::take(&mut file.parts) {
                let is_intact = part.is_at(&original, part.offset);
                if !is_intact.map_err(|error| CheckpointError::io(&file.name, error))? {
                    file.parts.push(part);
                }
            }
        }
        if !file.parts.is_empty() || if_usable(open_listed(open, &file.name, file.length))?.is_none() {
            let name = copy_of(&file.name);
            let Some(copy) = open_if_present(folder, &name)? else { return Ok(None) };
            let contents =
                Contents::read(&copy, &file.parts).map_err(|error| CheckpointError::io(&name, error))?;
            let positions = file.parts.iter().map(|part| contents.positions.get(&part.offset).copied());
            let Some(positions) = positions.collect() else { return Ok(None) };
            damaged.push((file, positions));
        }
    }
    Ok((!damaged.is_empty()).then_some(Plan::Parts(damaged)))
}

impl LocalRepair {
    /// Whether the damage may also have hit large values, which have no copy.
    pub fn may_lose_values(&self) -> bool {
        matches!(self.0, Plan::Parts(_))
    }

    pub async fn run<R: Runtime>(self, disk: &R::Disk) -> io::Result<()> {
        let folder = disk.subdirectory(DIRECTORY);
        let damaged = match self.0 {
            Plan::Manifest(bytes) => return replace_file(&folder, MANIFEST, bytes).await,
            Plan::Parts(damaged) => damaged,
        };
        let restored = R::spawn_blocking("checkpoint", move || {
            damaged.iter().try_for_each(|(file, positions)| restore_parts(&folder, file, positions))
        });
        restored.await.map_err(|_| io::Error::other("the repair panicked"))??;
        disk.sync_dir(DIRECTORY).await
    }
}

fn restore_parts(folder: &impl Disk, file: &Listed, positions: &[u64]) -> io::Result<()> {
    let copy = folder.block_file(&copy_of(&file.name), OpenMode::Read)?;
    let original = folder.block_file(&file.name, OpenMode::Create)?;
    original.set_len(file.length)?;
    for (part, position) in file.parts.iter().zip(positions) {
        part.read(&copy, *position, |done, step| original.write_all_at(part.offset + done, step))?;
    }
    original.sync()
}
