//! Reads the directory of a member of etcd 3.4 to 3.7, and changes nothing in it.
//!
//! etcd writes its database every 100 ms. The entries after that are in its log alone, and may have been acknowledged
//! even if they are behind the commit index that the log records. So all of them are replayed.

mod input_file;
mod release;
mod replay;
mod request;
#[cfg(test)]
mod tests;
mod trial;
mod v2;
mod v2_json;

pub(crate) use input_file::InputFile;
pub(crate) use trial::Trial;

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use input_file::Frozen;
use release::Release;
use replay::Replay;

use crate::backup::bbolt::FileError;
use crate::backup::snapshot::{Content, Originals, RecordSink, read_v2};
use crate::etcd::files::{EtcdCluster, EtcdDatabase, EtcdEntry, EtcdLog, RaftSnapshot};
use crate::node::NodeConfig;
pub(crate) use crate::node::directory::paths::etcd::{DATABASE, is_log_file};
use crate::runtime::FileSystem;
use crate::state::members::id::etcd_cluster_mark;
use crate::state::v2::Store;
use crate::state::{State, StateMeta};
use crate::store::codec::takeover::{LogEnd, Sample};
use crate::types::Member;

/// Roles that a message names.
const NAMED_ROLES: usize = 10;
/// Attempts to copy pages between two commits of a running etcd.
const FREEZE_ATTEMPTS: usize = 100;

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
    pub sample: Sample,
    pub cluster: EtcdCluster,
    /// The store of the v2 API, or why it cannot be read.
    v2: Result<Store, String>,
    pub database_path: PathBuf,
    database: EtcdDatabase,
    frozen: Frozen,
    /// The entries that the database lacks.
    tail: Vec<EtcdEntry>,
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
    with_frozen(host, path, &Frozen::default(), read)
}

fn with_frozen<H: FileSystem, T>(
    host: &H,
    path: &Path,
    frozen: &Frozen,
    read: impl FnOnce(&InputFile<H::File>) -> Result<T, FileError>,
) -> Result<T, String> {
    let file = InputFile::open(host, path)?.frozen_at(frozen);
    read(&file).map_err(|error| format!("cannot import {}: {error}", path.display()))
}

impl EtcdMember {
    /// Reads the folders `member/snap` and `member/wal`. Blocks.
    pub fn read(host: &impl FileSystem, snap: &Path, wal: &Path) -> Result<EtcdMember, ImportError> {
        EtcdMember::read_as_of(host, snap, wal, Frozen::default())
    }

    /// The same while etcd runs. A compaction or a defragmentation can make this or a later import fail. Blocks.
    pub fn read_running(host: &impl FileSystem, snap: &Path, wal: &Path) -> Result<EtcdMember, String> {
        let path = snap.join(DATABASE);
        let freeze = || with_database(host, &path, InputFile::freeze);
        let frozen = (1..FREEZE_ATTEMPTS).find_map(|_| freeze().ok().flatten());
        let frozen = frozen.map_or_else(freeze, |frozen| Ok(Some(frozen)))?;
        let frozen =
            frozen.ok_or_else(|| format!("{} changes faster than it can be read", path.display()))?;
        Ok(EtcdMember::read_as_of(host, snap, wal, frozen)?)
    }

    fn read_as_of(
        host: &impl FileSystem,
        snap: &Path,
        wal: &Path,
        mut frozen: Frozen,
    ) -> Result<EtcdMember, ImportError> {
        let mut database_path = snap.join(DATABASE);
        let mut database =
            with_frozen(host, &database_path, &frozen, EtcdDatabase::read).map_err(ImportError::Database)?;
        let mut log = EtcdLog::new(database.applied);
        read_log(host, wal, &mut log).map_err(ImportError::Log)?;
        let (owner, state, mut snapshot) = (log.owner, log.state, log.snapshot().cloned());
        let (index, term) = snapshot.as_ref().map_or((0, 0), |it| (it.index, it.term));
        if index > database.applied {
            sometimes!("etcd has stopped while it installed a snapshot");
            (database_path, frozen) = (snap.join(format!("{index:016x}.snap.db")), Frozen::default());
            database = with_database(host, &database_path, EtcdDatabase::read).map_err(|error| {
                ImportError::Log(format!(
                    "etcd's database is older than its snapshot at entry {index}: {error}"
                ))
            })?;
        }
        let v2_store = snapshot.as_mut().map(|it| complete(host, snap, it)).transpose()?.unwrap_or_default();
        // A follower may apply entries before it has logged them.
        let term = if database.applied > state.commit { term.max(database.term) } else { term };
        let sample = Sample(log.sample());
        let mut entries = log.into_entries();
        entries.retain(|entry| entry.index <= database.applied || entry.term >= term);
        let tail = entries_after(database.applied, &entries, wal)?;
        let index_at_end = tail.last().map_or(database.applied, |last| last.index);
        let end =
            LogEnd { term: entries.last().map_or(term, |last| last.term.max(term)), index: index_at_end };
        let commit = state.commit.max(database.applied);
        let cluster = EtcdCluster::of(&database, snapshot.as_ref(), &entries, commit)
            .map_err(|error| ImportError::Log(format!("etcd's log in {}: {error}", wal.display())))?;
        // etcdutl restores a snapshot of Etched with its v2 store, which is outdated once etcd has run.
        let restored = (end.term == 1).then(|| with_frozen(host, &database_path, &frozen, read_v2));
        let restored = restored.filter(|restored| !restored.as_ref().is_ok_and(Store::is_unused));
        let v2 = restored.unwrap_or_else(|| v2::rebuild(&v2_store, index, &entries));
        let (member_id, cluster_id, term) = (owner.member_id, owner.cluster_id, state.term.max(end.term));
        Ok(EtcdMember {
            member_id,
            cluster_id,
            term,
            commit,
            end,
            sample,
            cluster,
            v2,
            database_path,
            database,
            frozen,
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
        let (end, v2, tail) =
            (LogEnd { term: database.term, index: commit }, Ok(Store::default()), Vec::new());
        Ok(EtcdMember {
            member_id,
            cluster_id,
            term: end.term,
            commit,
            end,
            sample: Sample::default(),
            cluster,
            v2,
            database_path,
            database,
            frozen: Frozen::default(),
            tail,
        })
    }

    /// Whether the member has never heard of a leader, as after `etcdutl snapshot restore`.
    pub fn is_unused(&self) -> bool {
        self.end.term == 1
    }

    /// The `Y` of the newest version 3.Y that the database records. `None` in a cluster that has not agreed on one yet.
    pub fn minor_version(&self) -> Option<u64> {
        self.database.versions.iter().map(|version| version.minor).max().filter(|minor| *minor > 0)
    }

    /// Names what is not imported.
    pub fn left_behind(&self) -> Option<String> {
        let roles = &self.database.inert_roles[..self.database.inert_roles.len().min(NAMED_ROLES)];
        (!roles.is_empty()).then(|| {
            format!("permissions with an empty key grant nothing in etcd and are not imported, as in the roles {roles:?}")
        })
    }

    /// The store of the v2 API, which is imported with the rest. Errors: why it cannot be read.
    pub fn v2(&self) -> Result<&Store, String> {
        self.v2.as_ref().map_err(Clone::clone)
    }

    /// Leaves the store of the v2 API out of the import.
    pub fn discard_v2(&mut self) {
        self.v2 = Ok(Store::default());
    }

    /// The state after the whole log, with etcd's cluster id, members and alarms. `sink` gets the records of the
    /// database, but not those of the log. Blocks.
    pub fn state(
        &self,
        host: &impl FileSystem,
        config: &NodeConfig,
        sink: &mut dyn RecordSink,
    ) -> Result<State, String> {
        let (state, _) = self.replayed(self.stored(host, Some(sink))?.0, config, self.meta())?;
        match trial::check_quota(&state.view(), config) {
            // A single member has no rehearsal. In a cluster, a store that serves reads is better than an outage.
            Err(fault) if self.cluster.members.iter().count() == 1 => return Err(fault),
            Err(warning) | Ok(Some(warning)) => tracing::warn!("{warning}"),
            Ok(None) => {}
        }
        Ok(state)
    }

    /// The same state, for a rehearsal. Blocks.
    pub fn trial(
        &self,
        host: &impl FileSystem,
        config: &NodeConfig,
        sink: Option<&mut dyn RecordSink>,
    ) -> Result<Trial, String> {
        let (stored, originals) = self.stored(host, sink)?;
        let (state, committed_revision) = self.replayed(stored, config, self.meta())?;
        Ok(Trial { view: state.view(), originals, committed_revision })
    }

    fn meta(&self) -> StateMeta {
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
        StateMeta { members, removed_members, ..State::new().meta() }
    }

    /// The data for a new cluster. Blocks.
    pub fn content(&self, host: &impl FileSystem, config: &NodeConfig) -> Result<Content, String> {
        let (stored, _) = self.stored(host, None)?;
        if !self.tail.iter().any(replay::is_command) {
            return Ok(stored);
        }
        let (state, _) = self.replayed(stored, config, State::new().meta())?;
        Ok(Content::of(&state.view()).with_users_numbered())
    }

    fn stored(
        &self,
        host: &impl FileSystem,
        sink: Option<&mut dyn RecordSink>,
    ) -> Result<(Content, Originals), String> {
        let read = |file: &InputFile<_>| Content::read_into(&file.with_progress(), Some(file.values()), sink);
        let (content, originals) = with_frozen(host, &self.database_path, &self.frozen, read)?;
        // etcd keeps those of a snapshot that it has restored, but its log has not obeyed them.
        Ok((Content { rules: Default::default(), ..content }, originals))
    }

    /// The state after the log, and its revision at the commit index.
    fn replayed(
        &self,
        stored: Content,
        config: &NodeConfig,
        meta: StateMeta,
    ) -> Result<(State, i64), String> {
        let state = stored.into_state_with(StateMeta { alarms: self.database.alarms.clone(), ..meta });
        let state =
            state.map_err(|error| format!("cannot import {}: {error}", self.database_path.display()))?;
        tracing::info!(entries = self.tail.len(), "replaying etcd's log");
        let (release, mut committed_revision) = (Release::of(&self.database, &self.tail), state.revision());
        // The database of etcd 3.4 records that it has an entry only once a key changes.
        let write = if self.database.term == 0 { ", write or delete any key," } else { "" };
        let mut replay = Replay::new(state, config, release, self.member_id);
        for (at, entry) in self.tail.iter().enumerate() {
            replay.apply(entry, &self.tail[at + 1..]).map_err(|reason| {
                let index = entry.index;
                format!("entry {index} of etcd's log cannot be replayed: {reason}; restart etcd{write} and stop it with SIGTERM")
            })?;
            if entry.index <= self.commit {
                committed_revision = replay.state.revision();
            }
        }
        Ok((replay.state.with_v2(self.v2()?.clone()), committed_revision))
    }
}

/// Errors: the log in `wal` has a gap after `applied`.
fn entries_after(applied: u64, entries: &[EtcdEntry], wal: &Path) -> Result<Vec<EtcdEntry>, ImportError> {
    let tail: Vec<EtcdEntry> = entries.iter().filter(|it| it.index > applied).cloned().collect();
    match (applied..).skip(1).zip(&tail).find(|(index, it)| *index != it.index) {
        Some((index, _)) => {
            Err(ImportError::Log(format!("etcd's log in {} is missing entry {index}", wal.display())))
        }
        None => Ok(tail),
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
