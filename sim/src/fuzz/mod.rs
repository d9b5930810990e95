//! The fuzz targets: functions of a byte string that panic when they find a bug. The program in `fuzz/` calls
//! them with libFuzzer's input, and `cargo sim component` calls those of components with random bytes.

mod authority;
mod blocks;
mod checkpoint;
mod cluster;
mod codec;
mod commands;
mod damage;
mod directory;
mod flags;
mod image;
mod input;
mod leadership;
mod leases;
mod log;
mod manifest;
mod reference;
mod snapshot;
mod storage;
mod store;
mod tables;
mod tenants;
mod wire;
mod write_window;

use etched::mutants::{self, Mutant};
use sim_workloads::names;

use crate::runner::component::Component;

pub use input::Input;

/// One fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// Its name on the command line.
    pub name: &'static str,
    /// Runs one input.
    pub run: fn(&[u8]),
    /// The first inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// For a component that random bytes can drive, its files and directories.
    paths: &'static [&'static str],
}

/// The target in the module `$name`, and the paths of its component if it tests one.
macro_rules! target {
    ($name:ident $(, $path:literal)*) => {
        Target { name: stringify!($name), run: $name::run, seeds: $name::seeds, paths: &[$($path),*] }
    };
}

/// All targets. `fuzz/run` reads their names from these lines.
pub fn targets() -> impl Iterator<Item = Target> {
    [
        target!(
            authority,
            "src/api/http/h2_rewriter.rs",
            "src/api/http/authority.rs",
            "src/api/http/frame_parser.rs"
        ),
        target!(blocks, "src/store/codec/block", "src/store/codec/compressed.rs"),
        target!(checkpoint, "src/legacy/format_2"),
        target!(cluster),
        target!(codec, "src/store/codec"),
        target!(commands, "src/state"),
        target!(
            directory,
            "src/node/directory/plan.rs",
            "src/node/directory/flags.rs",
            "src/node/directory/inventory.rs"
        ),
        target!(flags),
        target!(leadership, "src/raft/leadership"),
        target!(leases, "src/node/lease/keeper"),
        target!(log, "src/store/wal", "src/store/codec/log"),
        target!(manifest, "src/store/checkpoint/open.rs", "src/store/codec/manifest.rs"),
        target!(snapshot, "src/backup/snapshot", "src/backup/bbolt"),
        target!(storage, "src/store/schedule"),
        target!(tables, "src/store/checkpoint", "src/store/codec/block", "src/store/codec/table.rs"),
        target!(tenants, "src/state"),
        target!(write_window, "src/raft/write_window/window.rs"),
    ]
    .into_iter()
}

pub(crate) fn components() -> Vec<Component> {
    let targets = targets().filter(|target| !target.paths.is_empty());
    targets.map(|Target { name, paths, run, .. }| Component { name, paths, run }).collect()
}

/// The target of that name.
pub fn target(name: &str) -> Option<Target> {
    targets().find(|target| target.name == name)
}

/// Activates a mutant for this process, to show that a target finds it.
pub fn mutant(id: &str) -> Result<(), String> {
    let mutant = Mutant::find(id);
    let known = Mutant::all().map(|mutant| mutant.id());
    mutants::activate(Some(mutant.ok_or_else(|| names::unknown("mutant", id, known))?));
    Ok(())
}

#[test]
fn the_paths_of_components_have_code() {
    let blocks = etched::mutants::blocks::all();
    for path in targets().flat_map(|target| target.paths) {
        assert!(blocks.iter().any(|block| std::path::Path::new(block.file).starts_with(path)), "{path}");
    }
}
