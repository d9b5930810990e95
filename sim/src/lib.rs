//! The simulator. It runs unchanged Etched members in a world made from one seed, injects faults and checks
//! everything that members and clients observe.
//!
//! This crate is its top layer, the tools that run, explain, shrink and search for seeds.
//! docs/internals/architecture.md describes the layers below it.

#[macro_use]
mod stdout;

mod build_info;
mod chaos;
pub mod cli;
mod files;
pub mod fuzz;
mod git;
mod invariants;
mod markdown;
mod recorded;
mod report;
mod runner;
mod scenario_files;
mod script;
