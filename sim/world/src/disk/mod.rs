//! A simulated disk for each node.
//!
//! A power cut loses, keeps or tears unsynced writes. File names are durable only after a sync of their
//! folder. Operations take time and may fail.

mod content;
mod control;
mod handles;
mod paths;
#[cfg(test)]
mod tests;
mod tree;

pub use control::{DiskControl, DiskFaults, Files};
pub use control::{Volume, WriteStep};
pub use handles::{SimDisk, SimLock};
pub use paths::SimAppender;
pub use tree::{Inode, Kind, Tree};

use std::collections::BTreeMap;
use std::io;
use std::ops::{Deref, DerefMut, Range};
use std::sync::{Arc, Mutex, MutexGuard};

use etched::types::allocations::{Owned, unowned};

use super::process_id::ProcessId;
use super::rng::RandomStream;
use super::trace::EventKind;
use super::{Activity, Cause, Fact, Facts, NodeId, WorldState, blocking, lock};
use content::Loss;

/// A file was synced.
#[derive(Clone, Copy, Debug)]
pub struct SyncEvent<'a> {
    /// The node of the disk.
    pub node: NodeId,
    /// The path on the disk by which the file was opened.
    pub path: &'a str,
    /// The durable bytes of the file.
    pub image: &'a [u8],
}

/// Who holds a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Holder {
    process: ProcessId,
    /// The process may take the lock of a [`SimDisk`] again.
    is_shared_in_process: bool,
}

/// What a disk has done wrong so far. Nothing else is a reason to repair its files or to give up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mishaps {
    /// Durable bytes have changed or cannot be read.
    pub has_damaged: bool,
    /// An operation of the node's last process has failed.
    pub has_failed: bool,
    /// Its space was limited.
    pub was_full: bool,
}

struct Medium {
    tree: Tree,
    faults: DiskFaults,
    /// Operations that begin from this time on have the usual delays.
    delays_end_ns: Option<u64>,
    /// Delays and faults without a fault of the nemesis.
    usual: DiskFaults,
    /// The free space that the disk reports, whatever is written.
    reported_free: Option<u64>,
    /// The volume that has no space left.
    full_volume: Option<Volume>,
    /// The bytes of a file that cannot be read.
    unreadable: Option<(Inode, Range<u64>)>,
    /// What becomes of the next write to a table.
    bad_write: Option<BadWrite>,
    operations: u64,
    mishaps: Mishaps,
    /// Whether the next operation fails.
    fails_next: bool,
    /// The process ends for this reason when this many operations have begun.
    end_at: Option<(u64, Cause)>,
    /// That has happened, so all operations fail until the node is started again.
    ended: Option<Cause>,
    locks: BTreeMap<Inode, Holder>,
    delays: RandomStream,
    errors: RandomStream,
    losses: RandomStream,
}

/// The content of a disk takes no memory of the process that writes it.
struct LockedMedium<'a> {
    medium: MutexGuard<'a, Medium>,
    _unowned: Owned,
}

impl Deref for LockedMedium<'_> {
    type Target = Medium;

    fn deref(&self) -> &Medium {
        &self.medium
    }
}

impl DerefMut for LockedMedium<'_> {
    fn deref_mut(&mut self) -> &mut Medium {
        &mut self.medium
    }
}

/// What becomes of a write that the disk has confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadWrite {
    Lost,
    /// It lands at this offset of its file, modulo the length.
    Misdirected(u64),
}

/// One node's disk.
pub(super) struct DiskNode {
    node: u32,
    medium: Mutex<Medium>,
    facts: Facts,
}

impl DiskNode {
    pub fn new(world: &Arc<WorldState>, node: u32) -> Self {
        let stream = |label| world.stream(label, node, 0, 0);
        let medium = Medium {
            tree: Tree::new(NodeId(node).mount_point()),
            faults: world.config.disk.clone(),
            delays_end_ns: None,
            usual: world.config.disk.clone(),
            operations: 0,
            mishaps: Mishaps::default(),
            fails_next: false,
            reported_free: None,
            full_volume: None,
            unreadable: None,
            bad_write: None,
            end_at: None,
            ended: None,
            locks: BTreeMap::new(),
            delays: stream("disk.delay"),
            errors: stream("disk.error"),
            losses: stream("disk.loss"),
        };
        DiskNode { node, medium: Mutex::new(medium), facts: world.config.facts.clone() }
    }

    pub fn reseed(&self, salt: u64) {
        let Medium { delays, errors, losses, .. } = &mut *self.medium();
        [delays, errors, losses].into_iter().for_each(|stream| stream.reseed(salt));
    }

    fn medium(&self) -> LockedMedium<'_> {
        LockedMedium { medium: lock(&self.medium), _unowned: unowned() }
    }

    /// What has ended the last process inside an operation, if anything has.
    pub fn interruption(&self) -> Option<Cause> {
        self.medium().ended.clone()
    }

    pub fn node_started(&self, incarnation: u32) {
        let mut medium = self.medium();
        medium.ended = None;
        medium.mishaps.has_failed = false;
        // A cut that was scheduled before the first start counts the operations after it.
        if incarnation > 1 {
            medium.end_at = None;
        }
    }

    pub fn node_died(&self, power_cut: bool, now_ns: u64) {
        let mut medium = self.medium();
        medium.tree.close_all();
        if power_cut {
            let lost = match medium.lose() {
                Loss::All => "all",
                Loss::None => "none",
                Loss::Some => "some",
            };
            self.facts.add(now_ns, || Fact::PowerCut { node: NodeId(self.node), lost });
        }
    }

    /// Begins an operation: counts it, and fails if the process or the owner has ended.
    fn begin(
        &self,
        world: &Arc<WorldState>,
        owner: Option<ProcessId>,
        what: &str,
        path: &str,
    ) -> io::Result<()> {
        Self::check_owner(world, owner)?;
        if !matches!(what, "read" | "list" | "open" | "lock") {
            world.report_step(self.node, Activity::ChangesDisk);
        }
        let process = world.acting_process(self.node);
        let mut medium = self.medium();
        medium.operations += 1;
        if let Some((_, cause)) = medium.end_at.as_ref().filter(|(at, _)| medium.operations > *at)
            && medium.ended.is_none()
        {
            medium.ended = Some(cause.clone());
            world.doom(process);
        }
        let dead = !world.is_alive(process);
        world.trace(EventKind::Disk, self.node, &(what, path), |line| {
            line.push_str(&format!("{what} {path}"))
        });
        if medium.ended.is_some() || (dead && process != ProcessId::default()) {
            return Err(io::Error::other("the machine has no power"));
        }
        Ok(())
    }

    /// Fails if the process that opened the file has ended.
    fn check_owner(world: &WorldState, owner: Option<ProcessId>) -> io::Result<()> {
        if owner.is_some_and(|owner| !world.is_alive(owner)) {
            return Err(io::Error::other("the process that opened it has ended"));
        }
        Ok(())
    }

    /// Waits for the delay of an operation, and for as long as the disk hangs.
    async fn wait(&self, world: &Arc<WorldState>, ns: u64) {
        world.sleep_true(ns).await;
        while self.medium().faults.is_hung {
            world.sleep_true(50_000_000).await;
        }
    }

    /// Draws the delay of an operation and its error, if it fails. An ended process draws nothing, so that
    /// its remaining handles do not change the delays and errors of the next process.
    fn delay(
        &self,
        world: &WorldState,
        owner: Option<ProcessId>,
        sync: bool,
    ) -> io::Result<(u64, Option<io::Error>)> {
        Self::check_owner(world, owner)?;
        let mut medium = self.medium();
        let medium = &mut *medium;
        let has_ended = |end_ns| world.true_now() + blocking::elapsed_ns() >= end_ns;
        let delays = if medium.delays_end_ns.is_some_and(has_ended) { &medium.usual } else { &medium.faults };
        let latency = if sync { delays.sync } else { delays.operation };
        let mut ns = latency.draw(&mut medium.delays);
        if medium.errors.chance_ppm(delays.stall_ppm) {
            ns += delays.stall_ns;
        }
        let ppm = if sync { medium.faults.sync_error_ppm } else { medium.faults.error_ppm };
        let failed = medium.errors.chance_ppm(ppm) | std::mem::take(&mut medium.fails_next);
        medium.mishaps.has_failed |= failed;
        Ok((ns, failed.then(|| io::Error::other("simulated I/O error"))))
    }
}

fn no_space() -> io::Error {
    io::Error::new(io::ErrorKind::StorageFull, "no space left on the simulated disk")
}

impl Medium {
    fn is_on_full_volume(&self, path: &str) -> bool {
        self.full_volume.is_some_and(|full| full == Volume::of(path))
    }

    /// Fails if the disk has no space for a file of `length` bytes.
    fn check_growth(&self, id: usize, length: u64) -> io::Result<()> {
        let Some(capacity) = self.faults.capacity_bytes else { return Ok(()) };
        let growth = length.saturating_sub(self.tree.content(id).length());
        if growth > 0 && self.tree.used_bytes() + growth > capacity {
            return Err(no_space());
        }
        Ok(())
    }

    /// The error of `step`, if the disk has no space for a copy of the `bytes` of a file.
    fn check_overwrite(&self, step: WriteStep, id: usize, bytes: Range<u64>) -> Option<io::Error> {
        let capacity = self.faults.capacity_bytes.filter(|_| self.faults.overwrite_fails_in == Some(step))?;
        let copied = bytes.end.min(self.tree.content(id).length()).saturating_sub(bytes.start);
        let fails = copied > 0 && self.tree.used_bytes() + copied > capacity;
        fails.then(no_space)
    }

    fn fail_sync(&mut self, id: usize) {
        self.tree.content_mut(id).fail_sync(&mut self.losses);
    }

    /// The power was cut: decides which unsynced changes are lost.
    fn lose(&mut self) -> Loss {
        let loss = match self.losses.below(4) {
            0 => Loss::All,
            1 => Loss::None,
            _ => Loss::Some,
        };
        self.tree.lose(loss, &mut self.losses);
        loss
    }
}
