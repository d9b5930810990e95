//! Empty files under the names that a running member no longer needs.
//!
//! A program such as `cp -r` lists a folder first, and fails if a name is gone by the time it gets there. Delaying a
//! removal only moves that moment. So a file's space returns at once, but its name stays until the schedule has all of
//! them removed together, which is rare. A start and a graceful stop remove them too.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use crate::runtime::sync::Mutex;
use crate::runtime::sync::atomic::{AtomicBool, Ordering};
use crate::runtime::{Departure, Disk, File, OpenMode, lock};

/// Those of one folder.
pub(crate) struct Placeholders<D: Disk> {
    pub folder: D,
    /// False while a member starts, and in offline commands.
    are_left: AtomicBool,
    names: Mutex<BTreeSet<String>>,
}

impl<D: Disk> Placeholders<D> {
    pub fn new(folder: D) -> Arc<Self> {
        Arc::new(Placeholders { folder, are_left: AtomicBool::new(false), names: Mutex::default() })
    }

    /// From now on, files leave placeholders.
    pub fn begin(&self) {
        self.are_left.store(true, Ordering::Relaxed);
    }

    /// Takes a file from a name that will be used again, so that its placeholder stays while the member runs.
    pub async fn vacate(&self, name: &str, departure: Departure<'_>) -> io::Result<()> {
        match self.are_left.load(Ordering::Relaxed) {
            true => self.folder.vacate(name, departure).await,
            false => departure.carry_out(&self.folder, name).await,
        }
    }

    /// Takes a file from its name for good. `folder` is the handle on whose I/O thread that runs.
    pub async fn retire(&self, folder: &D, name: &str, departure: Departure<'_>) -> io::Result<()> {
        if !self.are_left.load(Ordering::Relaxed) {
            return departure.carry_out(folder, name).await;
        }
        folder.vacate(name, departure).await?;
        lock(&self.names).insert(name.to_owned());
        Ok(())
    }

    /// Whether `name` is [retired](Self::retire).
    pub fn contains(&self, name: &str) -> bool {
        lock(&self.names).contains(name)
    }

    /// Spares a retired name that is needed after all.
    pub fn take_back(&self, name: &str) {
        lock(&self.names).remove(name);
    }

    /// The number of retired names.
    pub fn count(&self) -> usize {
        lock(&self.names).len()
    }

    /// Removes the retired names. One that the disk refuses is left to the next call.
    pub async fn remove_all(&self) {
        for _ in 0..self.count() {
            let Some(name) = lock(&self.names).pop_first() else { return };
            if self.folder.remove(&name).await.is_err_and(|error| error.kind() != ErrorKind::NotFound) {
                lock(&self.names).insert(name);
                return;
            }
        }
    }
}

/// Whether the file `name` is empty.
pub(super) async fn is_placeholder(folder: &impl Disk, name: &str) -> io::Result<bool> {
    Ok(folder.open(name, OpenMode::Read).await?.len().await? == 0)
}
