//! Runs seeds: one in this process ([`run_seed`]), or many in processes of their own ([`process`]). Each
//! other file is a command of `cargo sim`.

mod availability;
pub(crate) mod budget;
pub(crate) mod campaign;
mod careless;
pub(crate) mod child;
pub(crate) mod component;
pub(crate) mod corpus;
pub(crate) mod coverage;
pub(crate) mod describe;
pub(crate) mod determinism;
pub(crate) mod entry;
mod eras;
mod executed;
pub(crate) mod explain;
pub(crate) mod failure;
mod features;
pub(crate) mod fresh;
mod futures;
pub(crate) mod fuzz;
mod inspections;
pub(crate) mod mutants;
pub(crate) mod one;
mod outcomes;
mod probe;
mod process;
mod progress;
mod recovery;
mod renames;
pub(crate) mod replay;
pub(crate) mod run_seed;
mod script;
mod script_client;
pub(crate) mod shrink;
mod summary;
pub(crate) mod sweep;
mod turns;
mod unjudged;
pub(crate) mod verdict;
mod wiring;

use etched::mutants::Mutant;

/// Options of the commands that run many seeds.
#[derive(Clone, Copy, Debug)]
pub struct SweepOptions {
    /// Processes at a time.
    pub jobs: usize,
    /// Whether each verdict is printed as a JSON line, instead of a summary.
    pub json: bool,
    /// Whether the summary has the outcomes of the clients' requests.
    pub histogram: bool,
    /// Whether each verdict says what its run has executed.
    pub with_features: bool,
    /// The bug that is active in every run.
    pub mutant: Option<Mutant>,
}
