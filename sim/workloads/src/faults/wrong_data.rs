//! Wrong data: in a member's memory, and in its checkpoint while it runs.

use std::time::Duration;

use etched::types::limits::SCRUB_INTERVAL_MS;
use serde::{Deserialize, Serialize};
use sim_check::Violation;
use sim_world::NodeId;

use super::{Draw, Effect, Inject, Nemesis};

/// Time in which a member finds changed data: the pause between two scrubs, and one scrub.
const SCRUB_LIMIT: Duration = Duration::from_millis(SCRUB_INTERVAL_MS + 1500);

/// Flips a bit in a value in a member's memory. Has no effect if more than a minority would have wrong data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FlipBit {
    member: u32,
    /// Chooses the key and the bit.
    choice: u64,
}

impl Inject for FlipBit {
    fn draw(draw: &mut Draw<'_>) -> Self {
        FlipBit { member: draw.member(), choice: draw.random.word() >> 1 }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let (node, world) = (NodeId(self.member), &nemesis.run.world);
        let open = nemesis.cluster.node(node)?;
        let limit_ns = world.now_ns() + SCRUB_LIMIT.as_nanos() as u64;
        if !nemesis.begin_wrong_data(node, limit_ns) || !world.atlas().claim(node) {
            return None;
        }
        nemesis.impair(node);
        world.look(node, || open.flip_bit(self.choice));
        let (run, cluster) = (nemesis.run.clone(), nemesis.cluster.clone());
        world.call_at(limit_ns, move |_| {
            let records = cluster.node(node).into_iter().flat_map(|open| {
                open.inspect().physical_records(0).filter(|record| !record.is_intact()).collect::<Vec<_>>()
            });
            if let Some(record) = records.into_iter().next() {
                let message = format!("{node} has not noticed a changed bit in {record:?}");
                run.judge(Err(Violation::new("cluster:damage-found", message)));
            }
        });
        Some(Effect::Struck)
    }
}

/// Damages the checkpoint of a running member, on the disk but not in the cache of the operating system. The member must
/// repair it within the period of the scrub: then the power is cut, and it starts again with the file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RotCheckpoint {
    member: u32,
    /// Chooses the offset and the bit.
    choice: u64,
}

impl Inject for RotCheckpoint {
    fn draw(draw: &mut Draw<'_>) -> Self {
        RotCheckpoint { member: draw.member(), choice: draw.random.word() }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let (node, world) = (NodeId(self.member), &nemesis.run.world);
        let disk = world.disk(node);
        let mut paths = disk.files_with_content();
        paths.retain(|path| ["/manifest", ".table", ".leases", ".v2"].iter().any(|end| path.ends_with(end)));
        if paths.is_empty() || nemesis.cluster.node(node).is_none() {
            return None;
        }
        let limit_ns = world.now_ns() + SCRUB_LIMIT.as_nanos() as u64;
        if !nemesis.begin_wrong_data(node, limit_ns) {
            return None;
        }
        // A table ends with an index. Values need another member's copy, so they are left to `bad_block`.
        for (number, path) in paths.iter().enumerate() {
            let length = disk.synced_image(path).map_or(0, |image| image.len() as u64);
            let reach = if path.ends_with(".table") { length.min(8) } else { length };
            if reach > 0 && (self.choice as usize).wrapping_add(number) % paths.len() < 3 {
                disk.rot_behind_cache(
                    path,
                    length - 1 - (self.choice >> 16) % reach,
                    1 << (self.choice >> 8 & 7),
                );
            }
        }
        let nemesis = nemesis.clone();
        world.call_at(limit_ns, move |world| {
            if !nemesis.run.is_over() {
                nemesis.keep_down_until(node, world.now_ns());
                world.power_cut(node);
            }
        });
        Some(Effect::Struck)
    }
}
