//! Opening a redb database in a block file.

use std::fmt;
use std::io;

use redb::Database;

use super::CheckpointError;
use crate::runtime::BlockFile;

/// redb's default is a gigabyte.
const CACHE_BYTES: usize = 4 * 1024 * 1024;

/// A block file as storage of a redb database.
struct Backend<F, N> {
    file: F,
    /// Called after each failed sync. redb does not report all of them.
    on_failed_sync: N,
}

impl<F: BlockFile, N> fmt::Debug for Backend<F, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.fmt(f)
    }
}

impl<F: BlockFile, N: Fn() + Send + Sync + 'static> redb::StorageBackend for Backend<F, N> {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(offset, out)
    }
    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }
    fn sync_data(&self) -> io::Result<()> {
        self.file.sync().map_err(|error| {
            (self.on_failed_sync)();
            // A sync must not be repeated, also if the disk was full. The new error hides the kind of the old one.
            io::Error::other(error)
        })
    }
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write_all_at(offset, data)
    }
}

/// Opens the database in `file`, or creates it in an empty file. `on_failed_sync` is called after each sync
/// that fails from now on.
pub(super) fn open<F: BlockFile>(
    file: F,
    on_failed_sync: impl Fn() + Send + Sync + 'static,
) -> Result<Database, CheckpointError> {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    // redb verifies all page checksums now. Otherwise damage would surface as a panic in a later transaction.
    builder.set_check_integrity_on_open(true);
    mutant!(FreePagesTrusted => builder.set_check_integrity_on_open(false););
    builder.create_with_backend(Backend { file, on_failed_sync }).map_err(CheckpointError::database)
}
