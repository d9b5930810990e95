//! The content of a disk in memory, and the effect of a power cut on it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use crate::runtime::OpenMode;

const SECTOR_BYTES: usize = 512;

/// Effect of a power cut on changes that were not synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// All are lost.
    All,
    /// All are kept.
    None,
    /// Each sector and each name is kept or lost at random, with this seed.
    Some(u64),
}

/// Number of a file. All names and open handles of the file share it.
pub type FileId = Arc<u64>;

pub struct Content {
    id: FileId,
    /// Bytes that survive a power cut.
    pub durable: Vec<u8>,
    /// Bytes that readers see.
    pub current: Vec<u8>,
    /// Changes since the last sync.
    pub pending: Vec<Change>,
}

pub enum Change {
    /// Offset and bytes.
    Write(usize, Vec<u8>),
    Length(usize),
}

pub enum NameChange {
    Set(String, FileId),
    Remove(String),
}

#[derive(Default)]
pub struct Medium {
    contents: BTreeMap<u64, Content>,
    /// Number of files so far.
    created: u64,
    pub names: BTreeMap<String, FileId>,
    pub durable_names: BTreeMap<String, FileId>,
    pending_names: Vec<NameChange>,
    pub operations: u64,
    /// Whether files cannot grow.
    pub is_full: bool,
    /// Whether a full disk also fails syncs, which then lose their changes.
    pub fails_full_syncs: bool,
    /// Number of the operation at which the disk becomes full.
    pub fills_at: Option<u64>,
    /// The number of block reads that succeed before one fails.
    pub good_reads: Option<u64>,
    /// Number of the operation during which the power fails.
    pub fails_at: Option<u64>,
}

fn off() -> io::Error {
    io::Error::other("the power is off")
}

impl Medium {
    /// Errors: the disk has been taken from the node that holds the id.
    pub fn content(&mut self, id: &FileId) -> io::Result<&mut Content> {
        self.contents.get_mut(id).ok_or_else(off)
    }

    /// Changes a file's content behind the back of the node.
    pub fn change_directly(&mut self, path: &str, change: impl FnOnce(&mut Content)) {
        let id = self.names[path].clone();
        if let Some(content) = self.contents.get_mut(&id) {
            change(content);
        }
    }

    pub fn used_bytes(&self) -> usize {
        self.contents.values().map(|content| content.current.len()).sum()
    }

    /// Frees files without a name or an open handle.
    fn free_removed(&mut self) {
        self.contents.retain(|_, content| Arc::strong_count(&content.id) > 1);
    }

    /// Counts one operation. Fails if the power is off. Returns true if it fails during this operation.
    pub fn step(&mut self) -> io::Result<bool> {
        self.operations += 1;
        self.is_full |= self.fills_at.take_if(|at| *at == self.operations).is_some();
        match self.fails_at {
            Some(at) if self.operations > at => Err(off()),
            Some(at) => Ok(self.operations == at),
            None => Ok(false),
        }
    }

    pub fn ended(last: bool) -> io::Result<()> {
        if last { Err(off()) } else { Ok(()) }
    }

    fn apply(bytes: &mut Vec<u8>, change: &Change) {
        match change {
            Change::Write(offset, data) => {
                if bytes.len() < offset + data.len() {
                    bytes.resize(offset + data.len(), 0);
                }
                bytes[*offset..offset + data.len()].copy_from_slice(data);
            }
            Change::Length(length) => bytes.resize(*length, 0),
        }
    }

    fn apply_name(names: &mut BTreeMap<String, FileId>, change: &NameChange) {
        match change {
            NameChange::Set(name, id) => {
                names.retain(|_, other| other != id);
                names.insert(name.clone(), id.clone());
            }
            NameChange::Remove(name) => {
                names.remove(name);
            }
        }
    }

    pub fn change(&mut self, id: &FileId, change: Change) -> io::Result<()> {
        let last = self.step()?;
        let is_full = self.is_full;
        let content = self.content(id)?;
        let end = match &change {
            Change::Write(offset, data) => offset + data.len(),
            Change::Length(length) => *length,
        };
        if is_full && end > content.current.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Self::apply(&mut content.current, &change);
        content.pending.push(change);
        Self::ended(last)
    }

    pub fn sync(&mut self, id: &FileId) -> io::Result<()> {
        Self::ended(self.step()?)?;
        let fails = self.is_full && self.fails_full_syncs;
        let content = self.content(id)?;
        if fails {
            content.pending.clear();
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        for change in std::mem::take(&mut content.pending) {
            Self::apply(&mut content.durable, &change);
        }
        Ok(())
    }

    pub fn change_name(&mut self, change: NameChange) -> io::Result<()> {
        let last = self.step()?;
        Self::apply_name(&mut self.names, &change);
        self.pending_names.push(change);
        Self::ended(last)
    }

    pub fn open(&mut self, name: String, mode: OpenMode) -> io::Result<FileId> {
        match (self.names.get(&name), mode) {
            (Some(_), OpenMode::CreateNew) => Err(io::ErrorKind::AlreadyExists.into()),
            (Some(id), _) => Ok(id.clone()),
            (None, OpenMode::Read | OpenMode::Write) => Err(io::ErrorKind::NotFound.into()),
            (None, OpenMode::Create | OpenMode::CreateNew) => {
                let id = Arc::new(self.created);
                self.created += 1;
                let content =
                    Content { id: id.clone(), durable: Vec::new(), current: Vec::new(), pending: Vec::new() };
                self.contents.insert(*id, content);
                self.change_name(NameChange::Set(name, id.clone()))?;
                Ok(id)
            }
        }
    }

    /// Makes the names in `folder` durable, without those in its subfolders.
    pub fn sync_names(&mut self, folder: &str) {
        for change in std::mem::take(&mut self.pending_names) {
            let (NameChange::Set(name, _) | NameChange::Remove(name)) = &change;
            if name.strip_prefix(folder).is_some_and(|name| !name.contains('/')) {
                Self::apply_name(&mut self.durable_names, &change);
            } else {
                self.pending_names.push(change);
            }
        }
        self.free_removed();
    }

    pub fn cut(&mut self, loss: Loss) {
        let mut random = match loss {
            Loss::Some(seed) => seed,
            _ => 0,
        };
        let mut kept = || match loss {
            Loss::All => false,
            Loss::None => true,
            Loss::Some(_) => draw(&mut random).is_multiple_of(2),
        };
        for content in self.contents.values_mut() {
            let mut bytes = std::mem::take(&mut content.durable);
            for change in content.pending.drain(..) {
                match change {
                    Change::Write(offset, data) => {
                        let mut at = 0;
                        while at < data.len() {
                            let end = (at + SECTOR_BYTES - (offset + at) % SECTOR_BYTES).min(data.len());
                            if kept() {
                                Self::apply(&mut bytes, &Change::Write(offset + at, data[at..end].to_vec()));
                            }
                            at = end;
                        }
                    }
                    length @ Change::Length(_) if kept() => Self::apply(&mut bytes, &length),
                    Change::Length(_) => {}
                }
            }
            content.durable = bytes.clone();
            content.current = bytes;
        }
        let mut names = std::mem::take(&mut self.durable_names);
        for change in std::mem::take(&mut self.pending_names) {
            if kept() {
                Self::apply_name(&mut names, &change);
            }
        }
        self.durable_names = names.clone();
        self.names = names;
        self.fails_at = None;
        self.operations = 0;
        self.free_removed();
    }
}

/// A random number (splitmix64).
pub fn draw(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut z = *state;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}
