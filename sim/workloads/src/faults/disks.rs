//! Faults of disks: slow, failing, full, rotten.

use serde::{Deserialize, Serialize};
use sim_check::durable_until;
use sim_world::rng::Latency;
use sim_world::{DiskFaults, NodeId, WriteStep};

use super::{Draw, Effect, FaultKind, Inject, Nemesis};

const SLOW_SYNC: Latency = Latency::uniform_us(300_000, 700_000);

fn set_disk_faults(nemesis: &Nemesis, member: u32, faults: DiskFaults, until_ns: u64) {
    let node = NodeId(member);
    nemesis.run.world.disk(node).set_faults(faults);
    let end_ns = nemesis.impair_until(node, until_ns, move |world| world.disk(node).end_faults());
    nemesis.run.world.disk(node).end_delays_at(end_ns.min(nemesis.run.until_ns));
}

/// Makes a member's disk slow, with stalls.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SlowDisk {
    member: u32,
}

impl Inject for SlowDisk {
    fn draw(draw: &mut Draw<'_>) -> Self {
        SlowDisk { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let faults = DiskFaults {
            operation: Latency::Exponential { min_ns: 50_000, mean_ns: 1_000_000 },
            sync: Latency::Exponential { min_ns: 1_000_000, mean_ns: 30_000_000 },
            stall_ppm: 5_000,
            stall_ns: 700_000_000,
            ..DiskFaults::default()
        };
        set_disk_faults(nemesis, self.member, faults, until_ns);
        Some(Effect::Struck)
    }
}

/// Makes each sync of a member's disk take about half a second.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SlowSync {
    member: u32,
}

impl Inject for SlowSync {
    fn draw(draw: &mut Draw<'_>) -> Self {
        SlowSync { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let faults = DiskFaults { sync: SLOW_SYNC, ..DiskFaults::default() };
        set_disk_faults(nemesis, self.member, faults, until_ns);
        Some(Effect::Struck)
    }
}

/// Lets some operations and syncs of a member's disk fail.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DiskError {
    member: u32,
}

impl Inject for DiskError {
    fn draw(draw: &mut Draw<'_>) -> Self {
        DiskError { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let faults = DiskFaults { error_ppm: 5_000, sync_error_ppm: 20_000, ..DiskFaults::default() };
        set_disk_faults(nemesis, self.member, faults, until_ns);
        Some(Effect::Struck)
    }
}

/// Leaves only a few free bytes on a member's disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FullDisk {
    member: u32,
    free_bytes: u64,
    #[serde(default)]
    overwrites: Overwrites,
}

/// What becomes of a write to space that a file has already.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Overwrites {
    #[default]
    Succeed,
    Fail,
    FailInSync,
}

impl Inject for FullDisk {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let (member, free_bytes) = (draw.member(), draw.random.below(64 * 1024));
        // An overwrite takes space only for a moment, so it would rarely fail if some were left.
        match draw.random.below(4) {
            0 => FullDisk { member, free_bytes: 0, overwrites: Overwrites::Fail },
            1 => FullDisk { member, free_bytes: 0, overwrites: Overwrites::FailInSync },
            _ => FullDisk { member, free_bytes, overwrites: Overwrites::Succeed },
        }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let used = nemesis.run.world.disk(NodeId(self.member)).used_bytes();
        let overwrite_fails_in = match self.overwrites {
            Overwrites::Succeed => None,
            Overwrites::Fail => Some(WriteStep::Write),
            Overwrites::FailInSync => Some(WriteStep::Sync),
        };
        let capacity_bytes = Some(used + self.free_bytes);
        let faults = DiskFaults { capacity_bytes, overwrite_fails_in, ..DiskFaults::default() };
        set_disk_faults(nemesis, self.member, faults, until_ns);
        Some(Effect::Struck)
    }
}

/// Kills a member and damages durable bytes of one of its files while it is down. Has no effect if a quorum
/// could lose its data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BitRot {
    member: u32,
    /// Chooses the file, the offset and the bit.
    choice: u64,
}

impl Inject for BitRot {
    fn draw(draw: &mut Draw<'_>) -> Self {
        BitRot { member: draw.member(), choice: draw.random.word() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let (node, world) = (NodeId(self.member), &nemesis.run.world);
        if !world.atlas().claim(node) {
            return None;
        }
        // The member may refuse to start, so it stays impaired.
        nemesis.impair(node);
        nemesis.cluster.start_at(node, until_ns);
        world.kill(node);
        let disk = world.disk(node);
        // Nobody reads these two.
        let mut files = disk.files_with_content();
        files.retain(|path| !path.ends_with("/LOCK") && !path.ends_with("/snap"));
        let path = files.get(self.choice as usize % files.len().max(1));
        let Some((path, image)) = path.and_then(|path| Some((path, disk.synced_image(path)?))) else {
            return Some(Effect::Struck);
        };
        let end = if path.ends_with(".log") { durable_until(path, &image) } else { image.len() };
        if let Some(offset) = (self.choice >> 16).checked_rem(end as u64) {
            world.note(node, &format!("a byte of {path} at {offset} rots"));
            nemesis.run.checks().on_bad_disk(node.0);
            disk.rot(path, offset, 1 << (self.choice >> 8 & 7));
        }
        Some(Effect::Struck)
    }
}

/// Kills a member and damages one of the files of which it has a second copy, or else the index at the end of a table.
/// It must start with all its data, even without peers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RotIndex {
    member: u32,
    /// Chooses the file, the offset and the bit.
    choice: u64,
}

impl Inject for RotIndex {
    fn draw(draw: &mut Draw<'_>) -> Self {
        RotIndex { member: draw.member(), choice: draw.random.word() >> 1 }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let (node, world) = (nemesis.member(self.member)?, &nemesis.run.world);
        let manifest = world.disk(node).files().into_iter().find(|path| path.ends_with("/manifest"))?;
        let (saved, fault, nemesis) =
            (world.disk(node).synced_image(&manifest), self.clone(), nemesis.clone());
        // Copies follow each manifest a moment later.
        world.call_at(world.now_ns() + 2 * nemesis.run.timing.delay_ns(), move |world| {
            let has_copies = world.disk(node).synced_image(&manifest) == saved
                && nemesis.run.checks().is_unharmed(world.now_ns(), node.0);
            if has_copies
                && !nemesis.run.is_over()
                && world.now_ns() < until_ns
                && fault.strike(&nemesis, node, until_ns).is_some()
            {
                nemesis.count_struck(FaultKind::RotIndex);
            }
        });
        Some(Effect::Pending)
    }
}

impl RotIndex {
    fn strike(&self, nemesis: &Nemesis, node: NodeId, until_ns: u64) -> Option<Effect> {
        let world = &nemesis.run.world;
        let disk = world.disk(node);
        let mut files = disk.files_with_content();
        files.retain(|path| ["/manifest", ".table", ".leases", ".v2"].iter().any(|end| path.ends_with(end)));
        let path = files.get(self.choice as usize % files.len().max(1))?;
        let length = disk.synced_image(path)?.len() as u64;
        let reach = if path.ends_with(".table") { length.min(8) } else { length };
        let from_end = (self.choice >> 16).checked_rem(reach)?;
        let is_alone = nemesis.cluster.members.len() == 1;
        // After a failed or full disk, copies may be missing until the next save.
        let may_lack_copies =
            disk.mishaps().has_failed || disk.mishaps().was_full || !nemesis.cluster.is_ready(node);
        if may_lack_copies
            || nemesis.run.checks().has_older_members()
            || !is_alone && !world.atlas().claim_repairable(node)
        {
            return None;
        }
        if !is_alone {
            // It cannot start while no other member answers.
            nemesis.impair(node);
        }
        nemesis.keep_down_until(node, until_ns);
        world.kill(node);
        // The copies are not synced, so a power cut before the kernel has written them would destroy both.
        disk.edit(|tree| tree.sync());
        world.note(node, &format!("a byte of {path} rots"));
        disk.rot(path, length - 1 - from_end, 1 << (self.choice >> 8 & 7));
        Some(Effect::Struck)
    }
}
