//! The `etched` program: its log, signals and exit codes, and the `util` commands.

mod command_line;
mod logging;
mod notify;
mod run;
mod supervise;
mod util;

pub use crate::config::options::Options;
pub use run::main;
#[cfg(mutants)]
pub use {
    crate::config::{arguments::read, options::parse, values::FlagValues},
    command_line::{Printed, read_command_line},
    logging::open_log,
    run::run_member,
    supervise::supervise,
    util::{UtilHost, run_util},
};
