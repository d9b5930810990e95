//! The model of the store, extended by quotas.

use std::collections::BTreeMap;

use bytes::Bytes;
use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::KeyValue;
use etched_testkit::model::Model;
use etched_testkit::{Request, Response};

use crate::drill::examiner::range;

const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
/// What a version costs beyond its key and its value.
pub const VERSION_BYTES: u64 = 128;

/// The revision of a response, or the message of an error.
pub type Outcome = Result<i64, String>;
pub type Records = BTreeMap<Bytes, KeyValue>;

#[derive(Clone, Default)]
pub struct Store {
    pub model: Model,
    /// By prefix, and by "bytes" or "keys".
    pub quotas: BTreeMap<(&'static str, &'static str), u64>,
}

impl Store {
    pub fn revision(&self) -> i64 {
        self.model.revision()
    }

    /// The oldest revision that is not compacted.
    pub fn oldest(&self) -> i64 {
        self.model.compact_revision().max(1)
    }

    /// The keys with `prefix` at `revision`, compacted or not.
    pub fn records(&self, prefix: &str, revision: i64) -> Records {
        let Some(Ok(Response::Range(found))) = self.model.read_at(&Request::Range(list(prefix)), revision)
        else {
            unreachable!("a valid range")
        };
        found.kvs.into_iter().map(|record| (record.key.clone(), record)).collect()
    }

    pub fn used(&self, prefix: &str, resource: &str) -> u64 {
        if resource == "keys" {
            return self.records(prefix, self.revision()).len() as u64;
        }
        let kept = self.records(prefix, self.oldest());
        let kept = kept.values().filter(|record| record.mod_revision < self.oldest());
        let later = self.model.changes(self.oldest(), self.revision()).flat_map(|(_, changes)| changes);
        let later = later.map(|change| &change.kv).filter(|record| record.key.starts_with(prefix.as_bytes()));
        kept.chain(later).map(bytes_of).sum()
    }

    /// The store after `request`, and the outcome.
    pub fn after(&self, request: &Request) -> (Store, Outcome) {
        let mut new = self.clone();
        match new.model.apply(request) {
            Ok(_) if new.is_beyond_quota(self.revision() + 1) => (self.clone(), Err(NO_SPACE.to_owned())),
            Ok(response) => (new, Ok(response.revision())),
            Err(failure) => (new, Err(failure.text)),
        }
    }

    /// Whether `revision`, the newest, has added to a quota that is now exceeded.
    fn is_beyond_quota(&self, revision: i64) -> bool {
        self.quotas.iter().any(|(&(prefix, resource), &limit)| {
            let changes = self.model.events(revision).iter();
            let (deletes, puts): (Vec<_>, Vec<_>) =
                changes.filter(|it| it.kv.key.starts_with(prefix.as_bytes())).partition(|it| it.is_delete);
            if resource == "keys" {
                let created = puts.iter().filter(|put| put.prev_kv.is_none()).count();
                return created > deletes.len() && self.used(prefix, resource) > limit;
            }
            // A deletion takes space, but needs no room.
            let exempt: u64 = deletes.iter().map(|delete| bytes_of(&delete.kv)).sum();
            !puts.is_empty() && self.used(prefix, resource) - exempt > limit
        })
    }

    /// The store after concurrent requests, if some order of them has these outcomes.
    pub fn explain(self, calls: &[(&Request, &Outcome)]) -> Option<Store> {
        if calls.is_empty() {
            return Some(self);
        }
        calls.iter().enumerate().find_map(|(first, (request, found))| {
            let (store, expected) = self.after(request);
            (expected == **found).then(|| store.explain(&[&calls[..first], &calls[first + 1..]].concat()))?
        })
    }
}

fn bytes_of(record: &KeyValue) -> u64 {
    VERSION_BYTES + (record.key.len() + record.value.len()) as u64
}

/// The end of the range of a prefix that is ASCII.
pub fn end_of(prefix: &str) -> Bytes {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().expect("not empty") += 1;
    end.into()
}

pub fn list(prefix: &str) -> pb::RangeRequest {
    pb::RangeRequest { range_end: end_of(prefix), ..range(prefix) }
}
