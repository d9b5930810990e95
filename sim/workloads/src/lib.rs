//! What happens in a run: the scenario, the cluster that it describes, its clients and its faults.
//!
//! This crate is a layer of `etched-sim`. Its API is internal and may change in any release.

pub mod causes;
pub mod clients;
pub mod cluster;
pub mod conditions;
pub mod counters;
pub mod faults;
pub mod history_file;
mod idle_streams;
pub mod names;
pub mod reports;
pub mod resources;
pub mod run_context;
pub mod scenario;
pub mod script_failure;
pub mod timeline;
