//! The directories of `--data-dir` and `--wal-dir`, in whatever state an operator, etcd's tools or a released build
//! has left them.

mod claim;
mod etcd;
mod files;
mod layout;
mod log;
mod owner;

pub use claim::Claim;
pub use layout::MEMBER;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::codec::format_1::identity::{Format, decode};
use crate::config::options::Options;
use crate::wal;
use layout::{IDENTITY, Layout};

/// Whether `data_dir` belongs to a member already.
pub fn has_member(data_dir: &Path) -> bool {
    Layout::read(data_dir).has_member()
}

/// Whether `data_dir` belongs to a member that needs no `--initial-cluster`. One of format 1 may.
pub fn knows_its_cluster(data_dir: &Path) -> bool {
    let layout = Layout::read(data_dir);
    let identity = || std::fs::read(layout.root().join(IDENTITY)).unwrap_or_default();
    layout.has_member() && !matches!(decode(&identity()), Ok(Format::One(_)))
}

/// Whether `data_dir` is missing, empty, or has only what the removal of `member/` leaves.
pub fn is_unused(data_dir: &Path) -> bool {
    if let Err(error) = std::fs::read_dir(data_dir) {
        return error.kind() == ErrorKind::NotFound;
    }
    let layout = Layout::read(data_dir);
    let is_idle = |name: &str| match name {
        MEMBER => files::is_empty_folder(&layout.member),
        _ => layout.is_linked(name) || ["fixtures", "lost+found"].contains(&name),
    };
    files::list(data_dir, |name| !is_idle(name)).is_empty()
}

/// Errors: a directory that this member must not use, in one line.
pub fn check(options: &Options) -> Result<(), String> {
    inspect(options).map(drop)
}

/// The data directory, and the log's folder if that is outside. Changes nothing.
fn inspect(options: &Options) -> Result<(Layout, Option<PathBuf>), String> {
    let (layout, wal_dir) = (Layout::read(&options.data_dir), options.wal_dir.as_deref());
    let snap = layout.top.join(etcd::BAR);
    if snap.is_file() && layout.top.join(IDENTITY).exists() || snap.join("db").is_file() {
        return Err(format!(
            "--data-dir: {} is the folder {MEMBER}/ of a data directory; give a directory that has it under that name",
            layout.top.display()
        ));
    }
    etcd::check(&layout, wal_dir, &options.node.name)?;
    layout.check()?;
    let log = if layout.is_half_moved() { None } else { log::locate(&layout, wal_dir)? };
    Ok((layout, log))
}

/// The folder with the files of the stopped member in `data_dir`. Errors: there is none, or its log is not its own.
pub fn stopped_member(data_dir: &Path) -> Result<PathBuf, String> {
    let (layout, shown) = (Layout::read(data_dir), data_dir.display());
    layout.check()?;
    if layout.is_half_moved() {
        return Err(format!("the upgrade of {shown} was interrupted; start the member once to complete it"));
    }
    if !layout.has_member() && !layout.root().join(wal::NEWEST_SEGMENT).exists() {
        return Err(format!("{shown} is no data directory of a member; give the value of its --data-dir"));
    }
    log::locate(&layout, None)?;
    Ok(layout.root().to_path_buf())
}
