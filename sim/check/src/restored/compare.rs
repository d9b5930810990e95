//! Compares an image with the model. An error names the first key, lease, user or role that differs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use etched::state::View;
use etched::types::{KeyRange, RangeRequest};
use etched_proto::mvccpb::KeyValue;
use etched_testkit::model::Model;
use etched_testkit::users::{AuthContent, Users};

use super::image::shown;
use super::{GRACE_MS, Image, LeaseTable, Moment};

/// How exactly a format keeps the time that leases have left. It is never rounded down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeasePrecision {
    Milliseconds,
    Seconds,
}

/// What an image must be.
pub struct Expectation<'a> {
    pub model: &'a Model,
    /// The image is the state of one of these. In the order of the log.
    pub moments: Vec<&'a Moment>,
    pub precision: LeasePrecision,
}

impl<'a> Expectation<'a> {
    /// The moment that `image` shows. Errors complete a sentence whose subject is the image.
    pub fn find(&self, image: &Image) -> Result<&'a Moment, String> {
        let mut differences = Vec::new();
        for moment in self.moments.iter().filter(|moment| moment.revision == image.revision) {
            let compacted = moment.compact_revision;
            let found = image.compact_revision;
            let compaction =
                (found != compacted).then(|| format!("is compacted to {found}, not {compacted}"));
            let leases = self.compare_leases(&image.leases, &moment.leases).err();
            let parts = [compaction, leases, self.compare_auth(image, &moment.users).err()];
            let parts: Vec<String> = parts.into_iter().flatten().collect();
            if parts.is_empty() {
                let expected = readable(self.changes(moment.revision), compacted);
                return compare_records(&readable(image.records.iter(), compacted), &expected)
                    .map(|()| *moment);
            }
            differences.push(parts);
        }
        let closest = differences.into_iter().min_by_key(Vec::len);
        Err(closest.map(|parts| parts.join(", and ")).unwrap_or_else(|| {
            let [from, to] =
                [self.moments.first(), self.moments.last()].map(|it| it.map_or(0, |it| it.revision));
            format!("has revision {}, but must have one from {from} to {to}", image.revision)
        }))
    }

    /// The same for the first state of a restored cluster.
    pub fn find_restored(&self, view: &View) -> Result<&'a Moment, String> {
        let (moment, meta) = (self.find(&Image::of(view))?, view.meta());
        if let Some(alarm) = meta.alarms.first() {
            return Err(format!("has the alarm {alarm} of the old cluster"));
        }
        // Reads of old revisions follow links between the records, which a restore rebuilds.
        let first = meta.compact_revision.max(1);
        for revision in BTreeSet::from([first, first.midpoint(meta.revision), meta.revision]) {
            let all =
                RangeRequest { revision, ..RangeRequest::newest(KeyRange::new(&b"\0"[..], &b"\0"[..])) };
            let found = view.range(&all).map_err(|error| format!("refuses revision {revision}: {error}"))?;
            let found: Vec<KeyValue> = found.kvs.iter().map(shown).collect();
            let mut expected = readable(self.changes(revision.min(moment.revision)), i64::MAX);
            expected.sort_by_key(|record| record.key.clone());
            compare_records(&found.iter().collect::<Vec<_>>(), &expected)
                .map_err(|difference| format!("{difference} in a read of revision {revision}"))?;
        }
        Ok(moment)
    }

    fn changes(&self, up_to: i64) -> impl Iterator<Item = &'a KeyValue> {
        self.model.changes(0, up_to).flat_map(|(_, changes)| changes).map(|change| &change.kv)
    }

    fn compare_leases(&self, found: &LeaseTable, expected: &LeaseTable) -> Result<(), String> {
        compare_names("lease", found.by_id.keys(), expected.by_id.keys())?;
        let rounding_ms = match self.precision {
            LeasePrecision::Milliseconds => 1,
            LeasePrecision::Seconds => 1000 + GRACE_MS,
        };
        for ((id, lease), right) in found.by_id.iter().zip(expected.by_id.values()) {
            let (left_ms, right_ms) = (found.remaining_ms(*lease), expected.remaining_ms(*right));
            if lease.ttl != right.ttl || !(right_ms..=right_ms + rounding_ms).contains(&left_ms) {
                return Err(format!(
                    "has lease {id} with {left_ms} ms left of {} s, not {right_ms} ms of {} s",
                    lease.ttl, right.ttl
                ));
            }
        }
        Ok(())
    }

    fn compare_auth(&self, image: &Image, users: &Users) -> Result<(), String> {
        if image.is_auth_enabled != users.is_enabled() {
            let state = if image.is_auth_enabled { "enabled" } else { "disabled" };
            return Err(format!("has authentication {state}"));
        }
        compare_names("role", image.roles.keys().map(String::as_str), users.all_roles().map(|it| it.0))?;
        for (name, expected) in users.all_roles() {
            let found = &image.roles[name];
            if AuthContent::permissions(found.clone()) != AuthContent::permissions(expected.to_vec()) {
                return Err(format!("has role {name:?} with {found:?}, not {expected:?}"));
            }
        }
        compare_names("user", image.users.keys().map(String::as_str), users.all_users().map(|it| it.0))?;
        for (name, password, roles) in users.all_users() {
            let found = &image.users[name];
            if found.roles != *roles {
                return Err(format!("has user {name:?} with the roles {:?}, not {roles:?}", found.roles));
            }
            match (password, &found.password_hash) {
                (None, None) => {}
                (Some(password), Some(hash)) if is_hash_of(password, hash) => {}
                _ => return Err(format!("has user {name:?} with another password than {password:?}")),
            }
        }
        if image.auth_revision != users.revision() {
            return Err(format!("has the auth revision {}, not {}", image.auth_revision, users.revision()));
        }
        Ok(())
    }
}

/// Remembers its verdicts, because bcrypt is slow by design.
fn is_hash_of(password: &str, hash: &[u8]) -> bool {
    thread_local! {
        static VERDICTS: RefCell<BTreeMap<(String, Vec<u8>), bool>> = RefCell::default();
    }
    let verify = || bcrypt::verify(password, &String::from_utf8_lossy(hash)).unwrap_or(false);
    VERDICTS
        .with_borrow_mut(|known| *known.entry((password.to_owned(), hash.to_vec())).or_insert_with(verify))
}

fn compare_names<T: Ord + std::fmt::Debug>(
    kind: &str,
    found: impl Iterator<Item = T>,
    expected: impl Iterator<Item = T>,
) -> Result<(), String> {
    let (found, expected): (BTreeSet<T>, BTreeSet<T>) = (found.collect(), expected.collect());
    match found.symmetric_difference(&expected).next() {
        None => Ok(()),
        Some(name) if expected.contains(name) => Err(format!("lacks {kind} {name:?}")),
        Some(name) => Err(format!("has {kind} {name:?}, which did not exist")),
    }
}

/// The records that a client can still read or watch after a compaction to `compacted`.
pub(super) fn readable<'r>(records: impl Iterator<Item = &'r KeyValue>, compacted: i64) -> Vec<&'r KeyValue> {
    let mut records: Vec<&KeyValue> = records.filter(|record| !record.key.is_empty()).collect();
    let mut replaced = BTreeSet::new();
    records.reverse();
    records.retain(|record| {
        let is_newest = record.mod_revision <= compacted && replaced.insert(record.key.clone());
        record.mod_revision >= compacted || is_newest && record.version > 0
    });
    records.reverse();
    records
}

fn compare_records(found: &[&KeyValue], expected: &[&KeyValue]) -> Result<(), String> {
    let Some(at) = (0..=found.len()).find(|at| found.get(*at) != expected.get(*at)) else { return Ok(()) };
    let [found, expected] =
        [found, expected].map(|all| all.get(at).map_or("nothing".to_owned(), |it| describe(it)));
    Err(format!("has {found} where the model has {expected}"))
}

fn describe(record: &KeyValue) -> String {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = record;
    let [key, start] = [key, value].map(|bytes| bytes[..bytes.len().min(40)].escape_ascii());
    if *version == 0 {
        return format!("the deletion of key \"{key}\" at revision {mod_revision}");
    }
    format!(
        "key \"{key}\" = \"{start}\" ({} bytes, revision {mod_revision}, created at {create_revision}, version \
         {version}, lease {lease})",
        value.len()
    )
}
