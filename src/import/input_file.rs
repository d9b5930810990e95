//! Files in the format of etcd's storage, which are only read.

use std::cell::Cell;
use std::io;
use std::path::Path;

use crate::bbolt::Source;
use crate::runtime::{BlockFile, FileKind, FileSystem};

/// Progress is logged after this many bytes.
const PROGRESS_BYTES: u64 = 128 << 20;

/// A file that is open for reading.
pub(crate) struct InputFile<F> {
    file: F,
    length: u64,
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
            Ok(InputFile { file, length })
        };
        open().map_err(|error: io::Error| format!("cannot read {}: {error}", path.display()))
    }

    /// The file for one pass over it, which is logged.
    pub(super) fn with_progress(&self) -> impl Source {
        tracing::info!(bytes = self.length, "reading etcd's database");
        Progress { file: self, read: Cell::new(0) }
    }
}

impl<F: BlockFile> Source for InputFile<F> {
    fn file_bytes(&self) -> u64 {
        self.length
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(offset, buffer)
    }
}

struct Progress<'a, S> {
    file: &'a S,
    read: Cell<u64>,
}

impl<S: Source> Source for Progress<'_, S> {
    fn file_bytes(&self) -> u64 {
        self.file.file_bytes()
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let read = self.read.get() + buffer.len() as u64;
        if self.read.replace(read) / PROGRESS_BYTES < read / PROGRESS_BYTES {
            tracing::info!(percent = read * 100 / self.file_bytes(), "reading etcd's database");
        }
        self.file.read(offset, buffer)
    }
}
