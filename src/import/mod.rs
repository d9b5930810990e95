//! Reads the directory of a stopped member of etcd 3.4 to 3.7, and changes nothing in it.
//!
//! etcd writes its database every 100 ms. The entries after that are in its log alone, and may have been acknowledged
//! even if they are behind the commit index that the log records. So all of them are replayed.

mod input_file;
mod replay;
mod request;
mod v2;

pub(crate) use input_file::InputFile;

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::backup::{Content, EtcdCluster, EtcdDatabase, EtcdEntry, EtcdLog, RaftSnapshot};
use crate::bbolt::FileError;
use crate::codec::takeover::LogEnd;
use crate::members::id::etcd_cluster_mark;
use crate::node::NodeConfig;
use crate::runtime::FileSystem;
use crate::state::{State, StateMeta};
use crate::types::Member;

/// The database in `member/snap`.
pub(crate) const DATABASE: &str = "db";
/// Keys that a message names.
const NAMED_KEYS: usize = 10;

/// Why a directory cannot be read, in one line with the path.
#[derive(Debug)]
pub(crate) enum ImportError {
    Database(String),
    /// The database can be read without the log.
    Log(String),
}

impl From<ImportError> for String {
    fn from(error: ImportError) -> String {
        let (ImportError::Database(line) | ImportError::Log(line)) = error;
        line
    }
}

/// A member of etcd, without its keys.
#[derive(Clone, Debug)]
pub(crate) struct EtcdMember {
    /// 0 if the log is lost.
    pub member_id: u64,
    pub cluster_id: u64,
    /// The newest term that the member knows.
    pub term: u64,
    /// It knows that the entries up to here are committed.
    pub commit: u64,
    pub end: LogEnd,
    pub cluster: EtcdCluster,
    /// The keys of the v2 API, for which Etched has no place.
    v2_keys: Vec<String>,
    pub database_path: PathBuf,
    database: EtcdDatabase,
    /// The entries that the database lacks.
    tail: Vec<EtcdEntry>,
}

/// Whether a file of this name belongs to etcd's log.
pub(crate) fn is_log_file(name: &str) -> bool {
    name.strip_suffix(".wal").is_some_and(|stem| stem.contains('-'))
}

/// The files of etcd's log in `folder`, in order. Errors: there are none.
pub(crate) fn log_files(host: &impl FileSystem, folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = host.list(folder)?;
    files.retain(|path| path.file_name().and_then(|name| name.to_str()).is_some_and(is_log_file));
    files.sort();
    if files.is_empty() { Err(ErrorKind::NotFound.into()) } else { Ok(files) }
}

fn read_log(host: &impl FileSystem, folder: &Path, log: &mut EtcdLog) -> Result<(), String> {
    let failed = |error| format!("cannot read etcd's log in {}: {error}", folder.display());
    let files = log_files(host, folder).map_err(failed)?;
    files.iter().try_for_each(|path| {
        let read = log.read_file(&host.read(path).map_err(failed)?, Some(path) == files.last());
        read.map_err(|error| format!("{}: {error}", path.display()))
    })
}

/// Passes the database at `path` to `read`.
pub(crate) fn with_database<H: FileSystem, T>(
    host: &H,
    path: &Path,
    read: impl FnOnce(&InputFile<H::File>) -> Result<T, FileError>,
) -> Result<T, String> {
    read(&InputFile::open(host, path)?).map_err(|error| format!("cannot import {}: {error}", path.display()))
}

impl EtcdMember {
    /// Reads the folders `member/snap` and `member/wal`. Blocks.
    pub fn read(host: &impl FileSystem, snap: &Path, wal: &Path) -> Result<EtcdMember, ImportError> {
        let read_database = |path: &Path| with_database(host, path, EtcdDatabase::read);
        let mut database_path = snap.join(DATABASE);
        let mut database = read_database(&database_path).map_err(ImportError::Database)?;
        let mut log = EtcdLog::new(database.applied);
        read_log(host, wal, &mut log).map_err(ImportError::Log)?;
        let (owner, state, mut snapshot) = (log.owner, log.state, log.snapshot().cloned());
        let (index, term) = snapshot.as_ref().map_or((0, 0), |it| (it.index, it.term));
        if index > database.applied {
            sometimes!("etcd has stopped while it installed a snapshot");
            database_path = snap.join(format!("{index:016x}.snap.db"));
            database = read_database(&database_path).map_err(|error| {
                ImportError::Log(format!(
                    "etcd's database is older than its snapshot at entry {index}: {error}"
                ))
            })?;
        }
        let v2_store = snapshot.as_mut().map(|it| complete(host, snap, it)).transpose()?.unwrap_or_default();
        // A follower may apply entries before it has logged them.
        let term = if database.applied > state.commit { term.max(database.term) } else { term };
        let mut entries = log.into_entries();
        entries.retain(|entry| entry.index <= database.applied || entry.term >= term);
        let tail: Vec<EtcdEntry> = entries.iter().filter(|it| it.index > database.applied).cloned().collect();
        if let Some((index, _)) =
            (database.applied..).skip(1).zip(&tail).find(|(index, it)| *index != it.index)
        {
            return Err(ImportError::Log(format!(
                "etcd's log in {} is missing entry {index}",
                wal.display()
            )));
        }
        let index_at_end = tail.last().map_or(database.applied, |last| last.index);
        let end =
            LogEnd { term: entries.last().map_or(term, |last| last.term.max(term)), index: index_at_end };
        let commit = state.commit.max(database.applied);
        let cluster = EtcdCluster::of(&database, snapshot.as_ref(), &entries, commit)
            .map_err(|error| ImportError::Log(format!("etcd's log in {}: {error}", wal.display())))?;
        let v2_keys = v2::keys(&v2_store, entries.iter().filter(|entry| entry.index > index));
        let (member_id, cluster_id, term) = (owner.member_id, owner.cluster_id, state.term.max(end.term));
        Ok(EtcdMember {
            member_id,
            cluster_id,
            term,
            commit,
            end,
            cluster,
            v2_keys,
            database_path,
            database,
            tail,
        })
    }

    /// The member without the entries that its database lacks. Its log may be damaged or lost.
    pub fn read_database(host: &impl FileSystem, snap: &Path, wal: &Path) -> Result<EtcdMember, String> {
        let database_path = snap.join(DATABASE);
        let database = with_database(host, &database_path, EtcdDatabase::read)?;
        if let Ok(whole) = EtcdMember::read(host, snap, wal) {
            return Ok(EtcdMember { database_path, database, tail: Vec::new(), ..whole });
        }
        let (mut log, commit) = (EtcdLog::new(u64::MAX), database.applied);
        // Its readable part may name the owner and the first members.
        let _ = read_log(host, wal, &mut log);
        let (member_id, cluster_id) = (log.owner.member_id, log.owner.cluster_id);
        let cluster = EtcdCluster::of(&database, None, &log.into_entries(), commit);
        let cluster = cluster.map_err(|error| format!("etcd's log in {}: {error}", wal.display()))?;
        let (end, v2_keys, tail) = (LogEnd { term: database.term, index: commit }, Vec::new(), Vec::new());
        Ok(EtcdMember {
            member_id,
            cluster_id,
            term: end.term,
            commit,
            end,
            cluster,
            v2_keys,
            database_path,
            database,
            tail,
        })
    }

    /// Whether the member has never heard of a leader, as after `etcdutl snapshot restore`.
    pub fn is_unused(&self) -> bool {
        self.end.term == 1
    }

    /// Names what is not imported.
    pub fn left_behind(&self) -> Option<String> {
        let (count, first) = (self.v2_keys.len(), &self.v2_keys[..self.v2_keys.len().min(NAMED_KEYS)]);
        (count > 0).then(|| {
            format!("{count} v2 API keys remain in etcd's files and are not imported, including {first:?}")
        })
    }

    /// The state after the whole log, with etcd's cluster id, members and alarms. Blocks.
    pub fn state(&self, host: &impl FileSystem, config: &NodeConfig) -> Result<State, String> {
        // As in etcd, a member counts as started once it has published its client URLs.
        let listed = |member: &Member| match member.client_urls.is_empty() {
            true => Member { name: String::new(), ..member.clone() },
            false => member.clone(),
        };
        let members = self.cluster.members.iter().map(listed).collect();
        // A restore by etcd 3.4 keeps the mark of an earlier takeover.
        let earlier = self.cluster.members.etcd_cluster_id().map(etcd_cluster_mark).unwrap_or_default();
        let removed = self.cluster.members.removed().filter(|id| !earlier.contains(id));
        let removed_members = removed.chain(etcd_cluster_mark(self.cluster_id)).collect();
        self.replayed(
            self.stored(host)?,
            config,
            StateMeta { members, removed_members, ..State::new().meta() },
        )
    }

    /// The data for a new cluster. Blocks.
    pub fn content(&self, host: &impl FileSystem, config: &NodeConfig) -> Result<Content, String> {
        let stored = self.stored(host)?;
        if !self.tail.iter().any(replay::is_command) {
            return Ok(stored);
        }
        Ok(Content::of(&self.replayed(stored, config, State::new().meta())?.view()).with_users_numbered())
    }

    fn stored(&self, host: &impl FileSystem) -> Result<Content, String> {
        with_database(host, &self.database_path, |file| Content::read(&file.with_progress()))
    }

    fn replayed(&self, stored: Content, config: &NodeConfig, meta: StateMeta) -> Result<State, String> {
        let state = stored.into_state_with(StateMeta { alarms: self.database.alarms.clone(), ..meta });
        let mut state =
            state.map_err(|error| format!("cannot import {}: {error}", self.database_path.display()))?;
        tracing::info!(entries = self.tail.len(), "replaying etcd's log");
        for entry in &self.tail {
            mutant!(EtcdTailDropped if entry.index > self.commit => break);
            replay::apply(&mut state, entry, config).map_err(|reason| {
                let index = entry.index;
                format!("entry {index} of etcd's log cannot be replayed: {reason}; restart etcd and stop it with SIGTERM")
            })?;
        }
        Ok(state)
    }
}

/// Completes `snapshot` from its file, which newer releases of etcd do not need. Returns its v2 store.
fn complete(
    host: &impl FileSystem,
    snap: &Path,
    snapshot: &mut RaftSnapshot,
) -> Result<Vec<u8>, ImportError> {
    let path = snap.join(snapshot.file_name());
    match host.read(&path) {
        Ok(file) => Ok(snapshot.complete(file.into()).into()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(ImportError::Log(format!("cannot read {}: {error}", path.display()))),
    }
}
