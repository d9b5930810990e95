//! One numbered file of a checkpoint. Only a few have a descriptor at a time; the others are opened when they are read.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use super::activity::Activity;
use super::error::CheckpointError;
use crate::runtime::{BlockFile, Disk, OpenMode, is_disk_full, lock};
use crate::types::{PackCache, RELEASED, ValueFile};

/// The descriptors that a member keeps open. Reads and writes in progress may each have one more.
pub(super) const MAX_DESCRIPTORS: usize = if cfg!(any(test, mutants)) { 8 } else { 64 };

/// A writer must keep it from its first write to its sync, or an error of the write-back could go unreported.
pub(super) type Descriptor = Arc<dyn BlockFile>;
type Opener = Box<dyn Fn(&str, OpenMode) -> io::Result<Descriptor> + Send + Sync>;

/// Opens the files of one folder, and closes the one that was opened first when there are too many.
pub(super) struct Descriptors {
    folder: String,
    opener: Opener,
    /// `None` if the files stay open for as long as records refer to them.
    capacity: Option<usize>,
    open: Mutex<VecDeque<Weak<OpenFile>>>,
}

impl Descriptors {
    pub fn new(disk: impl Disk, capacity: Option<usize>) -> Arc<Self> {
        let folder = disk.display();
        let opener: Opener = Box::new(move |name, mode| Ok(Arc::new(disk.block_file(name, mode)?)));
        Arc::new(Descriptors { folder, opener, capacity, open: Mutex::default() })
    }

    /// Blocks.
    pub fn open(
        self: &Arc<Self>,
        (number, name): (u64, String),
        mode: OpenMode,
        activity: Arc<Activity>,
    ) -> io::Result<Arc<OpenFile>> {
        let descriptor = (self.opener)(&name, mode)?;
        let file = Arc::new_cyclic(|this| OpenFile {
            number,
            path: format!("{}/{name}", self.folder),
            name,
            mode: if mode == OpenMode::Read { mode } else { OpenMode::Write },
            state: Mutex::new(State::Open(descriptor)),
            length: AtomicU64::new(0),
            first_revision: AtomicI64::new(i64::MAX),
            is_damaged: AtomicBool::new(false),
            this: this.clone(),
            descriptors: Arc::downgrade(self),
            activity,
        });
        self.admit(&file);
        Ok(file)
    }

    fn admit(&self, file: &OpenFile) {
        let Some(capacity) = self.capacity else { return };
        let mut open = lock(&self.open);
        open.push_back(file.this.clone());
        let oldest = if open.len() > capacity { open.pop_front() } else { None };
        drop(open);
        oldest.iter().for_each(close);
    }
}

impl Drop for Descriptors {
    fn drop(&mut self) {
        lock(&self.open).iter().for_each(close);
    }
}

fn close(file: &Weak<OpenFile>) {
    let Some(file) = file.upgrade() else { return };
    let mut state = lock(&file.state);
    if matches!(*state, State::Open(_)) {
        *state = State::Closed;
    }
}

enum State {
    Open(Descriptor),
    Closed,
    /// For good: the folder removes the file.
    Released,
}

/// A file that records can refer to. The folder alone decides how long it exists.
pub(super) struct OpenFile {
    pub number: u64,
    pub name: String,
    path: String,
    /// For opening it again.
    mode: OpenMode,
    state: Mutex<State>,
    /// Of a table.
    pub length: AtomicU64,
    /// The oldest main revision that has its value here.
    pub first_revision: AtomicI64,
    /// Whether it is corrupt in a way that a rewrite would repair.
    is_damaged: AtomicBool,
    this: Weak<OpenFile>,
    /// Weak, because it has the directory and its lock.
    descriptors: Weak<Descriptors>,
    activity: Arc<Activity>,
}

impl OpenFile {
    pub fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Relaxed)
    }

    pub fn failed(&self, error: io::Error) -> CheckpointError {
        CheckpointError::io(&self.name, error)
    }

    /// Notes that a record of main revision `revision` has its value here.
    pub fn note_value(&self, revision: i64) {
        self.first_revision.fetch_min(revision, Ordering::Relaxed);
    }

    /// Blocks.
    pub fn descriptor(&self) -> Result<Descriptor, CheckpointError> {
        self.open().map_err(|error| self.failed(error))
    }

    fn open(&self) -> io::Result<Descriptor> {
        // Dropped after the lock, because the last reference closes all files.
        let descriptors = self.descriptors.upgrade();
        let mut state = lock(&self.state);
        let descriptors = match &*state {
            State::Open(descriptor) => return Ok(descriptor.clone()),
            State::Released => return Err(released()),
            State::Closed => {
                descriptors.as_ref().ok_or_else(|| io::Error::other("the member has stopped"))?
            }
        };
        sometimes!("a table is opened again");
        let descriptor = (descriptors.opener)(&self.name, self.mode).map_err(|error| match error.kind() {
            ErrorKind::NotFound => io::Error::new(ErrorKind::InvalidData, "it is missing"),
            _ => error,
        })?;
        *state = State::Open(descriptor.clone());
        drop(state);
        descriptors.admit(self);
        Ok(descriptor)
    }

    /// Syncs what was written through `descriptor`. After an error, none of that may be used.
    pub fn sync(&self, descriptor: &Descriptor) -> Result<(), CheckpointError> {
        descriptor.sync().map_err(|error| self.failed(of_discarded_file(error)))
    }

    /// Closes the file before its removal. Later reads fail. Blocks.
    pub fn release(&self) {
        *lock(&self.state) = State::Released;
        if let Some(descriptors) = self.descriptors.upgrade() {
            lock(&descriptors.open).retain(|open| !open.ptr_eq(&self.this));
        }
    }
}

fn released() -> io::Error {
    io::Error::new(RELEASED, "it was removed after a compaction")
}

/// A failed sync must not be repeated, also if the disk was full. The new error hides the kind of the old one.
pub(super) fn unrepeatable(error: io::Error) -> io::Error {
    io::Error::other(error)
}

/// The error of a sync whose caller discards what it has written, and so can begin anew once the disk has space.
pub(super) fn of_discarded_file(error: io::Error) -> io::Error {
    if is_disk_full(&error) { error } else { unrepeatable(error) }
}

impl ValueFile for OpenFile {
    fn path(&self) -> &str {
        &self.path
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let read = self.open()?.read_exact_at(offset, buffer);
        // A removed file may shrink under a read, which must not be mistaken for damage.
        if matches!(*lock(&self.state), State::Released) { Err(released()) } else { read }
    }

    fn read_if_cached(&self, offset: u64, buffer: &mut [u8]) -> bool {
        // The lock is kept, so that this thread never closes the file, which may take long.
        let Ok(state) = self.state.try_lock() else { return false };
        matches!(&*state, State::Open(descriptor) if descriptor.read_if_cached(offset, buffer))
    }

    fn read_ahead(&self, bytes: Range<u64>) {
        // The read itself reports an error.
        if let Ok(descriptor) = self.open() {
            descriptor.read_ahead(bytes.start, bytes.end - bytes.start);
        }
    }

    fn note_hit(&self) {
        self.activity.hits.increment();
    }

    fn pack_cache(&self) -> Option<&PackCache> {
        Some(&self.activity.packs)
    }

    fn note_damage(&self) {
        if !self.is_damaged.swap(true, Ordering::Relaxed) {
            sometimes!("a corrupt file of the checkpoint is to be written anew");
            tracing::error!(file = self.path, "{}", CheckpointError::WRITTEN_ANEW);
        }
        self.activity.rewrite_due.notify_one();
    }
}
