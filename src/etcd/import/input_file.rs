//! Files in the format of etcd's storage, which are only read.
//!
//! A running etcd reuses freed pages, but outside a compaction it only appends to the bucket of keys. A rehearsal
//! therefore copies the other buckets and the path to the last key between two commits, and reads the rest from the file.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use crate::backup::bbolt::{FileError, Source};
use crate::etcd::files::EtcdDatabase;
use crate::runtime::{BlockFile, FileKind, FileSystem};
use crate::types::ValueFile;

/// Progress is logged after this many bytes.
const PROGRESS_BYTES: u64 = 128 << 20;

/// Bytes of a file by their offset and length.
type Pieces = BTreeMap<(u64, usize), Vec<u8>>;

/// Copies of the pages that a running etcd is going to reuse. With them, its database reads as it was when they were
/// copied, until etcd compacts or defragments it.
#[derive(Clone, Debug, Default)]
pub(super) struct Frozen(Arc<Pieces>);

/// A file that is open for reading.
pub(crate) struct InputFile<F> {
    file: Arc<F>,
    path: String,
    length: u64,
    frozen: Frozen,
}

impl<F: BlockFile> InputFile<F> {
    /// Errors: one line with the path.
    pub fn open(host: &impl FileSystem<File = F>, path: &Path) -> Result<Self, String> {
        let open = || {
            if host.status(path).is_ok_and(|found| found.kind == FileKind::Folder) {
                return Err(io::ErrorKind::IsADirectory.into());
            }
            let file = host.open_file(path)?;
            let length = file.len()?;
            Ok(InputFile {
                file: Arc::new(file),
                path: path.display().to_string(),
                length,
                frozen: Frozen::default(),
            })
        };
        open().map_err(|error: io::Error| format!("cannot read {}: {error}", path.display()))
    }

    /// The file with what has been appended since it was opened.
    pub fn grown(self) -> io::Result<Self> {
        Ok(InputFile { length: self.file.len()?, ..self })
    }

    /// Copies the pages that change. `None` if etcd has committed meanwhile.
    pub(super) fn freeze(&self) -> Result<Option<Frozen>, FileError> {
        let pieces = RefCell::new(Pieces::new());
        let copying = Reader(self.length, |offset, buffer: &mut [u8]| {
            Source::read(self, offset, buffer)?;
            pieces.borrow_mut().insert((offset, buffer.len()), buffer.to_vec());
            Ok(())
        });
        let transaction = EtcdDatabase::read_changing_pages(&copying)?;
        let is_whole = EtcdDatabase::transaction(self)? == transaction;
        Ok(is_whole.then(|| Frozen(Arc::new(pieces.into_inner()))))
    }

    /// The file as it was when `frozen` was copied from it.
    pub(super) fn frozen_at(self, frozen: &Frozen) -> Self {
        InputFile { frozen: frozen.clone(), ..self }
    }

    /// The file as a place for imported values, which keeps it open.
    pub fn values(&self) -> Arc<dyn ValueFile> {
        Arc::new(InputFile {
            file: self.file.clone(),
            path: self.path.clone(),
            frozen: self.frozen.clone(),
            ..*self
        })
    }

    /// The file for one pass over it, which is logged.
    pub(super) fn with_progress(&self) -> impl Source {
        tracing::info!(bytes = self.length, "reading etcd's database");
        let total = Cell::new(0);
        Reader(self.length, move |offset, buffer: &mut [u8]| {
            let read = total.get() + buffer.len() as u64;
            if total.replace(read) / PROGRESS_BYTES < read / PROGRESS_BYTES {
                tracing::info!(percent = read * 100 / self.length, "reading etcd's database");
            }
            Source::read(self, offset, buffer)
        })
    }
}

impl<F: BlockFile> Source for InputFile<F> {
    fn file_bytes(&self) -> u64 {
        self.length
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let Some(piece) = self.frozen.0.get(&(offset, buffer.len())) else {
            return self.file.read_exact_at(offset, buffer);
        };
        buffer.copy_from_slice(piece);
        Ok(())
    }
}

impl<F: BlockFile> ValueFile for InputFile<F> {
    fn path(&self) -> &str {
        &self.path
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let copied =
            self.frozen.0.range(..=(offset, usize::MAX)).next_back().and_then(|((start, _), piece)| {
                piece.get(usize::try_from(offset - start).ok()?..)?.get(..buffer.len())
            });
        let Some(copied) = copied else { return self.file.read_exact_at(offset, buffer) };
        buffer.copy_from_slice(copied);
        Ok(())
    }
}

/// The length of a file, and the function that reads it.
struct Reader<F>(u64, F);

impl<F: Fn(u64, &mut [u8]) -> io::Result<()>> Source for Reader<F> {
    fn file_bytes(&self) -> u64 {
        self.0
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        (self.1)(offset, buffer)
    }
}
