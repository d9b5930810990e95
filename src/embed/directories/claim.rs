//! A start's hold on its directories, and the way back if the start is refused.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::layout::{CONTACTS, IDENTITY, LOCK, Layout, NAMES};
use super::{etcd, files, inspect, log, owner};
use crate::config::options::Options;
use crate::embed::DataDirectory;
use crate::os::{OsDisk, OsRuntime, PathLock};
use crate::runtime::{Disk, Runtime};
use crate::{checkpoint, wal};

/// Time for a member that is just ending.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

/// Directories that no other process uses. Unless [`Claim::keep`] is called, dropping it removes what the start has
/// created: folders, automatic certificates, and all of a member that was not there before.
pub struct Claim {
    /// Declared first, so that it is dropped under the locks.
    created: Created,
    layout: Layout,
    /// The log's folder if it is outside the data directory.
    log: Option<PathBuf>,
    sync: bool,
    /// The lock that released builds take. The node takes it over.
    lock_file: Option<PathLock>,
    _folder_locks: Vec<PathLock>,
}

impl Claim {
    /// Errors: a directory that this member must not use, in one line.
    pub(crate) async fn take(options: &Options) -> Result<Claim, String> {
        let (top, sync) = (&options.data_dir, options.node.sync);
        let mut created = Created::default();
        created.folder(top, sync).map_err(|error| unusable(top, &error))?;
        let mut locks = vec![lock(top, top, "data-dir").await?];
        let lock_file =
            match [top.join(LOCK), top.join(super::MEMBER).join(LOCK)].iter().find(|it| it.exists()) {
                Some(file) => Some(lock(file, top, "data-dir").await?),
                None => None,
            };
        let (mut layout, mut log) = inspect(options)?;
        if layout.is_half_moved() {
            layout.arrange().map_err(|error| unusable(top, &error))?;
            (layout, log) = inspect(options)?;
        }
        if let Some(log) = &log {
            created.folder(log, sync).map_err(|error| unusable_log(log, &error))?;
            if !files::is_same(log, top) {
                locks.push(lock(log, log, "wal-dir").await?);
            }
        }
        created.folders.extend(absent([top.join("fixtures"), layout.member.clone()]));
        created.paths.extend(absent(["fixtures/client", "fixtures/peer"].map(|name| top.join(name))));
        Ok(Claim { created, layout, log, sync, lock_file, _folder_locks: locks })
    }
}

impl DataDirectory for Claim {
    type Disk = OsDisk;

    fn disks(&self) -> Result<(OsDisk, OsDisk), String> {
        let top = &self.layout.top;
        let disk = OsDisk::open(top, self.sync).map_err(|error| unusable(top, &error))?;
        let root = if self.layout.root() == top { disk } else { disk.subdirectory(super::MEMBER) };
        let log = match &self.log {
            Some(log) => OsDisk::open(log, self.sync).map_err(|error| unusable_log(log, &error))?,
            None => root.subdirectory(wal::DIRECTORY),
        };
        Ok((root, log))
    }

    /// Bars etcd, too.
    fn arrange(&mut self) -> Result<OsDisk, String> {
        let Layout { top, member, .. } = &self.layout;
        let log = self.log.clone().unwrap_or_else(|| member.join(wal::DIRECTORY));
        // Not `has_member`: data that has lost its identity must survive, too.
        let root = self.layout.root();
        let has_data = files::has_log(&log) || files::has_log(&root.join(wal::DIRECTORY));
        if !has_data
            && !self.layout.has_member()
            && !root.join(checkpoint::DIRECTORY).join(checkpoint::FILE).exists()
        {
            let inner =
                NAMES.into_iter().rev().chain([owner::LOG_ID, etcd::BAR]).map(|name| member.join(name));
            let others = NAMES.map(|name| top.join(name)).into_iter().chain([log.join(owner::FILE)]);
            self.created.paths.extend(absent(inner.chain(others)));
            self.created.log = Some(log);
        }
        let failed = |error| unusable(top, &error);
        let disk = OsDisk::open(member, self.sync).map_err(failed)?;
        etcd::bar(member).and_then(|()| self.layout.arrange()).map_err(failed)?;
        if let Some(log) = &self.log {
            log::attach(member, log).map_err(|error| unusable_log(log, &error))?;
        }
        self.lock_file = None;
        Ok(disk)
    }

    async fn discard_member(&mut self) -> Result<(), String> {
        self.arrange()?;
        let inner = |name| self.layout.member.join(name);
        let paths = [checkpoint::DIRECTORY, wal::NEWEST_SEGMENT].map(inner).into_iter();
        let mut paths =
            paths.chain(files::log_files(&inner(wal::DIRECTORY))).chain([CONTACTS, IDENTITY].map(inner));
        let removed = paths.try_for_each(|path| files::remove(&path).and_then(|()| files::sync_name(&path)));
        removed.map_err(|error| unusable(&self.layout.top, &error))
    }

    fn keep(&mut self) {
        self.created.is_kept = true;
    }

    fn give_up(&mut self) {
        self.created.is_kept = false;
    }
}

fn unusable(top: &Path, error: &io::Error) -> String {
    format!(
        "cannot use data directory {}: {error}; check the path of --data-dir, its permissions and its free space",
        top.display()
    )
}

fn unusable_log(log: &Path, error: &io::Error) -> String {
    format!(
        "--wal-dir: cannot use {} for the log: {error}; check the path, its permissions and its free space",
        log.display()
    )
}

/// Locks `path`, which stands for the `folder` that `flag` names.
async fn lock(path: &Path, folder: &Path, flag: &str) -> Result<PathLock, String> {
    let (deadline, folder) = (OsRuntime::now() + LOCK_TIMEOUT, folder.display());
    loop {
        match PathLock::take(path).map_err(|error| format!("--{flag}: cannot lock {folder}: {error}"))? {
            Some(lock) => return Ok(lock),
            None if OsRuntime::now() < deadline => OsRuntime::sleep(LOCK_INTERVAL).await,
            None => {
                return Err(format!(
                    "directory {folder} is in use by another process; stop the process or change --{flag}"
                ));
            }
        }
    }
}

fn absent(paths: impl IntoIterator<Item = PathBuf>) -> impl Iterator<Item = PathBuf> {
    paths.into_iter().filter(|path| !files::is_present(path))
}

/// What was not there before the start.
#[derive(Default)]
struct Created {
    is_kept: bool,
    /// A folder that had no segments.
    log: Option<PathBuf>,
    /// Removed with their content.
    paths: Vec<PathBuf>,
    /// Removed if they are empty, the last one first.
    folders: Vec<PathBuf>,
}

impl Created {
    fn folder(&mut self, path: &Path, sync: bool) -> io::Result<()> {
        let missing: Vec<PathBuf> = absent(path.ancestors().map(Path::to_path_buf)).collect();
        self.folders.extend(missing.into_iter().rev());
        OsDisk::open(path, sync).map(drop)
    }
}

impl Drop for Created {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        let segments = self.log.as_deref().map(files::log_files).unwrap_or_default();
        for path in segments.iter().chain(&self.paths) {
            if let Err(error) = files::remove(path) {
                tracing::warn!(path = %path.display(), %error, "cannot remove a file of the refused start");
            }
        }
        // Fails for a folder into which somebody else has put a file.
        self.folders.iter().rev().for_each(|folder| drop(std::fs::remove_dir(folder)));
    }
}
