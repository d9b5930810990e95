//! Keeps etcd and Etched apart. Each would ignore the files of the other, and serve an empty or old store beside them.

use std::io;
use std::path::{Path, PathBuf};

use super::files::{Files, word};
use super::layout::Layout;
use super::owner;
use crate::runtime::FileSystem;
use crate::store::wal;
use crate::types::shell_word;

/// The folder in `member/` with etcd's database.
pub const SNAP: &str = "snap";
pub const DATABASE: &str = "db";
/// etcd 3.4 to 3.7 create a file of this name to see whether they can write to the data directory and to `member/`. A
/// folder in its place makes them exit, and takes one atomic step.
pub const BAR: &str = ".touch";
/// The file in the bar of `member/` that tells it from the bar of an unfinished takeover.
pub const NOTICE: &str = "README";
const NOTICE_TEXT: &str = "This is a member of Etched. etcd cannot read its data, and the directories named .touch \
                           keep etcd from starting an empty store here.\nTo move to etcd, save a snapshot of the \
                           running member and restore it with etcdutl.\n";

/// Keeps etcd from starting. The bar in `member/` is the first to be set and the last to be lifted.
pub fn bar(files: &Files<impl FileSystem>, top: &Path, member: &Path) -> io::Result<()> {
    for bar in [member, top].map(|folder| folder.join(BAR)) {
        if !files.is_dir(&bar) {
            files.remove(&bar).and_then(|()| files.create_folder(&bar))?;
            files.host.inherit_owner(&bar)?;
        }
        files.sync_name(&bar)?;
    }
    Ok(())
}

pub fn is_barred_for_good(files: &Files<impl FileSystem>, member: &Path) -> bool {
    files.is_file(&member.join(BAR).join(NOTICE))
}

/// Also removes `snap`, because jobs that archive it must fail instead of saving nothing. Releases up to 0.1.4 leave a
/// file of that name.
pub fn bar_for_good(files: &Files<impl FileSystem>, top: &Path, member: &Path) -> io::Result<()> {
    bar(files, top, member)?;
    files.write(&member.join(BAR).join(NOTICE), NOTICE_TEXT.as_bytes())?;
    match member.join(SNAP) {
        snap if files.is_dir(&snap) && files.link_target(&snap).is_none() => files.remove_empty_folder(&snap),
        snap => files.remove(&snap),
    }
}

/// etcd 3.4 and 3.5 look at the bar in `member/` only after they have replaced a log that they do not recognise. That
/// matters once `member/` is moved to another data directory.
pub fn protect_log(files: &Files<impl FileSystem>, log: &Path) -> io::Result<()> {
    let record = log.join(owner::FILE);
    if files.is_present(&record) {
        return Ok(());
    }
    if !files.exists(log) {
        files.create_folder(log).and_then(|()| files.host.inherit_owner(log))?;
    }
    files.sync_name(log).and_then(|()| files.write(&record, b""))
}

/// Whether a file of this name belongs to etcd's log.
pub fn is_log_file(name: &str) -> bool {
    name.strip_suffix(".wal").is_some_and(|stem| stem.contains('-'))
}

/// Whatever etcd would take for a part of its log.
fn log_files(files: &Files<impl FileSystem>, folder: &Path) -> Vec<PathBuf> {
    files.list(folder, |name| name.ends_with(".wal") && name != owner::FILE)
}

/// Errors: the data directory or `wal_dir` has data of etcd. `name` is the member's name.
pub fn check(layout: &Layout<impl FileSystem>, wal_dir: Option<&Path>, name: &str) -> Result<(), String> {
    let (snap, log, top) =
        (layout.member.join(SNAP), layout.member.join(wal::DIRECTORY), layout.top.display());
    let files = &layout.files;
    let mut found = log_files(files, &log);
    if !found.is_empty() && !files.has_log(&log) {
        found = vec![log.clone()];
    }
    let elsewhere =
        wal_dir.filter(|folder| !files.is_same(folder, &log) && !log_files(files, folder).is_empty());
    if files.is_dir(&snap) && !files.is_empty_folder(&snap) {
        found.push(snap);
    }
    if found.is_empty() {
        let refusal = |folder: &Path| {
            format!("--wal-dir: {} contains an etcd log; specify a different directory", folder.display())
        };
        return elsewhere.map(refusal).map_or(Ok(()), Err);
    }
    let mut migrate = format!("'etched util migrate {} --data-dir=NEW", word(&layout.top));
    if name != "default" {
        migrate += &format!(" --name={}", shell_word(name));
    }
    if let Some(folder) = elsewhere {
        migrate += &format!(" --etcd-wal-dir={}", word(folder));
        found.extend(log_files(files, folder));
    }
    migrate += if wal_dir.is_some() {
        " --wal-dir=NEW.wal', then use the new directories"
    } else {
        "', then use the new directory"
    };
    if !layout.has_member() {
        return Err(format!(
            "--data-dir: {top} contains etcd data, but not a complete member; take it over with {migrate}"
        ));
    }
    Err(format!(
        "data directory {top} has two stores, one from etcd and one from Etched; to continue with etcd's, \
         run {migrate}; to continue with Etched's, run {}",
        files.move_aside(&found, &layout.top)
    ))
}
