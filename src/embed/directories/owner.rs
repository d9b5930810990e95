//! Which data directory a log outside of it belongs to. A copy of a data directory has the same link to the log as the
//! original, so the log names its owner.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rand_chacha::rand_core::Rng;
use serde_json::{Value, json};

use super::files::{self, is_same};
use super::layout::{IDENTITY, LOCK, Layout};
use crate::os::OsRuntime;
use crate::runtime::Runtime;
use crate::wal;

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

fn inode(path: &Path) -> u64 {
    path.metadata().map_or(0, |found| found.ino())
}

pub fn relation(layout: &Layout, log: &Path) -> Relation {
    // `etched util` also takes the folder `member` itself.
    let home = if layout.member.is_dir() { &layout.member } else { &layout.top };
    let record: Option<Value> =
        std::fs::read(log.join(FILE)).ok().and_then(|it| serde_json::from_slice(&it).ok());
    let id = std::fs::read_to_string(home.join(LOG_ID)).ok();
    // A new directory, and one of a released build, has no id to compare.
    let is_unmarked = id.is_none() && !layout.member.join(IDENTITY).exists();
    let is_other_user = |user: &&Path| {
        let identity = user.join(IDENTITY);
        let is_own = [home, &layout.top].iter().any(|own| is_same(&identity, &own.join(IDENTITY)));
        identity.exists() && !is_own && is_same(&user.join(wal::DIRECTORY), log)
    };
    let named = record.as_ref().and_then(|record| record["member"].as_str()).map(Path::new);
    match (&record, named.into_iter().chain(log.parent()).find(is_other_user)) {
        (Some(record), _) if !is_unmarked && record["id"].as_str() != id.as_deref() => Relation::Foreign,
        (_, Some(user)) => Relation::UsedBy(user.to_path_buf()),
        // A rename keeps the inode, and a copy does not.
        (Some(record), _) if record["log-inode"] == inode(log) && record["member-inode"] != inode(home) => {
            Relation::OfOriginal
        }
        (None, _) if is_younger_than_log(layout.root(), log) => Relation::OfOriginal,
        _ => Relation::Own,
    }
}

/// Released builds leave no record. But they create the lock file before the log, so a later one is a copy.
fn is_younger_than_log(root: &Path, log: &Path) -> bool {
    let created = |path: &Path| path.metadata().and_then(|found| found.created()).ok();
    let oldest = files::log_files(log).iter().filter_map(|path| created(path)).min();
    created(&root.join(LOCK)).zip(oldest).is_some_and(|(lock, oldest)| lock > oldest)
}

/// Makes the folder `member` the owner of `log`.
pub fn record(member: &Path, log: &Path) -> io::Result<()> {
    let id = match std::fs::read_to_string(member.join(LOG_ID)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // Otherwise a crash could leave the new id beside a record with another one.
            files::remove(&log.join(FILE))?;
            format!("{:016x}", OsRuntime::rng("log id").next_u64())
        }
        id => id?,
    };
    files::write(&member.join(LOG_ID), id.as_bytes())?;
    let path = files::resolve(member);
    let record = json!({ "id": id, "member": path.to_string_lossy(), "member-inode": inode(member), "log-inode": inode(log) });
    files::write(&log.join(FILE), format!("{record}\n").as_bytes())
}
