//! The `etched` program: its log, signals and exit codes, and the `util` commands.

mod command_line;
mod logging;
mod notify;
mod run;
mod supervise;
mod util;

pub use crate::config::arguments::read;
pub use crate::config::options::{Options, parse};
pub use crate::config::values::FlagValues;
pub use run::main;
#[cfg(mutants)]
pub use {
    command_line::{Printed, read_command_line},
    logging::open_log,
    run::run_member,
    supervise::supervise,
    util::{UtilHost, run_util},
};
