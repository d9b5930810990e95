//! Which data directory a log outside of it belongs to. A copy of a data directory has the same link to the log as the
//! original, so the log names its owner.

use std::io;
use std::path::{Path, PathBuf};

use rand_chacha::rand_core::Rng;
use serde_json::{Value, json};

use super::files::Files;
use super::layout::{IDENTITY, LOCK, Layout};
use crate::runtime::{FileSystem, Runtime};
use crate::store::wal;

/// The record in the log's folder. etcd deletes a `--wal-dir` in which no name ends like this one.
pub const FILE: &str = "owner.wal";
/// The file in `member/` with the random id that the record has, too.
pub const LOG_ID: &str = "log-id";

/// What a log is to a data directory.
#[derive(Debug, PartialEq, Eq)]
pub enum Relation {
    /// Its log, or a copy of that.
    Own,
    /// The log of the member in this other folder.
    UsedBy(PathBuf),
    /// The directory is a copy of the log's owner, which was not found.
    OfOriginal,
    /// The log of another member.
    Foreign,
}

fn inode(files: &Files<impl FileSystem>, path: &Path) -> u64 {
    files.status(path).map_or(0, |found| found.inode)
}

fn log_id(files: &Files<impl FileSystem>, member: &Path) -> io::Result<String> {
    String::from_utf8(files.read(&member.join(LOG_ID))?).map_err(io::Error::other)
}

pub fn relation(layout: &Layout<impl FileSystem>, log: &Path) -> Relation {
    let files = &layout.files;
    // `etched util` also takes the folder `member` itself.
    let home = if files.is_dir(&layout.member) { &layout.member } else { &layout.top };
    let record: Option<Value> =
        files.read(&log.join(FILE)).ok().and_then(|it| serde_json::from_slice(&it).ok());
    let id = log_id(files, home).ok();
    // A new directory, and one of a released build, has no id to compare.
    let is_unmarked = id.is_none() && !files.exists(&layout.member.join(IDENTITY));
    let is_other_user = |user: &&Path| {
        let identity = user.join(IDENTITY);
        let is_own = [home, &layout.top].iter().any(|own| files.is_same(&identity, &own.join(IDENTITY)));
        files.exists(&identity) && !is_own && files.is_same(&user.join(wal::DIRECTORY), log)
    };
    let named = record.as_ref().and_then(|record| record["member"].as_str()).map(Path::new);
    match (&record, named.into_iter().chain(log.parent()).find(is_other_user)) {
        (Some(record), _) if !is_unmarked && record["id"].as_str() != id.as_deref() => Relation::Foreign,
        (_, Some(user)) => Relation::UsedBy(user.to_path_buf()),
        // A rename keeps the inode, and a copy does not.
        (Some(record), _)
            if record["log-inode"] == inode(files, log) && record["member-inode"] != inode(files, home) =>
        {
            Relation::OfOriginal
        }
        (None, _) if is_younger_than_log(files, layout.root(), log) => Relation::OfOriginal,
        _ => Relation::Own,
    }
}

/// Released builds leave no record. But they create the lock file before the log, so a later one is a copy.
fn is_younger_than_log(files: &Files<impl FileSystem>, root: &Path, log: &Path) -> bool {
    let created = |path: &Path| files.status(path).and_then(|found| found.created);
    let oldest = files.log_files(log).iter().filter_map(|path| created(path)).min();
    created(&root.join(LOCK)).zip(oldest).is_some_and(|(lock, oldest)| lock > oldest)
}

/// Makes the folder `member` the owner of `log`.
pub fn record<H: FileSystem>(files: &Files<H>, member: &Path, log: &Path) -> io::Result<()> {
    let id = match log_id(files, member) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // Otherwise a crash could leave the new id beside a record with another one.
            files.remove(&log.join(FILE)).and_then(|()| files.sync_name(&log.join(FILE)))?;
            format!("{:016x}", H::Runtime::rng("log id").next_u64())
        }
        id => id?,
    };
    files.write(&member.join(LOG_ID), id.as_bytes())?;
    let path = files.resolve(member);
    let record = json!({ "id": id, "member": path.to_string_lossy(), "member-inode": inode(files, member), "log-inode": inode(files, log) });
    files.write(&log.join(FILE), format!("{record}\n").as_bytes())
}
