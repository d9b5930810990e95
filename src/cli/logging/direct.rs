//! The log without threads, for the simulator: whoever logs a line writes it.

use std::io::{self, Write};
use std::sync::Mutex;

use tracing::Dispatch;

use super::{outputs, subscriber};
use crate::config::log::LogSettings;
use crate::runtime::FileSystem;

/// The subscriber that writes the log on `host`. Errors: a file that cannot be written, in one line.
pub fn open_log<H: FileSystem>(host: &H, settings: &LogSettings) -> Result<Dispatch, String> {
    let opened = settings.outputs.iter().map(|output| outputs::open(host, output, settings.rotation));
    let outputs = Outputs(opened.collect::<Result<_, _>>()?);
    Ok(subscriber::new::<H::Runtime>(settings, Mutex::new(outputs)))
}

/// Writes each line to every output.
struct Outputs(Vec<Box<dyn Write + Send>>);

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
