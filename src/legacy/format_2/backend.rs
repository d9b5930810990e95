//! Opening a redb database in a block file.

use std::io;

use redb::{BackendError, Database};

use super::error::failure;
use crate::runtime::BlockFile;
use crate::store::checkpoint::CheckpointError;

/// redb's default is a gigabyte.
const CACHE_BYTES: usize = 4 * 1024 * 1024;

/// A block file as storage of a redb database.
#[derive(Debug)]
struct Backend<F> {
    file: F,
}

impl<F: BlockFile> redb::StorageBackend for Backend<F> {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.len()?)
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.file.read_exact_at(offset, out)?)
    }
    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        Ok(self.file.set_len(length)?)
    }
    fn sync_data(&self) -> Result<(), BackendError> {
        // A sync must not be repeated, also if the disk was full. The new error hides the kind of the old one.
        Ok(self.file.sync().map_err(io::Error::other)?)
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.file.write_all_at(offset, data)?)
    }
}

/// Opens the database in `file`, or creates it in an empty file.
pub(super) fn open<F: BlockFile>(file: F) -> Result<Database, CheckpointError> {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    // redb verifies all page checksums now. Otherwise damage would surface as a panic in a later transaction.
    builder.set_check_integrity_on_open(true);
    builder.create_with_backend(Backend { file }).map_err(failure)
}
