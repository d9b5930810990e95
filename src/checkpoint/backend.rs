//! Opening a redb database in a block file.

use std::fmt;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use redb::Database;

use super::CheckpointError;
use crate::runtime::BlockFile;

/// redb's default is a gigabyte.
const CACHE_BYTES: usize = 4 * 1024 * 1024;

/// Written bytes after which the file is synced, also inside a transaction. A sync of the log waits for what the same
/// disk has received before it, so that must be little.
const SYNC_BYTES: usize = 1024 * 1024;

/// What is known about the file of a database.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// It is empty, and is going to be filled at once. Speed counts, so it gets no extra syncs.
    New,
    /// It may be damaged.
    Stored,
}

/// A block file as storage of a redb database.
struct Backend<F, N> {
    file: F,
    origin: Origin,
    /// Bytes written since the last sync.
    unsynced: AtomicUsize,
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
        self.unsynced.store(0, Ordering::Relaxed);
        self.file.sync().map_err(|error| {
            (self.on_failed_sync)();
            // A sync must not be repeated, also if the disk was full. The new error hides the kind of the old one.
            io::Error::other(error)
        })
    }
    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if self.origin != Origin::New && self.unsynced.load(Ordering::Relaxed) >= SYNC_BYTES {
            self.sync_data()?;
        }
        self.unsynced.fetch_add(data.len(), Ordering::Relaxed);
        self.file.write_all_at(offset, data)
    }
}

/// Opens the database in `file`, or creates it in an empty file. `on_failed_sync` is called after each sync
/// that fails from now on.
pub(super) fn open<F: BlockFile>(
    file: F,
    origin: Origin,
    on_failed_sync: impl Fn() + Send + Sync + 'static,
) -> Result<Database, CheckpointError> {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    // redb verifies all page checksums now. Otherwise damage would surface as a panic in a later transaction.
    builder.set_check_integrity_on_open(true);
    mutant!(FreePagesTrusted => builder.set_check_integrity_on_open(false););
    let backend = Backend { file, origin, unsynced: AtomicUsize::new(0), on_failed_sync };
    builder.create_with_backend(backend).map_err(CheckpointError::database)
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use redb::StorageBackend;

    use super::*;
    use crate::runtime::lock;

    /// The bytes that each sync has covered, and those since the last one.
    #[derive(Debug)]
    struct Syncs(Mutex<Vec<usize>>);

    impl BlockFile for Syncs {
        fn read_exact_at(&self, _: u64, _: &mut [u8]) -> io::Result<()> {
            Ok(())
        }
        fn write_all_at(&self, _: u64, data: &[u8]) -> io::Result<()> {
            *lock(&self.0).last_mut().expect("never empty") += data.len();
            Ok(())
        }
        fn set_len(&self, _: u64) -> io::Result<()> {
            Ok(())
        }
        fn sync(&self) -> io::Result<()> {
            lock(&self.0).push(0);
            Ok(())
        }
        fn len(&self) -> io::Result<u64> {
            Ok(0)
        }
    }

    #[test]
    fn a_large_save_reaches_the_disk_in_small_parts() {
        let (file, unsynced) = (Syncs(Mutex::new(vec![0])), AtomicUsize::new(0));
        let backend = Backend { file, origin: Origin::Stored, unsynced, on_failed_sync: || {} };
        (0..3 * SYNC_BYTES / 4096).for_each(|_| backend.write(0, &[0; 4096]).expect("written"));
        assert_eq!(*lock(&backend.file.0), [SYNC_BYTES; 3]);
    }
}
