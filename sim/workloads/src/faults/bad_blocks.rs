//! A disk that spoils the tables of a running member. The member must not serve what it gets from them.

use serde::{Deserialize, Serialize};
use sim_world::{BadWrite, NodeId};

use super::{Draw, Effect, Inject, Nemesis};

const SECTOR_BYTES: u64 = 512;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum How {
    Rotten,
    Unreadable,
    LostWrite,
    MisdirectedWrite,
}

/// Spoils a sector of a table, or the next write to one. Has no effect if a quorum could lose its data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BadBlock {
    member: u32,
    how: How,
    /// Chooses the table and the offset.
    choice: u64,
}

impl Inject for BadBlock {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let all = [How::Rotten, How::Unreadable, How::LostWrite, How::MisdirectedWrite];
        BadBlock {
            member: draw.member(),
            how: all[draw.random.below(4) as usize],
            choice: draw.random.word() >> 1,
        }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let (node, world) = (NodeId(self.member), &nemesis.run.world);
        if !world.atlas().claim_repairable(node) {
            return None;
        }
        // A start with a corrupt index is refused while no other member answers.
        nemesis.impair(node);
        nemesis.run.checks().on_bad_disk(node.0);
        let (disk, choice) = (world.disk(node), self.choice >> 16);
        let tables = disk.tables();
        let sector = tables.get(self.choice as usize % tables.len().max(1)).and_then(|path| {
            let length = disk.synced_image(path)?.len() as u64;
            let start = choice.checked_rem(length)? / SECTOR_BYTES * SECTOR_BYTES;
            Some((path, start..length.min(start + SECTOR_BYTES)))
        });
        match (self.how, sector) {
            (How::Rotten, Some((path, bytes))) => bytes.step_by(61).for_each(|at| _ = disk.rot(path, at, 1)),
            (How::Unreadable, Some((path, bytes))) => disk.make_unreadable(path, bytes),
            (How::Rotten | How::Unreadable, None) => return None,
            (How::LostWrite, _) => disk.spoil_write(BadWrite::Lost),
            (How::MisdirectedWrite, _) => disk.spoil_write(BadWrite::Misdirected(choice)),
        }
        Some(Effect::Struck)
    }
}
