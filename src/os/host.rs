//! The machine on which this process runs.

use std::io::{self, Write};
use std::path::Path;

use rand_chacha::rand_core::Rng;

use super::{DnsResolver, OsDisk, OsNet, OsRuntime, group, platform, raise_open_file_limit};
use crate::runtime::{Machine, SideJob};

/// The machine on which this process runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsHost;

impl Machine for OsHost {
    type Runtime = OsRuntime;

    fn net(&self) -> OsNet {
        OsNet
    }

    fn processors(&self) -> usize {
        std::thread::available_parallelism().map_or(1, |count| count.get())
    }

    fn open_file_limit(&self) -> io::Result<u64> {
        raise_open_file_limit()
    }

    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok()
    }

    fn directory(&self, path: &Path) -> io::Result<OsDisk> {
        OsDisk::open(path, true)
    }

    fn directory_as_it_is(&self, path: &Path) -> io::Result<OsDisk> {
        OsDisk::at(path.to_owned(), true)
    }

    /// Only an attempt tells, because permissions say nothing about quotas, mount options or a file server's rules.
    fn check_directory(&self, path: &Path) -> io::Result<()> {
        let existing = path.ancestors().find(|path| path.symlink_metadata().is_ok()).unwrap_or(path);
        let unique = <OsRuntime as crate::runtime::Runtime>::rng("directory check").next_u64();
        let probe = existing.join(format!("probe-{unique:016x}"));
        std::fs::create_dir(&probe).and_then(|()| std::fs::remove_dir(&probe))
    }

    fn write_file(&self, path: &str, content: &[u8], mode: u32) -> io::Result<()> {
        Path::new(path).parent().map_or(Ok(()), |folder| platform::create_directory(folder, 0o700))?;
        // A crash must leave the whole file or none, because the next start keeps what it finds.
        let staged = format!("{path}.tmp");
        let mut file = platform::open_options(mode).write(true).create(true).truncate(true).open(&staged)?;
        file.write_all(content)?;
        file.sync_all()?;
        std::fs::rename(staged, path)
    }

    fn library_thread(&self, name: &str) -> io::Result<Option<tokio::runtime::Handle>> {
        let job = SideJob::ALL.into_iter().find(|job| job.name() == name).unwrap_or(SideJob::Library);
        group::start_thread(name.to_owned(), Some(job), std::future::pending()).map(Some)
    }

    async fn services(&self, name: &str) -> io::Result<Vec<(String, u16)>> {
        DnsResolver::of_system()?.services(name).await
    }
}
