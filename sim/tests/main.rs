//! Tests that run simulations, and those of the layers that have no unit tests.

mod careless;
mod command_line;
mod failures;
mod fuzz_targets;
mod installation;
#[cfg(target_os = "linux")]
mod interruptions;
mod page;
mod scenario_files;
mod scripts;
mod search;
mod workloads;
