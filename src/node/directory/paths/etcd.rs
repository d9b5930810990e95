//! Keeps etcd and Etched apart. Each would ignore the files of the other, and serve an empty or old store beside them.

use std::io;
use std::path::{Path, PathBuf};

use super::files::{Files, word};
use super::layout::Layout;
use super::owner;
use crate::runtime::FileSystem;
use crate::store::wal;
use crate::types::shell_word;

/// etcd 3.4 to 3.7 need a folder of this name in `member/` before they touch anything else, whatever their flags are.
/// A file in its place makes them exit.
pub const BAR: &str = "snap";
/// etcd's database in that folder.
pub const DATABASE: &str = "db";
const BAR_TEXT: &str = "This is a member of Etched. etcd cannot read its data, and this file keeps etcd from starting an \
                        empty store here.\nTo move to etcd, save a snapshot of the running member and restore it with \
                        etcdutl.\n";

/// Keeps etcd from starting with the folder `member`.
pub fn bar(files: &Files<impl FileSystem>, member: &Path) -> io::Result<()> {
    let path = member.join(BAR);
    if files.is_file(&path) { Ok(()) } else { files.write(&path, BAR_TEXT.as_bytes()) }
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
        (layout.member.join(BAR), layout.member.join(wal::DIRECTORY), layout.top.display());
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
