//! `cargo sim`: see [`etched_sim::cli`].

use std::process::ExitCode;

use sim_world::Accounting;

#[global_allocator]
static ALLOCATOR: Accounting = Accounting;

fn main() -> ExitCode {
    etched_sim::cli::main()
}
