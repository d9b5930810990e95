//! `kv:snapshot`: a snapshot file, read as etcd reads it, holds a state of the model.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::digest::{SHA256, digest};
use etched_proto::authpb::{self, permission::Type};
use etched_proto::etcdserverpb::{AlarmMember, AlarmType};
use etched_proto::mvccpb::KeyValue;
use etched_testkit::model::Model;
use etched_testkit::users::Permission;
use prost::Message;
use serde_json::{Value, json};

use super::bbolt::{self, Records};
use super::compare::readable;
use super::image::StoredUser;
use super::lease_table::TimedLease;
use super::{Expectation, GRACE_MS, Image, LeasePrecision, Ledger, Moment};

const VERSION: &str = "3.7.0";
const BUCKETS: [&str; 10] = [
    "alarm",
    "auth",
    "authRoles",
    "authUsers",
    "cluster",
    "key",
    "lease",
    "members",
    "members_removed",
    "meta",
];

/// etcd's `leasepb.Lease`.
#[derive(Message)]
struct StoredLease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
    #[prost(uint64, tag = "3")]
    remaining_ttl: u64,
}

/// A snapshot file with a valid hash and structure. Errors complete a sentence whose subject is the file.
pub struct SnapshotFile<'f> {
    buckets: BTreeMap<&'f [u8], Records<'f>>,
    /// Without the hash.
    length: usize,
}

impl<'f> SnapshotFile<'f> {
    pub fn open(file: &'f [u8]) -> Result<Self, String> {
        let (data, hash) = file.split_at(file.len().saturating_sub(32));
        if digest(&SHA256, data).as_ref() != hash {
            return Err("does not end with the SHA-256 of its data".to_owned());
        }
        let buckets = bbolt::read(data).map_err(|error| format!("is not a valid bbolt file: {error}"))?;
        match BUCKETS.iter().find(|name| !buckets.contains_key(name.as_bytes())) {
            Some(name) => Err(format!("lacks the bucket {name}")),
            None => Ok(SnapshotFile { buckets, length: data.len() }),
        }
    }

    /// The moment that the file shows. Its member had published `entries` entries before the request.
    pub fn find<'a>(&self, model: &'a Model, ledger: &'a Ledger, entries: u64) -> Result<&'a Moment, String> {
        let claimed = self.consistent_index();
        let moments = ledger.range(entries.max(claimed).saturating_sub(1)..).collect();
        let image = self.image()?;
        let mut expectation = Expectation { model, moments, precision: LeasePrecision::Seconds };
        expectation.find(&image)?;
        let alarms: Result<Vec<AlarmMember>, _> = self.bucket("alarm").map(|(key, _)| decode(key)).collect();
        let alarms = alarms?;
        let has = |kind: AlarmType| alarms.iter().any(|alarm| alarm.alarm == i32::from(kind));
        expectation.moments.retain(|Moment { alarms, .. }| {
            (!alarms.no_space || has(AlarmType::Nospace)) && alarms.corrupt == has(AlarmType::Corrupt)
        });
        let moment = expectation.find(&image).map_err(|_| format!("has the wrong alarms: {alarms:?}"))?;
        let versions = [self.value("meta", "storageVersion"), self.value("cluster", "clusterVersion")];
        if versions != [Some(VERSION.as_bytes()); 2] || claimed == 0 || self.value("meta", "term").is_none() {
            return Err("lacks its version, index or term".to_owned());
        }
        // etcd does not resume a compaction that has finished.
        let finished =
            self.value("meta", "finishedCompactRev").map_or(-1, |key| big_endian(key).cast_signed());
        let keyed = image.records.iter().filter(|record| !record.key.is_empty());
        if finished > image.compact_revision || readable(keyed.clone(), finished).len() < keyed.count() {
            return Err(format!("claims that the compaction to {finished} has finished"));
        }
        self.check_members(ledger).map(|()| moment)
    }

    /// The number of log entries that the file claims to have.
    pub fn consistent_index(&self) -> u64 {
        self.value("meta", "consistent_index").map_or(0, big_endian)
    }

    /// The names of the members that have started.
    pub fn member_names(&self) -> Vec<String> {
        let name =
            |json: &[u8]| Some(serde_json::from_slice::<Value>(json).ok()?["name"].as_str()?.to_owned());
        self.bucket("members").filter_map(|(_, json)| name(json)).collect()
    }

    /// What `snapshot status -w json` must print.
    pub fn status(&self) -> Result<Value, String> {
        let mut hash = 0;
        for (name, records) in &self.buckets {
            let parts = records.iter().flat_map(|(key, value)| [*key, *value]);
            hash = parts.fold(crc32c::crc32c_append(hash, name), crc32c::crc32c_append);
        }
        let records = self.image()?.records;
        Ok(json!({
            "hash": hash,
            "revision": records.last().map_or(0, |last| last.mod_revision),
            "totalKey": readable(records.iter(), i64::MAX).len(),
            "totalSize": self.length,
            "version": VERSION,
        }))
    }

    fn bucket(&self, name: &'static str) -> impl Iterator<Item = (&'f [u8], &'f [u8])> {
        self.buckets[name.as_bytes()].iter().copied()
    }

    pub fn value(&self, bucket: &'static str, key: &str) -> Option<&'f [u8]> {
        self.bucket(bucket).find(|record| record.0 == key.as_bytes()).map(|record| record.1)
    }

    fn check_members(&self, ledger: &Ledger) -> Result<(), String> {
        let parse = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap_or_default();
        let raft = parse(self.value("meta", "confState").unwrap_or_default());
        let mut ids = BTreeSet::new();
        for (key, value) in self.bucket("members") {
            let member = parse(value);
            let id = member["id"].as_u64().unwrap_or(0);
            let lists = |kind: &str| raft[kind].as_array().is_some_and(|ids| ids.contains(&member["id"]));
            let is_learner = member["isLearner"] == true;
            let is_listed = lists("learners") == is_learner && lists("voters") != is_learner;
            if text(key) != format!("{id:x}") || !member["peerURLs"][0].is_string() || !is_listed {
                return Err(format!("has the member {member} as {}, and the membership {raft}", text(key)));
            }
            ids.insert(id);
        }
        match ledger.constant_members() {
            Some(members) if *members != ids => Err(format!("has the members {ids:x?}, not {members:x?}")),
            _ => Ok(()),
        }
    }

    pub fn image(&self) -> Result<Image, String> {
        let compaction = self.value("meta", "scheduledCompactRev");
        let mut image = Image {
            compact_revision: compaction.map_or(-1, |key| big_endian(key).cast_signed()),
            is_auth_enabled: self.value("auth", "authEnabled") == Some(&[1]),
            auth_revision: self.value("auth", "authRevision").map_or(0, big_endian),
            records: self.bucket("key").map(record).collect::<Result<_, _>>()?,
            ..Image::default()
        };
        image.revision = image.records.last().map_or(1, |last| last.mod_revision).max(image.compact_revision);
        for (key, value) in self.bucket("lease") {
            let StoredLease { id, ttl, remaining_ttl } = decode(value)?;
            if key != id.to_be_bytes() {
                return Err(format!("has lease {id} under the key {key:?}"));
            }
            let deadline_ms = (remaining_ttl > 0).then(|| remaining_ttl * 1000 + GRACE_MS);
            image.leases.by_id.insert(id, TimedLease { ttl, deadline_ms });
        }
        for (name, value) in self.bucket("authUsers") {
            let user: authpb::User = decode(value)?;
            let has_password = user.options.is_none_or(|options| !options.no_password);
            let password_hash = has_password.then(|| user.password.to_vec());
            image
                .users
                .insert(text(name), StoredUser { password_hash, roles: user.roles.into_iter().collect() });
        }
        for (name, value) in self.bucket("authRoles") {
            let permission = |it: &authpb::Permission| Permission {
                read: it.perm_type != i32::from(Type::Write),
                write: it.perm_type != i32::from(Type::Read),
                range: (it.key.to_vec(), it.range_end.to_vec()),
            };
            let role: authpb::Role = decode(value)?;
            image.roles.insert(text(name), role.key_permission.iter().map(permission).collect());
        }
        Ok(image)
    }
}

/// The key is the revision, `_`, the sub-revision, and `t` for a tombstone.
fn record((key, value): (&[u8], &[u8])) -> Result<KeyValue, String> {
    let (record, mod_revision) = (decode::<KeyValue>(value)?, big_endian(key).cast_signed());
    match (key.get(8), key.get(17..)) {
        (Some(b'_'), Some(b"t")) => Ok(KeyValue { key: record.key, mod_revision, ..KeyValue::default() }),
        (Some(b'_'), Some(b"")) if record.mod_revision == mod_revision && record.version > 0 => Ok(record),
        _ => Err(format!("has key {:?} of revision {} under {key:?}", record.key, record.mod_revision)),
    }
}

fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, String> {
    M::decode(bytes).map_err(|error| format!("has a record that etcd cannot decode: {error}"))
}

fn big_endian(bytes: &[u8]) -> u64 {
    bytes.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
