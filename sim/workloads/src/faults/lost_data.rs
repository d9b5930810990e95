//! Disks that lose durable data: empty, replaced by an old copy, or without the last write. The other members must
//! refuse a member that has forgotten what it acknowledged.

use serde::{Deserialize, Serialize};
use sim_check::last_batch;
use sim_world::{DiskControl, NodeId};

use super::{Draw, Effect, FaultKind, Inject, Nemesis};

/// Kills a member, changes its disk and starts the member at `until_ns`. Has no effect if more than a minority
/// would lose data.
fn lose(nemesis: &Nemesis, member: u32, until_ns: u64, change: impl FnOnce(&DiskControl)) -> Option<Effect> {
    let (node, world) = (NodeId(member), &nemesis.run.world);
    if !world.atlas().claim(node) {
        return None;
    }
    nemesis.impair(node);
    nemesis.cluster.start_at(node, until_ns);
    world.kill(node);
    let disk = world.disk(node);
    change(&disk);
    let files = disk.files().into_iter().filter_map(|path| Some((path.clone(), disk.synced_image(&path)?)));
    nemesis.run.checks().on_disk_replaced(node.0, files.collect());
    Some(Effect::Struck)
}

/// Brings a member back with an empty data directory, or after `rm -rf member` has left only the links.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Wipe {
    member: u32,
    #[serde(default)]
    leaves_links: bool,
}

impl Inject for Wipe {
    fn draw(draw: &mut Draw<'_>) -> Self {
        Wipe { member: draw.member(), leaves_links: draw.random.coin() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        lose(nemesis, self.member, until_ns, |disk| {
            let mut left = disk.synced_files();
            left.retain(|path, _| self.leaves_links && path.ends_with('@') && !path.contains('/'));
            disk.set_files(&left);
        })
    }
}

/// Log entries that a copy may hold beyond the commit index of its member.
const UNCOMMITTED: u64 = 64;

/// Whether all other members know that `node` has acknowledged more than the first `entries` of the log and
/// [`UNCOMMITTED`]. Nobody can tell a newer copy from the original (docs/operate/members.md).
fn is_recognised(nemesis: &Nemesis, node: NodeId, entries: u64) -> bool {
    let Some(id) = nemesis.cluster.node(node).map(|open| open.member_id()) else { return false };
    nemesis.cluster.members.iter().filter(|other| **other != node).all(|other| {
        let members = nemesis.cluster.node(*other).map(|open| open.inspect().members());
        let own = members.into_iter().flatten().find(|member| member.id == id);
        own.is_some_and(|own| own.acknowledged > entries + UNCOMMITTED)
    })
}

/// Brings a member back with the data directory that it had at the beginning of the fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OldCopy {
    member: u32,
}

impl Inject for OldCopy {
    fn draw(draw: &mut Draw<'_>) -> Self {
        OldCopy { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let (member, world) = (self.member, &nemesis.run.world);
        let copy = world.disk(NodeId(member)).copy();
        let entries = nemesis.cluster.committed(NodeId(member));
        let nemesis = nemesis.clone();
        world.call_at(until_ns, move |world| {
            let is_due = !nemesis.run.is_over() && is_recognised(&nemesis, NodeId(member), entries);
            if is_due && lose(&nemesis, member, world.now_ns(), |disk| disk.restore(copy)).is_some() {
                nemesis.count_struck(FaultKind::OldCopy);
            }
        });
        Some(Effect::Pending)
    }
}

/// Kills a member and damages the last batch of its log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DamagedTail {
    member: u32,
}

impl Inject for DamagedTail {
    fn draw(draw: &mut Draw<'_>) -> Self {
        DamagedTail { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        lose(nemesis, self.member, until_ns, |disk| {
            let last_segment = disk.files().into_iter().rfind(|path| path.ends_with(".log"));
            let Some(path) = last_segment else { return };
            let image = disk.synced_image(&path).unwrap_or_default();
            if let Some(batch) = last_batch(&path, &image) {
                disk.rot(&path, batch.end as u64 - 1, 0xff);
            }
        })
    }
}
