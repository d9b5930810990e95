//! All places that get the log.

use std::io::{self, Write};

use super::file::LogFile;
use crate::config::log::{LogOutput, LogSettings};
use crate::runtime::FileSystem;

/// Writes each line to every output.
pub struct Outputs(Vec<Box<dyn Write + Send>>);

impl Outputs {
    /// Errors: a file that cannot be written.
    pub fn open(host: &impl FileSystem, settings: &LogSettings) -> Result<Outputs, String> {
        let open = |output: &LogOutput| -> Result<Box<dyn Write + Send>, String> {
            Ok(match output {
                LogOutput::Stderr => Box::new(io::stderr()),
                LogOutput::Stdout => Box::new(io::stdout()),
                LogOutput::File(path) => {
                    Box::new(LogFile::open(host, path, settings.rotation).map_err(|error| {
                        format!("--log-outputs: cannot write {}: {error}; give another path", path.display())
                    })?)
                }
            })
        };
        settings.outputs.iter().map(open).collect::<Result<_, _>>().map(Outputs)
    }
}

impl Write for Outputs {
    /// A full disk loses lines of this output. It neither stops the member nor the other outputs.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        for output in &mut self.0 {
            let _ = output.write_all(line);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.iter_mut().try_for_each(|output| output.flush())
    }
}
