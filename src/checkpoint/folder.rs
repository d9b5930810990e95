//! The numbered files of a checkpoint, from their creation to their removal.
//!
//! A file keeps its name while something *claims* it: the durable manifest, or work that a later manifest may list. It
//! stays open while a record has its value there, so an old view can still read a table that was removed.

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use super::activity::Activity;
use super::cache::Cache;
use super::error::CheckpointError;
use crate::codec::CodecError;
use crate::runtime::{BlockFile, Disk, OpenMode, Runtime, lock};
use crate::types::{KeyValue, Place, ValueFile};

/// A large store has larger tables, so that it needs about this many file descriptors.
const MANY_TABLES: u64 = 256;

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

/// An open file.
pub(super) struct OpenFile {
    pub number: u64,
    pub name: String,
    path: String,
    pub file: Box<dyn BlockFile>,
    /// Whether it is corrupt in a way that a rewrite would repair.
    is_damaged: AtomicBool,
    activity: Arc<Activity>,
}

impl OpenFile {
    pub fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    pub fn failed(&self, error: io::Error) -> CheckpointError {
        CheckpointError::io(&self.name, error)
    }

    pub fn sync(&self) -> Result<(), CheckpointError> {
        self.file.sync().map_err(|error| self.failed(unrepeatable(error)))
    }
}

/// A failed sync must not be repeated, also if the disk was full. The new error hides the kind of the old one.
pub(super) fn unrepeatable(error: io::Error) -> io::Error {
    io::Error::other(error)
}

impl ValueFile for OpenFile {
    fn path(&self) -> &str {
        &self.path
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(offset, buffer)
    }

    fn note_hit(&self) {
        self.activity.hits.increment();
    }

    fn note_damage(&self) {
        if !self.is_damaged.swap(true, Ordering::Relaxed) {
            tracing::error!(file = self.path, "{}", CheckpointError::WRITTEN_ANEW);
        }
        self.activity.rewrite_due.notify_one();
    }
}

/// A file that keeps its name while a clone of this exists.
#[derive(Clone)]
pub(super) struct Claim {
    pub open: Arc<OpenFile>,
    _token: Arc<()>,
}

/// A file that is not closed and removed yet.
struct Tracked {
    /// `None` once it is removed.
    name: Option<String>,
    open: Option<Arc<OpenFile>>,
    claim: Weak<()>,
}

pub(super) struct Folder<R: Runtime> {
    pub disk: R::Disk,
    pub activity: Arc<Activity>,
    pub cache: Arc<Cache>,
    least_table_bytes: u64,
    next_number: AtomicU64,
    files: Mutex<Vec<Tracked>>,
}

impl<R: Runtime> Folder<R> {
    /// `names` are the files that `disk` has.
    pub fn new(disk: R::Disk, names: &[String], table_bytes: u64) -> Arc<Self> {
        let last = names.iter().filter_map(|name| number_in(name)).max().unwrap_or(0);
        Arc::new(Folder {
            disk,
            activity: Arc::default(),
            cache: Arc::new(Cache::new(R::memory())),
            least_table_bytes: table_bytes,
            next_number: AtomicU64::new(last.saturating_add(1)),
            files: Mutex::default(),
        })
    }

    /// The size at which a table is full.
    pub fn table_bytes(&self) -> u64 {
        self.table_bytes_after(0)
    }

    /// The same after `unlisted_bytes` that no manifest has yet, as during a restore or a catch-up.
    pub fn table_bytes_after(&self, unlisted_bytes: u64) -> u64 {
        self.least_table_bytes.max((self.activity.live_and_garbage_bytes().0 + unlisted_bytes) / MANY_TABLES)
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
        require_length(&name, &*claim.open.file, length).map(|()| claim)
    }

    fn claim(&self, kind: Kind, number: u64, mode: OpenMode) -> io::Result<Claim> {
        let (name, token) = (kind.name(number), Arc::new(()));
        let open = Arc::new(OpenFile {
            number,
            path: format!("{}/{name}", self.disk.display()),
            file: Box::new(self.disk.block_file(&name, mode)?),
            name: name.clone(),
            is_damaged: AtomicBool::new(false),
            activity: self.activity.clone(),
        });
        lock(&self.files).push(Tracked {
            name: Some(name),
            open: Some(open.clone()),
            claim: Arc::downgrade(&token),
        });
        Ok(Claim { open, _token: token })
    }

    /// Leaves those numbered files among `names` that were not opened to the next [`Folder::sweep`].
    pub fn give_up_others(&self, names: &[String]) {
        let mut files = lock(&self.files);
        for name in names.iter().filter(|name| number_in(name).is_some()) {
            if !files.iter().any(|file| file.name.as_ref() == Some(name)) {
                files.push(Tracked { name: Some(name.clone()), open: None, claim: Weak::new() });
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
                self.cache.admit_saved(&record);
            }
        }
    }

    /// Removes the files that nothing claims, and closes those that nothing reads. Returns whether some are left.
    pub async fn sweep(self: &Arc<Self>) -> bool {
        let unclaimed = |file: &&Tracked| file.claim.strong_count() == 0;
        let names: Vec<String> =
            lock(&self.files).iter().filter(unclaimed).filter_map(|it| it.name.clone()).collect();
        for name in names {
            match self.disk.remove(&name).await {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    tracing::warn!(%error, file = name, "an unused file of the checkpoint cannot be removed");
                }
                _ => {
                    lock(&self.files).iter_mut().for_each(|file| drop(file.name.take_if(|own| *own == name)))
                }
            }
        }
        if !lock(&self.files).iter().any(|file| unclaimed(&file)) {
            return false;
        }
        // Closing a removed file frees its blocks, which takes long on some disks.
        let folder = self.clone();
        let closed = R::spawn_blocking("checkpoint", move || {
            folder.cache.forget_removed();
            let is_unused = |file: &mut Tracked| {
                file.name.is_none() && file.open.as_ref().is_none_or(|open| Arc::strong_count(open) == 1)
            };
            let unused: Vec<Tracked> = lock(&folder.files).extract_if(.., is_unused).collect();
            drop(unused);
        });
        closed.await.is_ok() && lock(&self.files).iter().any(|file| unclaimed(&file))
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
