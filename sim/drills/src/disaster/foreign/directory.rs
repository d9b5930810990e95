//! The data directory of a stopped etcd, entry by entry.

use serde_json::{Value, json};
use sim_world::Files;

use super::bbolt::File;
use super::database::{APPLIED, AUTH_REVISION, Database};
use crate::disaster::etcd_log::{CHECKSUM, ENTRY, Log, METADATA, SNAPSHOT, STATE, message, numbers};
use crate::disaster::new_directory::NEW;
use crate::disaster::operator::Operator;

pub const LOG: &str = "etcd/member/wal/0000000000000000-0000000000000000.wal";
/// The last entry in Raft's snapshot.
pub const SNAPSHOT_INDEX: u64 = APPLIED - 2;

#[derive(Clone)]
pub struct Directory {
    pub database: Database,
    pub log: Log,
    /// The index of the next entry.
    pub next: u64,
}

/// The peer URL is in a domain that never resolves, and no member starts with it.
pub fn member(id: u64, name: &str, is_learner: bool) -> Value {
    json!({ "id": id, "name": name, "peerURLs": [format!("http://m{id}.invalid:2380")], "isLearner": is_learner })
}

/// Raft's `ConfState`.
pub fn raft_members(voters: &[u64], learners: &[u64]) -> Vec<u8> {
    numbers(&Vec::from_iter(voters.iter().map(|id| (1, *id)).chain(learners.iter().map(|id| (2, *id)))))
}

impl Directory {
    /// It belongs to member 1. The database has `members`, and Raft's snapshot `state`, which etcd 3.4 leaves out.
    pub fn new(members: &[Value], state: Vec<u8>) -> Directory {
        let (mut database, mut log) = (Database::new(true), Log::default());
        for member in members {
            database.put("members", format!("{:x}", member["id"].as_u64().unwrap_or(0)), member.to_string());
        }
        log.record(CHECKSUM, Vec::new());
        log.record(METADATA, numbers(&[(1, 1), (2, 77)]));
        log.record(STATE, numbers(&[(1, 2), (3, APPLIED)]));
        let position = [(1, SNAPSHOT_INDEX), (2, 2)];
        log.record(
            SNAPSHOT,
            if state.is_empty() { numbers(&position) } else { message(&position, (3, state)) },
        );
        Directory { database, log, next: APPLIED + 1 }
    }

    pub fn single() -> Directory {
        Directory::new(&[member(1, "a", false)], raft_members(&[1], &[]))
    }

    pub fn entry(mut self, kind: u64, data: Vec<u8>) -> Directory {
        self.log.record(ENTRY, message(&[(1, kind), (2, 2), (3, self.next)], (4, data)));
        Directory { next: self.next + 1, ..self }
    }

    /// The token of `user` is newer than all changes of users and roles.
    pub fn request(self, user: &str, field: u32, body: Vec<u8>) -> Directory {
        let header = message(&[(1, self.next), (3, AUTH_REVISION + 100)], (2, user.into()));
        self.entry(0, [message(&[], (field, body)), message(&[], (100, header))].concat())
    }

    /// A `ConfChange`.
    pub fn change(self, kind: u64, member: Value) -> Directory {
        let id = member["id"].as_u64().unwrap_or(0);
        self.entry(1, message(&[(2, kind), (3, id)], (4, member.to_string().into())))
    }

    pub fn files(&self) -> Files {
        let database = File::write(&self.database.buckets, 4096, 0).bytes;
        Files::from([("etcd/member/snap/db".to_owned(), database), (LOG.to_owned(), self.log.file.clone())])
    }
}

impl Operator {
    pub(super) fn migrate_command(&self, flags: &str) -> String {
        format!("migrate {} --data-dir={} {flags}", self.console.path("etcd"), self.console.path(NEW))
    }
}
