//! A start's hold on its directories, and the way back if the start is refused.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::files::Files;
use super::layout::{CONTACTS, IDENTITY, LOCK, Layout, NAMES};
use super::{EtcdFiles, Paths, etcd, find_etcd, inspect, log, owner, unusable};
use crate::legacy::format_2;
use crate::node::directory::hold::DataDirectory;
use crate::runtime::{Disk, DiskOf, FileSystem, Runtime};
use crate::store::{checkpoint, wal};

/// Time for a member that is just ending.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

/// Directories that no other process uses. Unless [`DataDirectory::keep`] is called, dropping it removes what the start has
/// created: folders, automatic certificates, and all of a member that was not there before.
pub struct Claim<H: FileSystem> {
    /// Declared first, so that it is dropped under the locks.
    created: Created<H>,
    layout: Layout<H>,
    /// The log's folder if it is outside the data directory.
    log: Option<PathBuf>,
    sync: bool,
    /// The lock that released builds take. The node takes it over.
    lock_file: Option<H::Lock>,
    folder_locks: Vec<H::Lock>,
    /// Set until they are taken over.
    etcd: Option<EtcdFiles<H>>,
    etcd_lock: Option<H::Lock>,
}

impl<H: FileSystem> Claim<H> {
    /// Errors: a directory that this member must not use, in one line.
    pub(crate) async fn of(host: &H, paths: Paths<'_>, sync: bool) -> Result<Self, String> {
        let (files, top) = (&Files::new(host), paths.data_dir);
        let mut created = Created::new(files);
        created.folder(top, sync).map_err(|error| unusable(top, &error))?;
        let folder_locks = vec![lock(host, top, top, "data-dir").await?];
        let lock_files = [top.join(LOCK), top.join(super::MEMBER).join(LOCK)];
        let lock_file = match lock_files.iter().find(|file| files.exists(file)) {
            Some(file) => Some(lock(host, file, top, "data-dir").await?),
            None => None,
        };
        EtcdFiles::end_trial(&Layout::read(files, top), paths.wal_dir)
            .map_err(|error| unusable(top, &error))?;
        let (etcd, layout) = (find_etcd(files, paths)?, Layout::read(files, top));
        let etcd_lock = match &etcd {
            Some(etcd) => lock_database(etcd).await?,
            None => None,
        };
        let mut claim = Claim { created, layout, log: None, sync, lock_file, folder_locks, etcd, etcd_lock };
        if claim.etcd.is_none() {
            claim.inspect(paths).await?;
        }
        claim.created.folders.extend(absent(files, [top.join("fixtures"), claim.layout.member.clone()]));
        claim
            .created
            .paths
            .extend(absent(files, ["fixtures/client", "fixtures/peer"].map(|name| top.join(name))));
        Ok(claim)
    }

    /// Finds the member's files and its log. No files of etcd may be in the way.
    pub(crate) async fn inspect(&mut self, paths: Paths<'_>) -> Result<(), String> {
        let (files, top) = (&self.layout.files.clone(), paths.data_dir);
        (self.layout, self.log) = inspect(files, paths)?;
        if self.layout.is_half_moved() {
            self.layout.arrange().map_err(|error| unusable(top, &error))?;
            (self.layout, self.log) = inspect(files, paths)?;
        }
        if let Some(log) = &self.log {
            self.created.folder(log, self.sync).map_err(|error| unusable_log(log, &error))?;
            if !files.is_same(log, top) {
                self.folder_locks.push(lock(&files.host, log, log, "wal-dir").await?);
            }
        }
        Ok(())
    }

    /// The files of etcd that have to be taken over before the member can be opened.
    pub(crate) fn etcd(&self) -> Option<EtcdFiles<H>> {
        self.etcd.clone()
    }

    /// The lock on etcd's database. It is empty while etcd runs.
    pub(crate) fn etcd_lock(&mut self) -> &mut Option<H::Lock> {
        &mut self.etcd_lock
    }

    /// Moves etcd's files out of the way, after the decision. Returns the folder that has them now.
    pub(crate) fn set_aside(&mut self, etcd: &EtcdFiles<H>) -> io::Result<PathBuf> {
        // Windows does not rename a folder that has an open file, and etcd is barred by now.
        self.etcd_lock = None;
        etcd.keep()
    }

    /// Ends the takeover. Nothing that it has written is removed again, even if the cluster refuses the member.
    pub(crate) fn forget_etcd(&mut self) {
        (self.created, self.etcd, self.etcd_lock) = (Created::new(&self.layout.files), None, None);
        self.layout = Layout::read(&self.layout.files, &self.layout.top);
    }
}

impl<H: FileSystem> DataDirectory for Claim<H> {
    type Disk = DiskOf<H>;

    fn disks(&self) -> Result<(DiskOf<H>, DiskOf<H>), String> {
        let (host, top) = (&self.layout.files.host, &self.layout.top);
        let disk = host.disk(top, self.sync).map_err(|error| unusable(top, &error))?;
        let root = if self.layout.root() == top { disk } else { disk.subdirectory(super::MEMBER) };
        let log = match &self.log {
            Some(log) => host.disk(log, self.sync).map_err(|error| unusable_log(log, &error))?,
            None => root.subdirectory(wal::DIRECTORY),
        };
        Ok((root, log))
    }

    /// Bars etcd, too.
    fn arrange(&mut self) -> Result<DiskOf<H>, String> {
        let Layout { files, top, member, .. } = &self.layout;
        let log = self.log.clone().unwrap_or_else(|| member.join(wal::DIRECTORY));
        // Not `has_member`: data that has lost its identity must survive, too.
        let root = self.layout.root();
        let has_data = files.has_log(&log) || files.has_log(&root.join(wal::DIRECTORY));
        if !has_data
            && !self.layout.has_member()
            && ![format_2::FILE, checkpoint::MANIFEST]
                .iter()
                .any(|main| files.exists(&root.join(checkpoint::DIRECTORY).join(main)))
        {
            let inner =
                NAMES.into_iter().rev().chain([owner::LOG_ID, etcd::BAR]).map(|name| member.join(name));
            let outer = [log.join(owner::FILE), top.join(etcd::BAR)];
            self.created.paths.extend(absent(files, inner.chain(outer)));
            self.created.member = Some(NewMember { folder: member.clone(), log });
        }
        let failed = |error| unusable(top, &error);
        files.create_folder(member).and_then(|()| files.host.inherit_owner(member)).map_err(failed)?;
        if self.sync {
            files.sync_name(member).map_err(failed)?;
        }
        let disk = files.host.disk(member, self.sync).map_err(failed)?;
        // A takeover has its own bar, which stands for its unfinished work.
        if self.etcd.is_none() {
            etcd::bar_for_good(files, top, member).map_err(failed)?;
        }
        self.layout.arrange().map_err(failed)?;
        match &self.log {
            Some(log) => log::attach(files, member, log).map_err(|error| unusable_log(log, &error))?,
            None => etcd::protect_log(files, &member.join(wal::DIRECTORY)).map_err(failed)?,
        }
        self.lock_file = None;
        Ok(disk)
    }

    async fn discard_member(&mut self) -> Result<(), String> {
        let Layout { files, top, member, .. } = &self.layout;
        let segments = files.log_files(&member.join(wal::DIRECTORY));
        remove_member(files, member, &segments, |_| true).map_err(|error| unusable(top, &error))
    }

    fn keep(&mut self) {
        self.created.is_kept = true;
    }

    fn give_up(&mut self) {
        self.created.is_kept = false;
    }
}

fn unusable_log(log: &Path, error: &io::Error) -> String {
    format!(
        "--wal-dir: cannot use {} for the log: {error}; check the path, its permissions and its free space",
        log.display()
    )
}

/// Locks `path`, which stands for the `folder` that `flag` names.
async fn lock<H: FileSystem>(host: &H, path: &Path, folder: &Path, flag: &str) -> Result<H::Lock, String> {
    let (deadline, folder) = (H::Runtime::now() + LOCK_TIMEOUT, folder.display());
    loop {
        match host.lock(path).map_err(|error| format!("--{flag}: cannot lock {folder}: {error}"))? {
            Some(lock) => return Ok(lock),
            None if H::Runtime::now() < deadline => H::Runtime::sleep(LOCK_INTERVAL).await,
            None => {
                return Err(format!(
                    "directory {folder} is in use by another process; stop the process or change --{flag}"
                ));
            }
        }
    }
}

/// The etcd of a member that was killed ends a moment after it.
async fn lock_database<H: FileSystem>(etcd: &EtcdFiles<H>) -> Result<Option<H::Lock>, String> {
    let deadline = H::Runtime::now() + LOCK_TIMEOUT;
    while etcd.is_in_use() && H::Runtime::now() < deadline {
        H::Runtime::sleep(LOCK_INTERVAL).await;
    }
    etcd.lock()
}

fn absent(
    files: &Files<impl FileSystem>,
    paths: impl IntoIterator<Item = PathBuf>,
) -> impl Iterator<Item = PathBuf> {
    paths.into_iter().filter(|path| !files.is_present(path))
}

/// Removes a member that has no data: its `segments`, and those of its other files that are `wanted`. The order is the
/// reverse of their creation, so a crash leaves what an interrupted first start may leave.
fn remove_member(
    files: &Files<impl FileSystem>,
    member: &Path,
    segments: &[PathBuf],
    wanted: impl Fn(&PathBuf) -> bool,
) -> io::Result<()> {
    let inner = |names: [&str; 2]| names.map(|name| member.join(name)).into_iter().filter(&wanted);
    let mut paths = inner([checkpoint::DIRECTORY, wal::NEWEST_SEGMENT])
        .chain(segments.iter().cloned())
        .chain(inner([CONTACTS, IDENTITY]));
    paths.try_for_each(|path| files.remove(&path).and_then(|()| files.sync_name(&path)))
}

/// A member that was not there before the start.
struct NewMember {
    folder: PathBuf,
    /// A folder that had no segments.
    log: PathBuf,
}

/// What was not there before the start.
struct Created<H: FileSystem> {
    files: Files<H>,
    is_kept: bool,
    member: Option<NewMember>,
    /// Removed with their content.
    paths: Vec<PathBuf>,
    /// Removed if they are empty, the last one first.
    folders: Vec<PathBuf>,
}

impl<H: FileSystem> Created<H> {
    fn new(files: &Files<H>) -> Self {
        Created { files: files.clone(), is_kept: false, member: None, paths: Vec::new(), folders: Vec::new() }
    }

    fn folder(&mut self, path: &Path, sync: bool) -> io::Result<()> {
        let missing: Vec<PathBuf> = absent(&self.files, path.ancestors().map(Path::to_path_buf)).collect();
        self.folders.extend(missing.into_iter().rev());
        self.files.create_folder(path)?;
        if sync { self.files.sync_path(path) } else { Ok(()) }
    }
}

impl<H: FileSystem> Drop for Created<H> {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        let files = &self.files;
        if let Some(NewMember { folder, log }) = &self.member {
            let segments = files.log_files(log);
            mutant!(RefusedMemberRemovedUnordered => segments.iter().for_each(|path| drop(files.remove(path))));
            let is_created = |path: &PathBuf| self.paths.contains(path) && files.is_present(path);
            if let Err(error) = remove_member(files, folder, &segments, is_created) {
                tracing::warn!(path = %folder.display(), %error, "cannot remove the member of the refused start");
                return;
            }
        }
        for path in &self.paths {
            if let Err(error) = files.remove(path) {
                tracing::warn!(path = %path.display(), %error, "cannot remove a file of the refused start");
            }
        }
        // Fails for a folder into which somebody else has put a file.
        self.folders.iter().rev().for_each(|folder| drop(files.remove_empty_folder(folder)));
    }
}
