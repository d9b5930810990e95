//! The directories that `etched util migrate` is given, and which of them has the newest log of etcd.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::flags::Given;
use super::host::UtilHost;
use super::survivors;
use crate::etcd::import::{DATABASE, EtcdMember, ImportError};
use crate::node::Survivor;
use crate::node::directory::paths::{EtcdFolders, MEMBER};

pub(super) const ETCD_WAL_DIR: &str = "etcd-wal-dir";
pub(super) const IGNORE_LOG: &str = "ignore-log";

pub(super) struct Choice {
    pub etcd: EtcdMember,
    /// The member in the first directory.
    pub owner: u64,
    /// Whether the directories are those of a quorum of the voters.
    pub is_quorum: bool,
    /// Lines to print.
    pub report: String,
}

/// Errors: a directory cannot be read, or several do not certainly hold every acknowledged write.
pub(super) async fn choose(host: &impl UtilHost, given: &Given) -> Result<Choice, String> {
    if given.paths.is_empty() {
        return Err("specify a directory: etched util migrate ETCD_DATA_DIR... --data-dir DIR".to_owned());
    }
    if given.paths.len() > 1 && (given.text(ETCD_WAL_DIR).is_some() || given.is_on(IGNORE_LOG)?) {
        return Err(format!(
            "--{ETCD_WAL_DIR} and --{IGNORE_LOG} apply to a single directory; to compare several, copy the log of \
             each to its {MEMBER}/wal"
        ));
    }
    let mut found = Vec::new();
    for path in &given.paths {
        found.push((path.as_str(), read(host, given, path).await?));
    }
    let owner = found[0].1.member_id;
    // As in an election. All machines must choose the same directory, in whatever order they name them.
    found.sort_by_key(|(_, etcd)| Reverse((etcd.end, etcd.member_id)));
    let report = if found.len() > 1 { compare(&found)? } else { String::new() };
    let is_quorum =
        found.len() > 1 || found[0].1.cluster.voters.iter().all(|voters| voters.iter().eq([&owner]));
    Ok(Choice { etcd: found.swap_remove(0).1, owner, is_quorum, report })
}

/// `found` has the newest log first.
fn compare(found: &[(&str, EtcdMember)]) -> Result<String, String> {
    let (chosen, newest) = &found[0];
    let is_foreign = |etcd: &EtcdMember| {
        etcd.cluster_id != newest.cluster_id
            || etcd.commit > newest.end.index
            || etcd.sample.agrees_with(&newest.sample) == Some(false)
    };
    if let Some((path, _)) = found.iter().find(|(_, etcd)| is_foreign(etcd)) {
        return Err(format!(
            "{chosen} and {path} belong to different clusters; specify directories from a single cluster"
        ));
    }
    let ids: BTreeSet<u64> = found.iter().map(|(_, etcd)| etcd.member_id).collect();
    if let Some(voters) = newest.cluster.voters.iter().find(|it| 2 * (*it & &ids).len() <= it.len()) {
        return Err(format!(
            "these directories are from {} of {} voters, so they may lack acknowledged writes; add those of other \
             members, or accept the loss and specify only the newest, {chosen}",
            (voters & &ids).len(),
            voters.len()
        ));
    }
    let line = |(path, EtcdMember { member_id, end, .. }): &(&str, EtcdMember)| {
        format!("{path}: member {member_id:x}, last log entry {} of term {}\n", end.index, end.term)
    };
    let lines: String = found.iter().map(line).collect();
    Ok(format!("{lines}These members form a quorum, so {chosen} has every acknowledged write.\n"))
}

async fn read<H: UtilHost>(host: &H, given: &Given, path: &str) -> Result<EtcdMember, String> {
    let EtcdFolders { snap, log } = locate(host, path).await?;
    if host.is_locked(&snap.join(DATABASE)) {
        return Err(format!("{} is in use; stop etcd first", snap.join(DATABASE).display()));
    }
    let log = given.text(ETCD_WAL_DIR).map_or(log, PathBuf::from);
    if given.is_on(IGNORE_LOG)? {
        return EtcdMember::read_database(host, &snap, &log);
    }
    EtcdMember::read(host, &snap, &log).map_err(|error| match error {
        ImportError::Database(line) => format!("{line}; specify the directory that etcd uses as its --data-dir"),
        ImportError::Log(line) => format!(
            "{line}; specify the log directory with --{ETCD_WAL_DIR}, or if it is lost or corrupt, add --{IGNORE_LOG}"
        ),
    })
}

/// The folders with etcd's database and log. A takeover may have set them aside. Errors: they are outdated since.
async fn locate<H: UtilHost>(host: &H, path: &str) -> Result<EtcdFolders, String> {
    let Some(kept) = EtcdFolders::kept(host, Path::new(path)) else {
        return Ok(EtcdFolders::usual(Path::new(path)));
    };
    let survivor = Survivor::read::<H::Runtime>(&survivors::open(host, path)?).await;
    if survivor.map_err(|error| error.to_string())?.last.is_some() {
        return Err(format!(
            "{path} has the data of a completed takeover, which may be newer than etcd's; start Etched on it, and \
             it passes that data on to the other members"
        ));
    }
    Ok(kept)
}
