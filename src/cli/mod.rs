//! The `etched` program: flags, logs, start and stop, and the `util` commands.

#[path = "../deprecated/cli.rs"]
mod deprecated;
pub use deprecated::*;

mod arguments;
mod backup;
mod check;
mod config_file;
mod directories;
mod discovery;
mod duration;
mod feature_gates;
mod flags;
mod logging;
mod member_list;
mod notify;
mod options;
mod run;
mod tls;
mod urls;
mod util;
mod values;

pub use arguments::read;
pub use options::{Options, parse};
pub use run::main;
pub use values::FlagValues;
