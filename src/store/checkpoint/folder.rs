//! The numbered files of a checkpoint, from their creation to their removal.
//!
//! A file exists while something *claims* it: the durable manifest, or work that a later manifest may list. After that, a
//! table stays only while a reader holds it (`garbage`). A record refers to its table but does not keep it, because
//! clones of records linger, for example as separators in the persistent trees.

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use super::activity::Activity;
use super::cache::Cache;
use super::error::CheckpointError;
use super::file::{Descriptors, MAX_DESCRIPTORS, OpenFile};
use super::garbage::Space;
use crate::runtime::{BlockFile, Departure, Disk, OpenMode, Runtime, lock};
use crate::store::codec::CodecError;
use crate::store::placeholders::Placeholders;
use crate::types::{KeyValue, Place, Removed};

/// A large store has larger tables, so that it has about this many.
const MANY_TABLES: u64 = 256;
/// Free space, in tables, from which on that of a removed file is not needed at once.
const AMPLE_TABLES: u64 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Table,
    Leases,
    V2,
}

const EXTENSIONS: [&str; 3] = ["table", "leases", "v2"];

impl Kind {
    pub fn name(self, number: u64) -> String {
        format!("{number:016x}.{}", EXTENSIONS[self as usize])
    }
}

/// The number in the name of a file of any kind.
pub(super) fn number_in(name: &str) -> Option<u64> {
    let (stem, _) = name.rsplit_once('.').filter(|(_, extension)| EXTENSIONS.contains(extension))?;
    u64::from_str_radix(stem, 16).ok()
}

/// A file that keeps its name while a clone of this exists.
#[derive(Clone)]
pub(crate) struct Claim {
    pub(super) open: Arc<OpenFile>,
    _token: Arc<()>,
}

/// A file that is not removed yet.
struct Tracked {
    name: String,
    /// `None` if nothing can read it.
    open: Option<Arc<OpenFile>>,
    claim: Weak<()>,
    /// The epoch in which it was first found without a claim.
    unclaimed_in: Option<u64>,
}

impl Tracked {
    /// What a hold must cover to keep this unclaimed file, and its size. `None` if no record refers to it.
    fn removed(&self) -> Option<(Removed, u64)> {
        let open = self.open.as_ref().filter(|open| Arc::strong_count(open) > 1)?;
        let removed =
            Removed { epoch: self.unclaimed_in?, revision: open.first_revision.load(Ordering::Relaxed) };
        Some((removed, open.length.load(Ordering::Relaxed)))
    }
}

pub(super) struct Folder<R: Runtime> {
    pub disk: R::Disk,
    pub placeholders: Arc<Placeholders<R::Disk>>,
    pub activity: Arc<Activity>,
    pub cache: Arc<Cache>,
    descriptors: Arc<Descriptors>,
    least_table_bytes: u64,
    next_number: AtomicU64,
    files: Mutex<Vec<Tracked>>,
}

impl<R: Runtime> Folder<R> {
    /// `names` are the files that `disk` has.
    pub fn new(disk: R::Disk, names: &[String], table_bytes: u64) -> Arc<Self> {
        Folder::with_descriptors(disk, names, table_bytes, Some(MAX_DESCRIPTORS))
    }

    /// A folder that never closes a file, so that records stay readable after it is dropped.
    pub fn detached(disk: R::Disk) -> Arc<Self> {
        Folder::with_descriptors(disk, &[], super::TABLE_BYTES, None)
    }

    fn with_descriptors(
        disk: R::Disk,
        names: &[String],
        table_bytes: u64,
        descriptors: Option<usize>,
    ) -> Arc<Self> {
        let last = names.iter().filter_map(|name| number_in(name)).max().unwrap_or(0);
        let activity = Arc::<Activity>::default();
        Arc::new(Folder {
            descriptors: Descriptors::new(disk.clone(), descriptors),
            placeholders: Placeholders::new(disk.clone()),
            disk,
            cache: Arc::new(Cache::new(R::memory(), activity.packs.clone())),
            activity,
            least_table_bytes: table_bytes,
            next_number: AtomicU64::new(last.saturating_add(1)),
            files: Mutex::default(),
        })
    }

    /// The size at which a table is full, without compression.
    pub fn table_bytes(&self) -> u64 {
        self.table_bytes_after(0)
    }

    /// The same after `unlisted_bytes` that no manifest has yet, as during a restore or a catch-up.
    pub fn table_bytes_after(&self, unlisted_bytes: u64) -> u64 {
        self.least_table_bytes
            .max((self.activity.plain_bytes.load(Ordering::Relaxed) + unlisted_bytes) / MANY_TABLES)
    }

    /// Above the numbers of all files so far.
    pub fn next_number(&self) -> u64 {
        self.next_number.load(Ordering::Relaxed)
    }

    /// Blocks.
    pub fn create(&self, kind: Kind) -> Result<Claim, CheckpointError> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.claim(kind, number, OpenMode::CreateNew)
            .map_err(|error| CheckpointError::io(&kind.name(number), error))
    }

    /// Opens a file that a manifest lists with `length` bytes. Blocks.
    pub fn open(&self, kind: Kind, number: u64, length: u64) -> Result<Claim, CheckpointError> {
        let name = kind.name(number);
        let claim = self.claim(kind, number, OpenMode::Read).map_err(|error| missing(&name, error))?;
        claim.open.length.store(length, Ordering::Relaxed);
        require_length(&name, &*claim.open.descriptor()?, length).map(|()| claim)
    }

    fn claim(&self, kind: Kind, number: u64, mode: OpenMode) -> io::Result<Claim> {
        let (name, token) = (kind.name(number), Arc::new(()));
        let open = self.descriptors.open((number, name.clone()), mode, self.activity.clone())?;
        let claim = Arc::downgrade(&token);
        lock(&self.files).push(Tracked { name, open: Some(open.clone()), claim, unclaimed_in: None });
        Ok(Claim { open, _token: token })
    }

    /// Leaves those numbered files among `names` that were not opened to the next [`Folder::sweep`].
    pub fn give_up_others(&self, names: &[String]) {
        let mut files = lock(&self.files);
        for name in names.iter().filter(|name| number_in(name).is_some()) {
            if !files.iter().any(|file| file.name == *name) {
                files.push(Tracked {
                    name: name.clone(),
                    open: None,
                    claim: Weak::new(),
                    unclaimed_in: None,
                });
            }
        }
    }

    /// Keeps the files that nothing claims now from being removed.
    pub fn spare_unclaimed(&self) {
        lock(&self.files).retain(|file| file.claim.strong_count() > 0);
    }

    /// Moves values to their new places, and lets the cache decide on those that were only in memory. Blocks.
    pub fn settle(&self, placed: Vec<(KeyValue, Place)>) {
        for (record, place) in placed {
            if record.settle(place) {
                self.cache.admit(&record);
            }
        }
    }

    /// Removes the files that nothing claims or holds.
    pub async fn sweep(self: &Arc<Self>) {
        self.activity.garbage.release_values(Vec::new());
        self.activity.packs.forget_unused();
        if lock(&self.files).iter().all(|file| file.claim.strong_count() > 0) {
            self.activity.garbage.hold_tables(&[], self.space(u64::MAX));
            return;
        }
        let (folder, free_bytes) = (self.clone(), self.disk.free_bytes("").await.unwrap_or(u64::MAX));
        let released = R::spawn_blocking("checkpoint", move || folder.release_unused(free_bytes));
        for name in released.await.unwrap_or_default() {
            let departure = match free_bytes / AMPLE_TABLES >= self.table_bytes() {
                true => Departure::RemoveGradually,
                false => Departure::Remove,
            };
            match self.placeholders.retire(&self.disk, &name, departure).await {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    tracing::warn!(%error, file = name, "an unused file of the checkpoint cannot be removed");
                }
                _ => lock(&self.files).retain(|file| file.name != name),
            }
        }
    }

    fn space(&self, free_bytes: u64) -> Space {
        let (live, garbage) = self.activity.live_and_garbage_bytes();
        Space { store_bytes: live + garbage, table_bytes: self.least_table_bytes, free_bytes }
    }

    /// Closes the files that nothing claims or holds, and returns their names. Blocks.
    fn release_unused(&self, free_bytes: u64) -> Vec<String> {
        self.cache.forget_removed();
        let (garbage, mut files) = (&self.activity.garbage, lock(&self.files));
        let (mut unused, mut referred, mut tables) = (Vec::new(), Vec::new(), Vec::new());
        for file in files.iter_mut().filter(|file| file.claim.strong_count() == 0) {
            file.unclaimed_in.get_or_insert_with(|| garbage.holds.epoch());
            let Some(table) = file.removed() else {
                unused.push(file);
                continue;
            };
            mutant!(RecordKeepsTable => continue);
            tables.push(table);
            referred.push(file);
        }
        let are_held = garbage.hold_tables(&tables, self.space(free_bytes));
        unused
            .extend(referred.into_iter().zip(are_held).filter(|(_, is_held)| !is_held).map(|(file, _)| file));
        let (names, open): (Vec<_>, Vec<_>) =
            unused.iter().map(|it| (it.name.clone(), it.open.clone())).unzip();
        drop(files);
        open.iter().flatten().for_each(|open| open.release());
        names
    }
}

/// The error of opening a file that a manifest lists.
pub(super) fn missing(name: &str, error: io::Error) -> CheckpointError {
    if error.kind() != ErrorKind::NotFound {
        return CheckpointError::io(name, error);
    }
    CheckpointError::corrupt(
        name,
        CodecError::Malformed { subject: "file", reason: "it is missing".to_owned() },
    )
}

/// Errors: the file is shorter than `length`.
pub(super) fn require_length(name: &str, file: &dyn BlockFile, length: u64) -> Result<(), CheckpointError> {
    match file.len().map_err(|error| CheckpointError::io(name, error))? {
        found if found >= length => Ok(()),
        found => {
            let (needed, found) = (length as usize, found as usize);
            Err(CheckpointError::corrupt(name, CodecError::Short { subject: "file", needed, found }))
        }
    }
}
