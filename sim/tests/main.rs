//! Tests that run simulations. As unit tests they would compile the whole server once more.

mod command_line;
mod deprecated;
mod fuzz_targets;
mod page;
mod scenario_files;
