//! The directories of `--data-dir` and `--wal-dir`, in whatever state an operator, etcd's tools or a released build
//! has left them.

mod claim;
mod etcd;
mod files;
mod layout;
mod log;
mod owner;
mod takeover;

pub use claim::Claim;
pub use layout::MEMBER;
pub use takeover::{EtcdFiles, KEPT};

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::config::options::Options;
use crate::etcd::import::DATABASE;
use crate::legacy::format_1::codec::identity::{Format, decode};
use crate::runtime::FileSystem;
use crate::store::wal;
use files::Files;
use layout::{IDENTITY, Layout, NEW_IDENTITY};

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
        files.is_file(&layout.member.join(etcd::BAR).join(DATABASE))
            || takeover::is_barred(&files, &layout.member)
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
        _ => layout.is_linked(name) || ["fixtures", "lost+found", NEW_IDENTITY].contains(&name),
    };
    files.list(data_dir, |name| !is_idle(name)).is_empty() && files.check_answers().is_ok()
}

/// Errors: a directory that this member must not use, in one line.
pub fn check(host: &impl FileSystem, options: &Options) -> Result<(), String> {
    let files = Files::new(host);
    if find_etcd(&files, options)?.is_some() { Ok(()) } else { inspect(&files, options).map(drop) }
}

/// The files of etcd, if the member is to take them over.
fn find_etcd<H: FileSystem>(files: &Files<H>, options: &Options) -> Result<Option<EtcdFiles<H>>, String> {
    examine(files, &options.data_dir, |layout| Ok(EtcdFiles::find(&layout, options.wal_dir.as_deref())))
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
    options: &Options,
) -> Result<(Layout<H>, Option<PathBuf>), String> {
    examine(files, &options.data_dir, |layout| {
        let (snap, wal_dir) = (layout.top.join(etcd::BAR), options.wal_dir.as_deref());
        if files.is_file(&snap) && files.exists(&layout.top.join(IDENTITY)) || files.is_file(&snap.join("db"))
        {
            return Err(format!(
                "--data-dir: {} is the {MEMBER}/ subdirectory of a data directory; specify a directory that \
                 contains it under that name",
                layout.top.display()
            ));
        }
        etcd::check(&layout, wal_dir, &options.node.name)?;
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
