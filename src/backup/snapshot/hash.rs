//! The SHA-256 that follows the data of a snapshot file. Files that were copied from a data directory have none.

use std::io;

use aws_lc_rs::digest::{Context, SHA256};

use crate::backup::bbolt::{FileError, Source};

/// Length of the hash.
const HASH_BYTES: u64 = 32;
/// The data of a file is a multiple of this length, so the length of the file tells whether it has a hash.
const SECTOR_BYTES: u64 = 512;
/// Bytes that are read at a time.
const READ_BYTES: u64 = 1024 * 1024;

/// The hash of a file that is being written.
pub(crate) struct FileHash(Context);

impl Default for FileHash {
    fn default() -> Self {
        FileHash(Context::new(&SHA256))
    }
}

impl FileHash {
    pub fn add(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    pub fn finish(self) -> Vec<u8> {
        self.0.finish().as_ref().to_vec()
    }
}

/// A snapshot file without its hash.
pub struct Data<'s, S: Source + ?Sized> {
    file: &'s S,
    has_hash: bool,
}

impl<'s, S: Source + ?Sized> Data<'s, S> {
    /// The data in `file`.
    pub fn of(file: &'s S) -> Self {
        Data { file, has_hash: file.file_bytes() % SECTOR_BYTES == HASH_BYTES }
    }

    /// Compares the data with the hash. Errors: there is no hash, or it is the one of other data.
    pub fn check_hash(&self) -> Result<(), FileError> {
        if !self.has_hash {
            return Err(FileError::Damaged("it has no trailing hash".to_owned()));
        }
        let (mut hash, mut offset, length) = (Context::new(&SHA256), 0, self.file_bytes());
        let mut buffer = Vec::new();
        while offset < length {
            let next = READ_BYTES.min(length - offset);
            buffer.resize(usize::try_from(next).unwrap_or(0), 0);
            self.read(offset, &mut buffer)?;
            hash.update(&buffer);
            offset += next;
        }
        let mut stored = [0; HASH_BYTES as usize];
        self.file.read(length, &mut stored)?;
        if hash.finish().as_ref() != stored {
            return Err(FileError::Damaged("its data does not match its trailing hash".to_owned()));
        }
        Ok(())
    }
}

impl<S: Source + ?Sized> Source for Data<'_, S> {
    fn file_bytes(&self) -> u64 {
        self.file.file_bytes() - if self.has_hash { HASH_BYTES } else { 0 }
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, buffer)
    }
}
