//! The intact parts of all directories.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::node::OpenError;
use crate::node::advice::Damage;
use crate::node::members::identity;
use crate::runtime::{Disk, Runtime};
use crate::store::checkpoint::{self, plan_repair, read_remains};
use crate::store::codec::command_of;
use crate::store::wal;
use crate::types::{KeyValue, LogEntry, LogPosition, Reads, Value};

pub(super) struct Directory {
    /// Both are 0 if the directory has lost its identity.
    pub member_id: u64,
    pub cluster_id: u64,
    pub checkpoint: Option<checkpoint::Remains>,
    pub log: wal::remains::Remains,
}

impl Directory {
    async fn read<R: Runtime>(disk: &R::Disk) -> Result<Directory, OpenError> {
        let (damage, folder) = (Damage::of(disk.display()), disk.subdirectory(wal::DIRECTORY));
        identity::lock::<R>(disk).await?;
        let (member_id, cluster_id) =
            identity::read_if_intact(disk).await?.map_or((0, 0), |it| (it.member_id, it.cluster_id));
        let log = wal::remains::read::<R>(disk, &folder, 0).await.map_err(|error| damage.log(&error))?;
        let repair = plan_repair::<R>(disk, log.purged()).await;
        if let Some(repair) = repair.map_err(|error| damage.checkpoint(&error, None))? {
            repair.run::<R>(disk).await.map_err(|error| damage.io("the checkpoint", &error))?;
        }
        let checkpoint = match read_remains::<R>(disk).await {
            Err(error) if !error.is_corruption() => return Err(damage.checkpoint(&error, None)),
            read => read.ok(),
        };
        Ok(Directory { member_id, cluster_id, checkpoint, log })
    }

    fn applied(&self) -> Option<LogPosition> {
        self.checkpoint.as_ref().map(|checkpoint| checkpoint.meta.applied)
    }

    pub fn last(&self) -> Option<LogPosition> {
        self.log.last().max(self.applied())
    }
}

pub(super) struct Sources {
    /// Invariant: not empty, and of one cluster.
    pub directories: Vec<Directory>,
    /// The values of the puts in all logs, by key.
    logged: BTreeMap<Bytes, Vec<Bytes>>,
}

impl Sources {
    pub async fn read<R: Runtime>(disks: &[R::Disk]) -> Result<Sources, OpenError> {
        assert!(!disks.is_empty(), "a salvage has a directory");
        let mut directories = Vec::new();
        for disk in disks {
            directories.push(Directory::read::<R>(disk).await?);
        }
        let clusters = || directories.iter().map(|it| it.cluster_id).filter(|id| *id != 0);
        if clusters().min() != clusters().max() {
            return Err(OpenError::Config("the directories belong to different clusters".to_owned()));
        }
        let mut logged = BTreeMap::<Bytes, Vec<Bytes>>::new();
        let entries = directories.iter().flat_map(|it| it.log.entries.values());
        for envelope in entries.filter_map(|entry| command_of(&entry.payload).ok().flatten()) {
            for put in envelope.command.puts() {
                logged.entry(put.key.clone()).or_default().push(put.value.clone());
            }
        }
        Ok(Sources { directories, logged })
    }

    pub fn checkpoints(&self) -> impl Iterator<Item = &checkpoint::Remains> {
        self.directories.iter().filter_map(|it| it.checkpoint.as_ref())
    }

    /// As in an election: the higher last term wins, then the longer log.
    pub fn newest(&self) -> usize {
        let last = |at: &usize| self.directories[*at].last().map(|last| (last.term, last.index));
        (0..self.directories.len()).rev().max_by_key(last).expect("there is a directory")
    }

    /// The newest log, with its gaps filled from the others.
    pub fn merged_log(&self) -> BTreeMap<u64, &LogEntry> {
        let own = &self.directories[self.newest()].log;
        let mut merged: BTreeMap<u64, &LogEntry> =
            own.entries.iter().map(|(index, it)| (*index, it)).collect();
        for other in &self.directories {
            // Two logs are equal up to an entry that both have.
            let is_shared = |it: &&LogEntry| {
                own.entries.get(&it.position.index).is_some_and(|own| own.position == it.position)
            };
            let shared = other.log.entries.values().rev().find(is_shared).map(|entry| entry.position);
            let Some(upto) = shared.max(other.log.committed()) else { continue };
            for (index, entry) in other.log.entries.range(..=upto.index) {
                merged.entry(*index).or_insert(entry);
            }
        }
        merged
    }

    /// Lets `record` read its corrupt value from a good copy. False if there is none. Blocks.
    pub fn repair(&self, record: &KeyValue) -> bool {
        let mut stored = self.checkpoints().filter_map(|it| {
            it.records
                .binary_search_by_key(&record.revision(), KeyValue::revision)
                .ok()
                .map(|at| &it.records[at])
        });
        let is_good = |copy: &&KeyValue| {
            copy.is_cold() && copy.fetch(Reads::Blocking).is_ok_and(|it| record.has_value(&it))
        };
        if let Some(place) = stored.find(is_good).and_then(KeyValue::place) {
            record.settle(place);
            return true;
        }
        let logged =
            self.logged.get(record.key()).and_then(|all| all.iter().rev().find(|it| record.has_value(it)));
        logged.inspect(|value| record.keep(&record.loaded(Value::Borrowed(value)))).is_some()
    }
}
