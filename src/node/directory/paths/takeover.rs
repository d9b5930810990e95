//! The files of a member that takes over from etcd (docs/internals/takeover.md). Each change is durable on return, and can be
//! repeated after a crash.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::etcd::{self, BAR, DATABASE};
use super::files::Files;
use super::layout::{IDENTITY, Layout, MEMBER, NAMES};
use crate::runtime::FileSystem;
use crate::store::codec::takeover::{RECORD, Stage, Status};
use crate::store::{checkpoint, wal};

/// The folder in `member/` that keeps etcd's files, as a data directory.
pub const KEPT: &str = "etcd";
/// The folder in `member/` with the tables of a rehearsal, as a data directory. etcd ignores it.
const STAGED: &str = "staged";

/// Whether a takeover has barred etcd, and has not finished.
pub(super) fn is_barred(files: &Files<impl FileSystem>, member: &Path) -> bool {
    files.is_dir(&member.join(BAR)) && !etcd::is_barred_for_good(files, member)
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
    fn at(layout: &Layout<H>, wal_dir: Option<&Path>) -> Self {
        let Layout { files, top, member, .. } = layout;
        let (snap, log) =
            (member.join(etcd::SNAP), wal_dir.map_or(member.join(wal::DIRECTORY), Path::to_path_buf));
        EtcdFiles { files: files.clone(), top: top.clone(), member: member.clone(), snap, log }
    }

    /// `None` unless the directory has a whole member of etcd and nothing else, or is in the middle of its takeover.
    pub(super) fn find(layout: &Layout<H>, wal_dir: Option<&Path>) -> Option<Self> {
        let (Layout { files, top, member, .. }, found) = (layout, Self::at(layout, wal_dir));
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

    pub(super) fn is_in_use(&self) -> bool {
        let database = self.snap.join(DATABASE);
        self.files.is_file(&database) && self.host().is_locked(&database)
    }

    /// Keeps etcd from opening its database. `None` if that has moved already. Errors: etcd is running.
    pub fn lock(&self) -> Result<Option<H::Lock>, String> {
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
        etcd::bar(&self.files, &self.top, &self.member)?;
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
    pub fn finish(&self) -> io::Result<()> {
        etcd::bar_for_good(&self.files, &self.top, &self.member)
    }

    fn remove_bars(&self) -> io::Result<()> {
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

    /// The folders to which etcd's files move: for the database, for the log, and for a log on another file system.
    fn kept(&self) -> [PathBuf; 3] {
        let member = self.member.join(KEPT).join(MEMBER);
        [member.join(etcd::SNAP), member.join(wal::DIRECTORY), self.log.join(KEPT)]
    }

    /// Moves etcd's files out of the way, after the decision. Returns the folder that has them now.
    pub fn keep(&self) -> io::Result<PathBuf> {
        self.move_to_kept(usize::MAX).map(|()| self.member.join(KEPT))
    }

    /// Moves the database's folder, and the first `count` files of the log.
    fn move_to_kept(&self, count: usize) -> io::Result<()> {
        let (files, [snap, log, beside]) = (&self.files, self.kept());
        files.create_folder(&log).and_then(|()| files.sync_path(&log))?;
        if files.is_dir(&self.snap) {
            files.rename(&self.snap, &snap)?;
        }
        files.sync_name(&snap).and_then(|()| files.sync_name(&self.snap))?;
        for file in files.list(&self.log, is_etcds).iter().take(count) {
            match self.move_file(file, &log) {
                Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                    files.create_folder(&beside).and_then(|()| files.sync_name(&beside))?;
                    self.move_file(file, &beside)?;
                }
                moved => moved?,
            }
        }
        files.check_answers().and_then(|()| self.host().sync_folder(&self.log))
    }

    fn move_file(&self, file: &Path, folder: &Path) -> io::Result<()> {
        let target = folder.join(file.file_name().unwrap_or_default());
        self.files.rename(file, &target).and_then(|()| self.files.sync_name(&target))
    }

    /// Sets etcd's files aside and puts them back, because there is no way back for a member that cannot do that after
    /// the decision. `lock` is the one on etcd's database.
    pub fn try_moves(&self, lock: &mut Option<H::Lock>) -> Result<(), String> {
        let taken =
            [self.member.join(KEPT), self.log.join(KEPT)].into_iter().find(|it| self.files.is_present(it));
        if let Some(folder) = taken {
            return Err(format!(
                "the takeover would keep etcd's files in {}, which exists; move it away",
                folder.display()
            ));
        }
        self.bar().map_err(|error| self.failed(error))?;
        // As for the real moves.
        *lock = None;
        let moved = self.move_to_kept(1);
        sometimes!("a start has tried to set etcd's files aside");
        self.put_back().map_err(|error| self.failed(error))?;
        *lock = self.lock()?;
        self.remove_bars().map_err(|error| self.failed(error))?;
        moved.map_err(|error| {
            format!(
                "cannot move {} or the log in {} aside: {error}; if that is a mount point or in the lower layer of an \
                 overlay, copy the data directory to a volume first; etcd can be started again",
                self.snap.display(),
                self.log.display()
            )
        })
    }

    /// Undoes the moves of a start that has ended during [`EtcdFiles::try_moves`].
    pub(super) fn end_trial(layout: &Layout<H>, wal_dir: Option<&Path>) -> io::Result<()> {
        let found = Self::at(layout, wal_dir);
        let is_interrupted = found.is_barred()
            && found.files.is_dir(&found.member.join(KEPT))
            && !found.has_identity()
            && !found.files.is_present(&found.member.join(RECORD));
        if is_interrupted { found.put_back() } else { Ok(()) }
    }

    fn put_back(&self) -> io::Result<()> {
        let (files, [snap, log, beside]) = (&self.files, self.kept());
        for file in [&log, &beside].into_iter().flat_map(|folder| files.list(folder, is_etcds)) {
            self.move_file(&file, &self.log).and_then(|()| files.sync_name(&file))?;
        }
        if files.is_present(&snap) {
            files.rename(&snap, &self.snap)?;
        }
        files.sync_name(&self.snap)?;
        let kept = self.member.join(KEPT);
        for folder in [beside, log, kept.join(MEMBER), kept].iter().filter(|folder| files.is_dir(folder)) {
            files.remove_empty_folder(folder).and_then(|()| files.sync_name(folder))?;
        }
        files.check_answers()
    }
}

/// Whether a file of this name in the log's folder is etcd's.
fn is_etcds(name: &str) -> bool {
    etcd::is_log_file(name) || ["0.tmp", "1.tmp"].contains(&name)
}
