//! `etched util migrate`: a data directory from that of a stopped etcd.

use std::path::{Path, PathBuf};

use super::flags::{Given, Takes};
use super::host::UtilHost;
use super::{migrated_members, new_directory};
use crate::backup::DEFAULT_BUMP;
use crate::import::{DATABASE, EtcdMember, ImportError};
use crate::types::Member;

const ETCD_WAL_DIR: &str = "etcd-wal-dir";
const IGNORE_LOG: &str = "ignore-log";
const FLAGS: [(&str, Takes); 3] =
    [(migrated_members::FORCE, Takes::Switch), (ETCD_WAL_DIR, Takes::Value), (IGNORE_LOG, Takes::Switch)];

/// The text to print. Errors: one line for each problem.
pub(super) async fn run(host: &impl UtilHost, arguments: &[&str]) -> Result<String, String> {
    let mut given = Given::read(arguments, &new_directory::flags(&FLAGS))?;
    let [directory] = &given.paths[..] else {
        return Err("specify one directory: etched util migrate ETCD_DATA_DIR --data-dir DIR".to_owned());
    };
    // Clients may go on where they were only if no write is missing.
    let bump = new_directory::bump(&given, if given.is_on(IGNORE_LOG)? { DEFAULT_BUMP } else { 0 })?;
    let member = Path::new(directory).join("member");
    let snap = member.join("snap");
    if host.is_locked(&snap.join(DATABASE)) {
        return Err(format!("{} is in use; stop etcd first", snap.join(DATABASE).display()));
    }
    let log = given.text(ETCD_WAL_DIR).map_or_else(|| member.join("wal"), PathBuf::from);
    let etcd = match given.is_on(IGNORE_LOG)? {
        true => EtcdMember::read_database(host, &snap, &log)?,
        false => EtcdMember::read(host, &snap, &log).map_err(|error| match error {
            ImportError::Database(line) => format!("{line}; specify the directory that etcd uses as its --data-dir"),
            ImportError::Log(line) => format!(
                "{line}; specify the log directory with --{ETCD_WAL_DIR}, or if it is lost or corrupt, add --{IGNORE_LOG}"
            ),
        })?,
    };
    let members: Vec<Member> = etcd.cluster.members.iter().cloned().collect();
    let mut notes = migrated_members::complete(&mut given, &members, Some(etcd.member_id))?;
    notes.extend(etcd.left_behind().map(|note| format!("Note: {note}.\n")));
    let options = new_directory::options(host, &given)?;
    Ok(new_directory::write(host, etcd.content(host, &options.node)?, bump, &options).await? + &notes)
}
