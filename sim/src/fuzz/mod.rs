//! The fuzz targets: functions of a byte string that panic when they find a bug. The programs in `fuzz/` call
//! them with the fuzzer's input.

mod authority;
mod checkpoint;
mod cluster;
mod codec;
mod commands;
mod damage;
mod flags;
mod image;
mod input;
mod log;
mod manifest;
mod reference;
mod snapshot;
mod store;
mod tables;
mod wire;

use etched::mutants::{self, Mutant};
use sim_workloads::names;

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
}

/// The first seven of [`targets`].
pub const TARGETS: [Target; 7] = [
    Target { name: "codec", run: codec::run, seeds: codec::seeds },
    Target { name: "log", run: log::run, seeds: log::seeds },
    Target { name: "checkpoint", run: checkpoint::run, seeds: checkpoint::seeds },
    Target { name: "snapshot", run: snapshot::run, seeds: snapshot::seeds },
    Target { name: "commands", run: commands::run, seeds: commands::seeds },
    Target { name: "cluster", run: cluster::run, seeds: cluster::seeds },
    Target { name: "flags", run: flags::run, seeds: flags::seeds },
];

/// All targets.
pub fn targets() -> impl Iterator<Item = Target> {
    TARGETS.into_iter().chain([
        Target { name: "authority", run: authority::run, seeds: authority::seeds },
        Target { name: "tables", run: tables::run, seeds: tables::seeds },
        Target { name: "manifest", run: manifest::run, seeds: tables::seeds },
    ])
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
