//! Spares: the files of purged segments. Some are kept for reuse, and the rest are deleted in the background.
//!
//! Deleting a segment takes tens of milliseconds on a disk that discards freed blocks, and one purge can release dozens.
//! The log must not wait for that.

use std::io::ErrorKind::NotFound;
use std::sync::Arc;

use crate::runtime::channel::oneshot;
use crate::runtime::{Departure, Disk, Runtime, Task, is_disk_full};
use crate::store::placeholders::Placeholders;

pub(super) struct Spares<R: Runtime> {
    /// Their handle of the log's folder has another I/O thread than the writer's.
    pub(super) placeholders: Arc<Placeholders<R::Disk>>,
    names: Vec<String>,
    /// Number of spares to keep.
    limit: usize,
    /// The latest deletion, which waits for the earlier ones.
    deletion: Option<Task<()>>,
}

impl<R: Runtime> Spares<R> {
    /// A `max_wals` of 0 keeps all.
    pub(super) fn new(disk: R::Disk, names: Vec<String>, max_wals: usize) -> Self {
        let limit = if max_wals == 0 { usize::MAX } else { max_wals };
        Spares { placeholders: Placeholders::new(disk), names, limit, deletion: None }
    }

    pub(super) fn add(&mut self, name: String) {
        self.names.push(name);
    }

    pub(super) fn take(&mut self) -> Option<String> {
        self.names.pop()
    }

    /// Begins to delete the spares beyond the limit.
    pub(super) fn delete_surplus(&mut self) {
        if self.names.len() > self.limit {
            sometimes!("a purge releases more segments than are kept");
            self.delete_from(self.limit, None);
        }
    }

    /// Begins to delete all spares, and tells `done` when none is left.
    pub(super) fn delete_all(&mut self, done: oneshot::Sender<()>) {
        self.delete_from(0, Some(done));
    }

    /// Begins to delete all spares, because the disk is full.
    pub(super) fn give_up(&mut self) {
        if !self.names.is_empty() {
            self.delete_from(0, None);
        }
    }

    fn delete_from(&mut self, first: usize, done: Option<oneshot::Sender<()>>) {
        let (placeholders, names, earlier) =
            (self.placeholders.clone(), self.names.split_off(first), self.deletion.take());
        self.deletion = Some(R::spawn("wal spares", async move {
            if let Some(earlier) = earlier {
                let _ = earlier.await;
            }
            let disk = &placeholders.folder;
            for name in names {
                while let Err(error) = placeholders.retire(disk, &name, Departure::Remove).await
                    && error.kind() != NotFound
                {
                    // With copy on write, even that takes space.
                    if !is_disk_full(&error) {
                        R::crash(&format!("log {}: deleting {name} failed: {error}", disk.display()));
                    }
                    R::sleep(super::FULL_DISK_PAUSE).await;
                }
            }
            if let Some(done) = done {
                // Fails if the caller was dropped.
                let _ = done.send(());
            }
        }));
    }
}
