//! Tests that run simulations, and those of the layers that have no unit tests.

mod command_line;
mod deprecated;
mod fuzz_targets;
mod page;
mod scenario_files;
mod scripts;
mod workloads;
