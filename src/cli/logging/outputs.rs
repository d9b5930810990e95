//! The places that get the log.

use std::io::{self, Write};

use super::file::LogFile;
use crate::config::log::{LogOutput, Rotation};
use crate::runtime::FileSystem;

/// Errors: a file that cannot be written.
pub(super) fn open(
    host: &impl FileSystem,
    output: &LogOutput,
    rotation: Option<Rotation>,
) -> Result<Box<dyn Write + Send>, String> {
    Ok(match output {
        LogOutput::Stderr => Box::new(io::stderr()),
        LogOutput::Stdout => Box::new(io::stdout()),
        LogOutput::File(path) => Box::new(LogFile::open(host, path, rotation).map_err(|error| {
            format!("--log-outputs: cannot write {}: {error}; give another path", path.display())
        })?),
    })
}
