//! Finds a member's folder and its log below `--data-dir` and `--wal-dir`, and tells them from etcd's files and
//! from copies.

mod claim;
pub mod etcd;
mod files;
mod layout;
mod log;
mod owner;
mod takeover;

pub use claim::Claim;
pub use layout::MEMBER;
pub use takeover::EtcdFiles;

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::legacy::format_1::codec::identity::{Format, decode};
use crate::runtime::FileSystem;
use crate::store::wal;
use etcd::DATABASE;
use files::Files;
use layout::{IDENTITY, LOCK, Layout, NEW_IDENTITY};

/// The directories that the flags of a member name.
#[derive(Clone, Copy)]
pub struct Paths<'a> {
    pub data_dir: &'a Path,
    pub wal_dir: Option<&'a Path>,
    /// The member's name, for advice.
    pub name: &'a str,
}

/// Whether `data_dir` belongs to a member already, or may.
pub fn has_member(host: &impl FileSystem, data_dir: &Path) -> bool {
    let files = Files::new(host);
    Layout::read(&files, data_dir).has_member() || files.check_answers().is_err()
}

/// Whether `data_dir` belongs to a member that needs no `--initial-cluster`. One of format 1 may.
pub fn knows_its_cluster(host: &impl FileSystem, data_dir: &Path) -> bool {
    let files = Files::new(host);
    let layout = Layout::read(&files, data_dir);
    let identity = || files.read(&layout.root().join(IDENTITY)).unwrap_or_default();
    let has_etcd = || {
        files.is_file(&layout.member.join(etcd::SNAP).join(DATABASE))
            || takeover::is_barred(&files, &layout.member)
                && files.is_dir(&layout.member.join(takeover::KEPT))
    };
    let knows =
        if layout.has_member() { !matches!(decode(&identity()), Ok(Format::One(_))) } else { has_etcd() };
    knows && files.check_answers().is_ok()
}

/// Whether `data_dir` is missing, empty, or has only what the removal of `member/` leaves.
pub fn is_unused(host: &impl FileSystem, data_dir: &Path) -> bool {
    let files = Files::new(host);
    if let Err(error) = files.read_folder(data_dir) {
        return error.kind() == ErrorKind::NotFound;
    }
    let layout = Layout::read(&files, data_dir);
    let is_idle = |name: &str| match name {
        MEMBER => files.is_empty_folder(&layout.member),
        _ => layout.is_linked(name) || ["fixtures", "lost+found", NEW_IDENTITY, etcd::BAR].contains(&name),
    };
    files.list(data_dir, |name| !is_idle(name)).is_empty() && files.check_answers().is_ok()
}

/// Errors: a directory that this member must not use, in one line.
pub fn check(host: &impl FileSystem, paths: Paths<'_>) -> Result<(), String> {
    let files = Files::new(host);
    if find_etcd(&files, paths)?.is_some() { Ok(()) } else { inspect(&files, paths).map(drop) }
}

/// The files of etcd, if the member is to take them over.
fn find_etcd<H: FileSystem>(files: &Files<H>, paths: Paths<'_>) -> Result<Option<EtcdFiles<H>>, String> {
    examine(files, paths.data_dir, |layout| Ok(EtcdFiles::find(&layout, paths.wal_dir)))
}

fn unusable(top: &Path, error: &io::Error) -> String {
    format!(
        "cannot use data directory {}: {error}; check the path of --data-dir, its permissions and its free space",
        top.display()
    )
}

/// The verdict of `judge` on the data directory `top`, unless the disk has failed meanwhile.
fn examine<H: FileSystem, T>(
    files: &Files<H>,
    top: &Path,
    judge: impl FnOnce(Layout<H>) -> Result<T, String>,
) -> Result<T, String> {
    let verdict = judge(Layout::read(files, top));
    files.check_answers().map_err(|error| unusable(top, &error)).and(verdict)
}

/// The data directory, and the log's folder if that is outside. Changes nothing.
fn inspect<H: FileSystem>(
    files: &Files<H>,
    paths: Paths<'_>,
) -> Result<(Layout<H>, Option<PathBuf>), String> {
    examine(files, paths.data_dir, |layout| {
        let (snap, wal_dir) = (layout.top.join(etcd::SNAP), paths.wal_dir);
        if files.is_file(&snap) && files.exists(&layout.top.join(IDENTITY))
            || etcd::is_barred_for_good(files, &layout.top)
            || files.is_file(&snap.join(DATABASE))
        {
            return Err(format!(
                "--data-dir: {} is the {MEMBER}/ subdirectory of a data directory; specify a directory that \
                 contains it under that name",
                layout.top.display()
            ));
        }
        etcd::check(&layout, wal_dir, paths.name)?;
        layout.check()?;
        let log = if layout.is_half_moved() { None } else { log::locate(&layout, wal_dir)? };
        Ok((layout, log))
    })
}

/// The folder with the files of the stopped member in `data_dir`. Errors: there is none, or its log is not its own.
pub fn stopped_member(host: &impl FileSystem, data_dir: &Path) -> Result<PathBuf, String> {
    let (files, shown) = (Files::new(host), data_dir.display());
    examine(&files, data_dir, |layout| {
        layout.check()?;
        if layout.is_half_moved() {
            return Err(format!(
                "the upgrade of {shown} was interrupted; start the member once to complete it"
            ));
        }
        if !layout.has_member() && !files.exists(&layout.root().join(wal::NEWEST_SEGMENT)) {
            return Err(format!(
                "{shown} is not a member's data directory; specify the value of its --data-dir"
            ));
        }
        log::locate(&layout, None)?;
        Ok(layout.root().to_path_buf())
    })
}

/// Whether a member runs in `directory`, which is a data directory or its folder `member`.
pub fn is_in_use(host: &impl FileSystem, directory: &Path) -> bool {
    [directory, &directory.join(MEMBER)].iter().any(|folder| host.is_locked(&folder.join(LOCK)))
}

/// The folder `name` of the member in `directory`, or `directory` itself if it has no such folder.
pub fn folder(host: &impl FileSystem, directory: &Path, name: &str) -> PathBuf {
    let (files, inside) = (Files::new(host), [directory.join(name), directory.join(MEMBER).join(name)]);
    inside.into_iter().find(|inside| files.is_dir(inside)).unwrap_or_else(|| directory.to_path_buf())
}

/// The folders of etcd's database and log in a data directory.
pub struct EtcdFolders {
    pub snap: PathBuf,
    pub log: PathBuf,
}

impl EtcdFolders {
    /// Where etcd keeps them in `data_dir`.
    pub fn usual(data_dir: &Path) -> Self {
        let member = data_dir.join(MEMBER);
        EtcdFolders { snap: member.join(etcd::SNAP), log: member.join(wal::DIRECTORY) }
    }

    /// Where a takeover has set them aside, if it has.
    pub fn kept(host: &impl FileSystem, data_dir: &Path) -> Option<Self> {
        let (files, usual) = (Files::new(host), EtcdFolders::usual(data_dir));
        let kept = EtcdFolders::usual(&data_dir.join(MEMBER).join(takeover::KEPT));
        // A log on another file system was set aside there.
        let log =
            Some(usual.log.join(takeover::KEPT)).filter(|beside| files.is_dir(beside)).unwrap_or(kept.log);
        (!files.is_dir(&usual.snap) && files.is_dir(&kept.snap))
            .then_some(EtcdFolders { snap: kept.snap, log })
    }
}
