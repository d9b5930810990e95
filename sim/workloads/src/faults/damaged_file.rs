//! Damage at a chosen place of a chosen file.

use serde::{Deserialize, Serialize};

use super::{Draw, Effect, Inject, Nemesis};

/// Kills a member and inverts bytes of its files while it is down. Has no effect if a quorum could lose its data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DamageFile {
    member: u32,
    /// The end of the files' paths.
    path: String,
    /// A text in the file. `offset` then counts from each of its occurrences.
    near: Option<String>,
    #[serde(default)]
    offset: u32,
    bytes: u16,
}

impl Inject for DamageFile {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let path = if draw.random.coin() { "identity" } else { "manifest" }.to_owned();
        DamageFile { member: draw.member(), path, near: None, offset: draw.random.below(32) as u32, bytes: 1 }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let world = &nemesis.run.world;
        let node = nemesis.member(self.member).filter(|node| world.atlas().claim(*node))?;
        // The member may refuse to start, so it stays impaired.
        nemesis.impair(node);
        nemesis.run.checks().on_bad_disk(node.0);
        nemesis.cluster.start_at(node, until_ns);
        world.kill(node);
        let disk = world.disk(node);
        for path in disk.files().iter().filter(|path| path.ends_with(&self.path)) {
            let image = disk.synced_image(path).unwrap_or_default();
            let origins = match &self.near {
                Some(text) => {
                    (0..image.len()).filter(|at| image[*at..].starts_with(text.as_bytes())).collect()
                }
                None => vec![0],
            };
            for start in origins.into_iter().map(|origin| origin + self.offset as usize) {
                world.note(node, &format!("{path} is damaged at {start}"));
                for offset in (start..image.len()).take(self.bytes.into()) {
                    disk.rot(path, offset as u64, 0xff);
                }
            }
        }
        Some(Effect::Struck)
    }
}
