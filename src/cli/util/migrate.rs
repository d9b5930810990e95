//! `etched util migrate`: a data directory from that of a stopped etcd.
//!
//! etcd writes its database every 100 ms and when it stops. After a crash the last writes are in its log alone. They may
//! have been acknowledged, so the log is searched for them, and the migration is refused if there are any.

use std::path::{Path, PathBuf};

use super::flags::{Given, Takes};
use super::host::UtilHost;
use super::input_file::InputFile;
use super::{migrated_members, new_directory};
use crate::backup::{Content, DEFAULT_BUMP, EtcdLog};

const ETCD_WAL_DIR: &str = "etcd-wal-dir";
const IGNORE_LOG: &str = "ignore-log";
const FLAGS: [(&str, Takes); 3] =
    [(migrated_members::FORCE, Takes::Switch), (ETCD_WAL_DIR, Takes::Value), (IGNORE_LOG, Takes::Switch)];

/// The text to print. Errors: one line for each problem.
pub(super) async fn run(host: &impl UtilHost, arguments: &[&str]) -> Result<String, String> {
    let mut given = Given::read(arguments, &new_directory::flags(&FLAGS))?;
    let [directory] = &given.paths[..] else {
        return Err("give one directory: etched util migrate ETCD_DATA_DIR --data-dir DIR".to_owned());
    };
    // Clients may go on where they were only if no write is missing.
    let bump = new_directory::bump(&given, if given.is_on(IGNORE_LOG)? { DEFAULT_BUMP } else { 0 })?;
    let member = Path::new(directory).join("member");
    let database = member.join("snap").join("db");
    let shown = database.display();
    if host.is_locked(&database) {
        return Err(format!("{shown} is in use; stop etcd first"));
    }
    let file = InputFile::open(host, &database)
        .map_err(|error| format!("{error}; give the directory that etcd has as its --data-dir"))?;
    let content = Content::read(&file).map_err(|error| format!("{shown} cannot be migrated: {error}"))?;
    let folder = given.text(ETCD_WAL_DIR).map_or_else(|| member.join("wal"), PathBuf::from);
    let mut log = EtcdLog::new(content.applied_index);
    let read = read_log(host, &folder, &mut log);
    let is_log_whole = read.is_ok();
    if !given.is_on(IGNORE_LOG)? {
        read.and_then(|()| check_writes(&folder, &log))?;
    }
    for path in files_in(host, &member.join("snap"), "snap").unwrap_or_default() {
        let snapshot =
            host.read(&path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        log.cluster.note_snapshot_file(&snapshot);
    }
    let members = log.cluster.members(&file, is_log_whole);
    let members = members.map_err(|error| format!("{shown} cannot be migrated: {error}"))?;
    let notes = migrated_members::complete(&mut given, &members, log.cluster.owner)?;
    Ok(new_directory::write(host, content, bump, &new_directory::options(host, &given)?).await? + &notes)
}

/// The files in `folder` with this extension, in order.
fn files_in(host: &impl UtilHost, folder: &Path, extension: &str) -> std::io::Result<Vec<PathBuf>> {
    let mut files = host.list(folder)?;
    files.retain(|path| path.extension().is_some_and(|found| found == extension));
    files.sort();
    Ok(files)
}

/// Reads etcd's log in `folder` into `log`.
fn read_log(host: &impl UtilHost, folder: &Path, log: &mut EtcdLog) -> Result<(), String> {
    let shown = folder.display();
    let failed = |error: std::io::Error| {
        format!(
            "cannot read etcd's log in {shown}: {error}; name its folder with --{ETCD_WAL_DIR}, or if it is lost, add \
             --{IGNORE_LOG}"
        )
    };
    let files = files_in(host, folder, "wal").map_err(failed)?;
    for path in &files {
        log.read(&host.read(path).map_err(failed)?).map_err(|error| {
            format!(
                "{}: {error}; start etcd again and stop it with SIGTERM, or ignore its log with --{IGNORE_LOG}",
                path.display()
            )
        })?;
    }
    if files.is_empty() { Err(failed(std::io::ErrorKind::NotFound.into())) } else { Ok(()) }
}

/// Errors: the log in `folder` has writes that the database lacks.
fn check_writes(folder: &Path, log: &EtcdLog) -> Result<(), String> {
    let shown = folder.display();
    match log.missing_writes() {
        None => Ok(()),
        Some((first, last)) => Err(format!(
            "the log in {shown} has writes that the database lacks (entries {first} to {last}), because etcd did not \
             stop gracefully or was behind the other members; start etcd again and stop it with SIGTERM, or go on \
             without these writes with --{IGNORE_LOG}"
        )),
    }
}
