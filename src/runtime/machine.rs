//! What a process finds on its machine besides clocks, tasks and its data directory.

use std::future::{Future, ready};
use std::io;
use std::path::Path;

use super::Runtime;

/// The network of machine `M`.
pub type NetOf<M> = <<M as Machine>::Runtime as Runtime>::Net;
/// A directory of machine `M`.
pub type DiskOf<M> = <<M as Machine>::Runtime as Runtime>::Disk;

/// A machine. The defaults describe one with a network and nothing else.
pub trait Machine: Clone + Send + Sync + 'static {
    /// The runtime of its processes.
    type Runtime: Runtime;

    /// Its network.
    fn net(&self) -> NetOf<Self>;

    /// The number of processors that the process may use.
    fn processors(&self) -> usize {
        1
    }

    /// Raises the limit of open files as far as the process may, and returns it.
    fn open_file_limit(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }

    /// The value of an environment variable.
    fn variable(&self, _name: &str) -> Option<String> {
        None
    }

    /// Opens a directory other than the data directory. Creates it if it is missing.
    fn directory(&self, _path: &Path) -> io::Result<DiskOf<Self>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Like [`Machine::directory`], but a missing one stays missing.
    fn directory_as_it_is(&self, path: &Path) -> io::Result<DiskOf<Self>> {
        self.directory(path)
    }

    /// Errors: [`Machine::directory`] would fail, or nothing could be written there. Leaves nothing behind.
    fn check_directory(&self, path: &Path) -> io::Result<()> {
        self.directory_as_it_is(path).map(drop)
    }

    /// Writes a file for [`Runtime::read_file`], with the Unix permissions `mode`. Creates its folder. Blocks.
    fn write_file(&self, _path: &str, _content: &[u8], _mode: u32) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Starts a thread for libraries that use tokio's sockets and timers. `None` if the machine is simulated. A panic
    /// on it is reported as one of the side job `name`, and does not end the member.
    fn library_thread(&self, _name: &str) -> io::Result<Option<tokio::runtime::Handle>> {
        Ok(None)
    }

    /// On a simulated machine, a provider whose spans arrive at `collector`.
    #[cfg(mutants)]
    fn span_provider(&self, _collector: &str) -> Option<opentelemetry_sdk::trace::TracerProviderBuilder> {
        None
    }

    /// Host and port of each SRV record of `name`.
    fn services(&self, _name: &str) -> impl Future<Output = io::Result<Vec<(String, u16)>>> + Send {
        ready(Err(io::ErrorKind::Unsupported.into()))
    }
}
