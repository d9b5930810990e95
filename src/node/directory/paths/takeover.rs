//! The files of a member that takes over from etcd (docs/internals/takeover.md). Each change is durable on return, and can be
//! repeated after a crash.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::etcd::{self, DATABASE};
use super::files::Files;
use super::layout::{IDENTITY, Layout, MEMBER, NAMES};
use crate::runtime::FileSystem;
use crate::store::codec::takeover::{RECORD, Stage, Status};
use crate::store::{checkpoint, wal};

/// etcd 3.4 to 3.7 create a file of this name to see whether they can write to the data directory and to `member/`. A
/// folder in its place makes them exit, and takes one atomic step.
const BAR: &str = ".touch";
/// The folder in `member/` that keeps etcd's files, as a data directory.
pub const KEPT: &str = "etcd";
/// The folder in `member/` with the tables of a rehearsal, as a data directory. etcd ignores it.
const STAGED: &str = "staged";

/// The bar in `member/` is the first to be set and the last to be lifted.
pub(super) fn is_barred(files: &Files<impl FileSystem>, member: &Path) -> bool {
    files.is_dir(&member.join(BAR))
}

/// A data directory of etcd that Etched has not taken over completely.
#[derive(Clone, Debug)]
pub struct EtcdFiles<H> {
    files: Files<H>,
    pub top: PathBuf,
    pub member: PathBuf,
    /// The folder with the database.
    pub snap: PathBuf,
    pub log: PathBuf,
}

impl<H: FileSystem> EtcdFiles<H> {
    /// `None` unless the directory has a whole member of etcd and nothing else, or is in the middle of its takeover.
    pub(super) fn find(layout: &Layout<H>, wal_dir: Option<&Path>) -> Option<Self> {
        let Layout { files, top, member, .. } = layout;
        let (snap, log) =
            (member.join(etcd::BAR), wal_dir.map_or(member.join(wal::DIRECTORY), Path::to_path_buf));
        let found = EtcdFiles { files: files.clone(), top: top.clone(), member: member.clone(), snap, log };
        if found.is_barred()
            && found.record().is_ok_and(|it| it.is_some_and(|it| matches!(it.stage, Stage::Done(_))))
        {
            return Some(found);
        }
        let is_whole = files.is_file(&found.snap.join(DATABASE))
            && !files.list(&found.log, etcd::is_log_file).is_empty();
        let is_alone = || {
            NAMES.iter().all(|name| layout.is_linked(name) || !files.is_present(&top.join(name)))
                && !found.has_identity()
                && !files.has_log(&found.log)
                && (found.is_barred() || !files.exists(&member.join(checkpoint::DIRECTORY)))
        };
        (is_whole && is_alone()).then_some(found)
    }

    pub fn host(&self) -> &H {
        &self.files.host
    }

    /// Keeps etcd from opening its database. `None` if that has moved already. Errors: etcd is running.
    pub(super) fn lock(&self) -> Result<Option<H::Lock>, String> {
        let (database, top) = (self.snap.join(DATABASE), self.top.display());
        if !self.files.is_file(&database) {
            return Ok(None);
        }
        let lock = self.host().lock(&database).map_err(|error| self.failed(error))?;
        lock.map(Some).ok_or_else(|| format!("a running etcd holds data directory {top}; stop it first"))
    }

    /// The message for an error of a method.
    pub fn failed(&self, error: io::Error) -> String {
        super::unusable(&self.top, &error)
    }

    pub fn has_identity(&self) -> bool {
        self.files.exists(&self.member.join(IDENTITY))
    }

    pub fn is_barred(&self) -> bool {
        is_barred(&self.files, &self.member)
    }

    /// Keeps etcd from starting. Syncs its log, which a killed etcd may have left in the page cache.
    pub fn bar(&self) -> io::Result<()> {
        for bar in [&self.member, &self.top].map(|folder| folder.join(BAR)) {
            if !self.files.is_dir(&bar) {
                self.files.remove(&bar).and_then(|()| self.files.create_folder(&bar))?;
            }
            self.files.sync_name(&bar)?;
        }
        mutant!(EtcdLogNotSynced => return Ok(()));
        let segments = self.files.list(&self.log, etcd::is_log_file);
        self.files.check_answers()?;
        segments.iter().try_for_each(|file| self.host().sync_file(file))?;
        self.host().sync_folder(&self.log)
    }

    /// Leaves the directory to etcd again.
    pub fn lift_bar(&self) -> io::Result<()> {
        self.remove(&self.member.join(RECORD))?;
        self.remove_checkpoint()?;
        self.remove_bars()
    }

    /// Removes what an attempt without a decision has written.
    pub fn remove_checkpoint(&self) -> io::Result<()> {
        self.remove(&self.member.join(checkpoint::DIRECTORY))
    }

    pub fn staging_folder(&self) -> PathBuf {
        self.member.join(STAGED)
    }

    pub fn remove_staged(&self) -> io::Result<()> {
        let folder = self.staging_folder();
        if self.files.is_present(&folder) { self.remove(&folder) } else { Ok(()) }
    }

    /// Makes the staged tables the checkpoint's folder, which must not exist. False if they are incomplete.
    pub fn adopt_staged(&self) -> io::Result<bool> {
        let [from, to] = [&self.staging_folder(), &self.member].map(|it| it.join(checkpoint::DIRECTORY));
        if !self.files.is_file(&from.join(checkpoint::INCOMING)) {
            return Ok(false);
        }
        self.files.rename(&from, &to)?;
        [to, from].iter().try_for_each(|name| self.files.sync_name(name)).map(|()| true)
    }

    /// The last step of a takeover.
    pub fn remove_bars(&self) -> io::Result<()> {
        [&self.top, &self.member].into_iter().try_for_each(|folder| self.remove(&folder.join(BAR)))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.files.remove(path).and_then(|()| self.files.sync_name(path))
    }

    pub fn record(&self) -> io::Result<Option<Status>> {
        let path = self.member.join(RECORD);
        let damaged = |error| io::Error::other(format!("{} is corrupt: {error}", path.display()));
        match self.files.read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => serde_json::from_slice(&read?).map(Some).map_err(damaged),
        }
    }

    pub fn write_record(&self, status: &Status) -> io::Result<()> {
        self.files.write(&self.member.join(RECORD), &serde_json::to_vec(status)?)
    }

    /// Moves etcd's files out of the way, after the decision. Returns the folder that has them now.
    pub fn keep(&self) -> io::Result<PathBuf> {
        let (files, kept) = (&self.files, self.member.join(KEPT));
        let (snap, log) = (kept.join(MEMBER).join(etcd::BAR), kept.join(MEMBER).join(wal::DIRECTORY));
        files.create_folder(&log).and_then(|()| files.sync_path(&log))?;
        if files.is_dir(&self.snap) {
            files.rename(&self.snap, &snap)?;
        }
        files.sync_name(&snap).and_then(|()| etcd::bar(files, &self.member))?;
        let is_etcds = |name: &str| etcd::is_log_file(name) || ["0.tmp", "1.tmp"].contains(&name);
        for file in files.list(&self.log, is_etcds) {
            let move_to = |folder: &Path| {
                let target = folder.join(file.file_name().unwrap_or_default());
                files.rename(&file, &target).and_then(|()| files.sync_name(&target))
            };
            match move_to(&log) {
                Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                    let beside = self.log.join(KEPT);
                    files.create_folder(&beside).and_then(|()| files.sync_name(&beside))?;
                    move_to(&beside)?;
                }
                moved => moved?,
            }
        }
        files.check_answers().and_then(|()| self.host().sync_folder(&self.log)).map(|()| kept)
    }
}
