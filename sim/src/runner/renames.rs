//! `raft:crash-recovery`: a rename commits only what is durable. This finds a missing sync without the power cut that would
//! have to follow within a moment.

use etched::store::checkpoint::listed_files;
use sim_check::{Checked, violation};
use sim_world::{NodeId, World};

const NAME: &str = "raft:crash-recovery";

/// Judges a file that a member has just renamed to `path`.
pub fn check(world: &World, node: NodeId, path: &str) -> Checked {
    let disk = world.disk(node);
    let is_damaged = disk.mishaps().has_damaged || world.atlas().damaged().contains(&node);
    if is_damaged || !disk.files().iter().any(|file| file == path) {
        return Ok(());
    }
    let Some(content) = disk.content_if_synced(path) else {
        violation!(NAME, "{node} has renamed a file to {path} without syncing it");
    };
    let Some(folder) = path.strip_suffix("/manifest") else { return Ok(()) };
    for (name, length) in listed_files(&content).unwrap_or_default() {
        let durable = disk.durable_bytes(&format!("{folder}/{name}"));
        if durable < Some(length) {
            violation!(
                NAME,
                "the manifest of {node} needs {length} bytes of {name}, but {durable:?} are durable"
            );
        }
    }
    Ok(())
}
