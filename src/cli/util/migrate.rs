//! `etched util migrate`: a data directory from that of a stopped etcd.
//!
//! etcd writes its database every 100 ms and when it stops. After a crash the last writes are in its log alone. They may
//! have been acknowledged, so the log is searched for them, and the migration is refused if there are any.

use std::path::{Path, PathBuf};

use super::flags::{Given, Takes};
use super::input_file::InputFile;
use super::new_directory;
use crate::backup::{Content, DEFAULT_BUMP, EtcdLog};
use crate::os::is_locked;

const ETCD_WAL_DIR: &str = "etcd-wal-dir";
const IGNORE_LOG: &str = "ignore-log";
const FLAGS: [(&str, Takes); 2] = [(ETCD_WAL_DIR, Takes::Value), (IGNORE_LOG, Takes::Switch)];

/// The text to print. Errors: one line for each problem.
pub(super) fn run(arguments: &[&str]) -> Result<String, String> {
    let given = Given::read(arguments, &new_directory::flags(&FLAGS))?;
    let [directory] = &given.paths[..] else {
        return Err("give one directory: etched util migrate ETCD_DATA_DIR --data-dir DIR".to_owned());
    };
    // Clients may go on where they were only if no write is missing.
    let bump = new_directory::bump(&given, if given.is_on(IGNORE_LOG)? { DEFAULT_BUMP } else { 0 })?;
    let options = new_directory::options(&given)?;
    let member = Path::new(directory).join("member");
    let database = member.join("snap").join("db");
    let shown = database.display();
    if is_locked(&database) {
        return Err(format!("{shown} is in use; stop etcd first"));
    }
    let file = InputFile::open(&database)
        .map_err(|error| format!("{error}; give the directory that etcd has as its --data-dir"))?;
    let content = Content::read(&file).map_err(|error| format!("{shown} cannot be migrated: {error}"))?;
    if !given.is_on(IGNORE_LOG)? {
        let log = given.text(ETCD_WAL_DIR).map_or_else(|| member.join("wal"), PathBuf::from);
        check_log(&log, content.applied_index)?;
    }
    new_directory::write(content, bump, &options)
}

/// Errors: etcd's log has writes after the first `applied` entries.
fn check_log(folder: &Path, applied: u64) -> Result<(), String> {
    let shown = folder.display();
    let failed = |error: std::io::Error| {
        format!("cannot read etcd's log in {shown}: {error}; name its folder with --{ETCD_WAL_DIR}")
    };
    let mut files: Vec<PathBuf> = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        files.push(entry.map_err(failed)?.path());
    }
    files.retain(|path| path.extension().is_some_and(|extension| extension == "wal"));
    files.sort();
    let mut log = EtcdLog::new(applied);
    for path in &files {
        log.read(&std::fs::read(path).map_err(failed)?).map_err(|error| {
            format!(
                "{}: {error}; start etcd again and stop it with SIGTERM, or ignore its log with --{IGNORE_LOG}",
                path.display()
            )
        })?;
    }
    match log.missing_writes() {
        None if files.is_empty() => Err(failed(std::io::ErrorKind::NotFound.into())),
        None => Ok(()),
        Some((first, last)) => Err(format!(
            "the log in {shown} has writes that the database lacks (entries {first} to {last}), because etcd did not \
             stop gracefully or was behind the other members; start etcd again and stop it with SIGTERM, or go on \
             without these writes with --{IGNORE_LOG}"
        )),
    }
}
