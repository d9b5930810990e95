//! `cargo sim`: see [`etched_sim::cli`].

use std::process::ExitCode;

use sim_world::Accounting;

/// The allocator of the product. No run depends on memory addresses.
#[global_allocator]
static ALLOCATOR: Accounting<mimalloc::MiMalloc> = Accounting(mimalloc::MiMalloc);

fn main() -> ExitCode {
    etched_sim::cli::main()
}
