//! The ways in which operators give the same flags: on the command line, in variables or in a configuration file. All
//! of them must mean the same.

use etched::embed::{Config, Error};

use super::flags::Flags;
use super::host::SimHost;

/// Reads `flags` as `--name=value`.
pub fn plainly(host: &SimHost, flags: &Flags) -> Result<Config<SimHost>, Error> {
    let arguments = flags.iter().map(|(name, value)| format!("--{name}={value}"));
    Config::read(host.clone(), arguments.collect(), Vec::new())
}
