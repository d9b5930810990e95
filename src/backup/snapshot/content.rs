//! What a new cluster takes from an old one, mostly from a snapshot file: keys with their history, leases, users and
//! roles. Its members are others, so the alarms of the old ones have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message;

use super::etcd_hash::Originals;
use super::messages::Lease;
use super::{auth, buckets, record};
use crate::backup::bbolt::{Bucket, FileError, Reader, Source};
use crate::state::v2;
use crate::state::{RestoreError, State, StateMeta, View};
use crate::store::codec::rules;
use crate::store::codec::v2::Assembler;
use crate::types::limits::{LEASE_GRACE_MS, SAFEGUARDS_LEVEL};
use crate::types::{
    AuthRecord, ByKey, KeyValue, KeyValueFields, LeaseId, LeaseRecord, Member, Place, Reads, RetryRecord,
    Revision, Rules, ValueFile,
};

/// Leaves space for all changes to come.
const MAX_AUTH_REVISION: u64 = u64::MAX / 4;

/// The data of a cluster, without that of the v2 API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// The newest revision.
    pub revision: i64,
    /// The compact revision, -1 without a compaction.
    pub compact_revision: i64,
    /// Index of the last entry of Raft's log that the file holds.
    pub applied_index: u64,
    /// By id.
    pub leases: Vec<LeaseRecord>,
    /// Users and roles.
    pub auth: AuthRecord,
    /// Quotas and limits.
    pub rules: Rules,
    /// The last numbered write of each client. A snapshot file has none.
    pub retries: Vec<RetryRecord>,
    /// In revision order. Compacted records may be among them.
    pub records: Vec<KeyValue>,
}

/// Stands at a revision whose own records are gone. No client can see it: keys of clients are not empty.
pub(crate) fn marker(revision: i64) -> KeyValue {
    KeyValue::tombstone(b"", Revision { main: revision, sub: 0 }, Revision::default())
}

/// Gets the records of a file while it is read.
pub(crate) trait RecordSink {
    /// The next record, with its value. Records are in revision order unless the file is damaged.
    fn add(&mut self, record: &KeyValue, value: &[u8]);
    /// Some records have changed since they were added.
    fn discard(&mut self);
}

impl Content {
    /// Reads a file without its hash.
    pub fn read<S: Source + ?Sized>(file: &S) -> Result<Content, FileError> {
        Content::read_into(file, None, None).map(|(content, _)| content)
    }

    /// The same, with what the file has in place of the records that are changed. Large values are not kept in
    /// memory if `values` has the same bytes as `file`. Passes each record to `sink`.
    pub(crate) fn read_into<S: Source + ?Sized>(
        file: &S,
        values: Option<Arc<dyn ValueFile>>,
        sink: Option<&mut dyn RecordSink>,
    ) -> Result<(Content, Originals), FileError> {
        let file = File::open(file)?;
        let compact_revision = file.compact_revision()?;
        let leases = file.leases()?;
        let mut history = History::new(compact_revision, sink);
        file.reader.for_each_at(&file.buckets[buckets::KEY.as_bytes()], |key, value, offset| {
            history.add(key, value, values.clone().zip(offset).map(|(file, offset)| Place { file, offset }))
        })?;
        let (content, originals) = history.finish(&leases)?;
        let (applied_index, auth) = (file.applied_index()?, file.auth()?);
        Ok((Content { applied_index, leases, rules: file.rules(&auth)?, auth, ..content }, originals))
    }

    /// What a new cluster takes from a state.
    pub fn of(view: &View) -> Content {
        let StateMeta { revision, compact_revision, lease_clock, auth, rules, retries, .. } = view.meta();
        // The lease clock of the new cluster begins at 0, where no deadline may be.
        let remaining = |deadline: u64| deadline.saturating_sub(lease_clock).max(1);
        let lease = |lease: LeaseRecord| LeaseRecord {
            deadline: lease.deadline.filter(|at| *at != LeaseRecord::DELEGATED).map(remaining),
            ..lease
        };
        Content {
            revision,
            compact_revision,
            applied_index: 0,
            leases: view.lease_records().map(lease).collect(),
            auth,
            rules,
            retries,
            records: view.records().collect(),
        }
    }

    /// The first state of a cluster of `members` with this data.
    pub fn into_state(self, members: Vec<Member>) -> Result<State, RestoreError> {
        self.into_state_with(StateMeta { members, ..State::new().meta() })
    }

    /// The same, with all that the data lacks from `meta`.
    pub(crate) fn into_state_with(self, meta: StateMeta) -> Result<State, RestoreError> {
        let Content { revision, compact_revision, leases, auth, rules, retries, records, .. } = self;
        let level = if rules == Rules::default() { meta.level } else { meta.level.max(SAFEGUARDS_LEVEL) };
        State::import(
            StateMeta { revision, compact_revision, level, auth, rules, retries, ..meta },
            leases,
            records.into_iter(),
        )
    }

    /// With the ids and tokens that users have after [`Content::read`], so that it does not matter which entries a
    /// member of etcd had in its database and which in its log.
    pub(crate) fn with_users_numbered(mut self) -> Content {
        number_users(&mut self.auth);
        self
    }
}

/// The v2 store that a new cluster takes from a state.
pub(crate) fn v2_of(view: &View) -> v2::Store {
    view.v2().paused_at(view.leases().clock())
}

/// The same from a file without its hash.
pub(crate) fn read_v2<S: Source + ?Sized>(file: &S) -> Result<v2::Store, FileError> {
    let (damaged, mut store) = (|error| FileError::Damaged(format!("{error}")), Assembler::default());
    File::open(file)?.for_each(buckets::V2, |_, chunk| store.frames(chunk).map_err(damaged))?;
    store.finish().map_err(damaged)
}

/// A user's id is the revision that added it. The file does not have that.
fn number_users(auth: &mut AuthRecord) {
    auth.users.iter_mut().zip(2..).for_each(|(user, id)| user.id = id);
    auth.revision = auth.revision.max(auth.users.len() as u64 + 1);
    if auth.has_changed() {
        auth.void_tokens(auth.revision);
    }
}

pub(crate) fn number(value: &[u8]) -> Result<u64, FileError> {
    let number = value.try_into().map(u64::from_be_bytes);
    number.map_err(|_| FileError::Damaged(format!("a number has {} bytes", value.len())))
}

pub(crate) struct File<'s, S: Source + ?Sized> {
    reader: Reader<'s, S>,
    buckets: BTreeMap<Vec<u8>, Bucket>,
}

impl<'s, S: Source + ?Sized> File<'s, S> {
    pub(crate) fn open(file: &'s S) -> Result<Self, FileError> {
        let reader = Reader::open(file)?;
        let buckets: BTreeMap<Vec<u8>, Bucket> = reader.buckets()?.into_iter().collect();
        if !buckets.contains_key(buckets::KEY.as_bytes()) {
            return Err(FileError::Damaged(
                "it has no \"key\" bucket, so it is not an etcd database".to_owned(),
            ));
        }
        Ok(File { reader, buckets })
    }

    /// Passes the records of a bucket to `visit`. Without the bucket there are none.
    pub(crate) fn for_each(
        &self,
        bucket: &str,
        visit: impl FnMut(&[u8], &[u8]) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        self.buckets.get(bucket.as_bytes()).map_or(Ok(()), |bucket| self.reader.for_each(bucket, visit))
    }

    /// Reads each page that a running etcd may replace outside of a compaction: it only appends to the bucket `key`.
    pub(crate) fn read_changing_pages(&self) -> Result<(), FileError> {
        self.buckets.iter().try_for_each(|(name, bucket)| match name == buckets::KEY.as_bytes() {
            true => self.reader.read_last_leaf(bucket),
            false => self.reader.for_each(bucket, |_, _| Ok(())),
        })
    }

    pub(crate) fn transaction(&self) -> u64 {
        self.reader.transaction()
    }

    /// The revision of the last compaction, also of one whose records are not all removed.
    fn compact_revision(&self) -> Result<i64, FileError> {
        let mut compact_revision = -1;
        self.for_each(buckets::META, |key, value| {
            if [buckets::SCHEDULED_COMPACTION, buckets::FINISHED_COMPACTION].map(str::as_bytes).contains(&key)
            {
                compact_revision = compact_revision.max(record::parse_key(value)?.0.main);
            }
            Ok(())
        })?;
        Ok(compact_revision)
    }

    fn applied_index(&self) -> Result<u64, FileError> {
        let mut index = 0;
        self.for_each(buckets::META, |key, value| {
            if key == buckets::APPLIED_INDEX.as_bytes() {
                index = number(value)?;
            }
            Ok(())
        })?;
        Ok(index)
    }

    fn leases(&self) -> Result<Vec<LeaseRecord>, FileError> {
        let mut leases = Vec::new();
        self.for_each(buckets::LEASE, |key, value| {
            let lease =
                Lease::decode(value).ok().filter(|lease| lease.id != 0 && lease.id.to_be_bytes() == key);
            let name = || key.escape_ascii().to_string();
            let Lease { id, ttl, remaining_ttl } =
                lease.ok_or_else(|| FileError::Damaged(format!("the lease {:?} cannot be read", name())))?;
            // Without a remaining time the first tick of the lease clock starts the whole one.
            let seconds = u64::try_from(remaining_ttl).ok().filter(|seconds| *seconds > 0);
            let deadline = seconds.map(|seconds| seconds.saturating_mul(1000).saturating_add(LEASE_GRACE_MS));
            leases.push(LeaseRecord { id, ttl, deadline });
            Ok(())
        })?;
        leases.sort_by_key(|lease| lease.id);
        Ok(leases)
    }

    /// etcd keeps the bucket if it restores a snapshot, and may then delete users.
    fn rules(&self, auth: &AuthRecord) -> Result<Rules, FileError> {
        let mut found = Rules::default();
        self.for_each(buckets::RULES, |_, value| {
            found = rules::decode(value).map_err(|error| FileError::Damaged(error.to_string()))?;
            Ok(())
        })?;
        found.users.retain(|(name, _)| auth.users.binary_search_by(|user| user.name.cmp(name)).is_ok());
        Ok(found)
    }

    fn auth(&self) -> Result<AuthRecord, FileError> {
        let mut auth = AuthRecord::default();
        self.for_each(buckets::AUTH, |key, value| {
            if key == buckets::AUTH_ENABLED.as_bytes() {
                auth.enabled = value == [1];
            } else if key == buckets::AUTH_REVISION.as_bytes() {
                auth.revision = number(value)?;
                if auth.revision > MAX_AUTH_REVISION {
                    let revision = auth.revision;
                    return Err(FileError::Damaged(format!("the auth revision {revision} is invalid")));
                }
            }
            Ok(())
        })?;
        self.for_each(buckets::USERS, |name, value| {
            auth.users.push(auth::read_user(name, value)?);
            Ok(())
        })?;
        self.for_each(buckets::ROLES, |name, value| {
            auth.roles.push(auth::read_role(name, value)?);
            Ok(())
        })?;
        number_users(&mut auth);
        Ok(auth)
    }
}

/// The records of the bucket `key`, which are linked while they are read.
struct History<'s> {
    compact_revision: i64,
    records: Vec<KeyValue>,
    /// The newest record of each key so far.
    newest: BTreeSet<ByKey>,
    originals: Originals,
    sink: Option<&'s mut dyn RecordSink>,
}

impl<'s> History<'s> {
    fn new(compact_revision: i64, sink: Option<&'s mut dyn RecordSink>) -> Self {
        let originals = Originals { compact_revision, ..Originals::default() };
        History { compact_revision, records: Vec::new(), newest: BTreeSet::new(), originals, sink }
    }

    fn push(&mut self, record: KeyValue, value: &[u8]) {
        self.sink.iter_mut().for_each(|sink| sink.add(&record, value));
        self.records.push(record);
    }

    fn last(&self) -> Revision {
        self.records.last().map_or(Revision::default(), KeyValue::revision)
    }

    /// `place` is that of `value`.
    fn add(&mut self, key: &[u8], value: &[u8], place: Option<Place>) -> Result<(), FileError> {
        let (mut revision, is_tombstone) = record::parse_key(key)?;
        let message = record::read_value(revision, value)?;
        if revision.main > self.compact_revision {
            self.complete_compact_revision();
        } else {
            // A compaction may have removed some records of a revision.
            let (last, stored) = (self.last(), revision.sub);
            revision.sub = if last.main == revision.main { last.sub + 1 } else { 0 };
            self.originals.subs.extend((stored != revision.sub).then_some((revision, stored)));
        }
        if message.key.is_empty() {
            // etcd marks a raised revision in this way.
            self.originals.bumps.extend((!is_tombstone).then_some(revision));
            self.push(KeyValue::tombstone(b"", revision, Revision::default()), &[]);
            return Ok(());
        }
        let previous =
            self.newest.get(&message.key[..]).map_or(Revision::default(), |record| record.0.revision());
        let record = if is_tombstone {
            KeyValue::tombstone(&message.key, revision, previous)
        } else {
            let fields = KeyValueFields {
                create_revision: message.create_revision,
                mod_revision: revision.main,
                sub: revision.sub,
                version: message.version,
                lease: message.lease,
                previous: previous.main,
                previous_sub: previous.sub,
            };
            if message.version < 1 || !(1..=revision.main).contains(&message.create_revision) {
                let Revision { main, sub } = revision;
                return Err(FileError::Damaged(format!("the record at revision {main}.{sub} is invalid")));
            }
            KeyValue::new(fields, &message.key, &message.value)
        };
        if let Some(Place { file, offset }) = place.filter(|_| record.summary().is_some())
            && let Some(inside) = record::value_offset(value, &message)
        {
            record.settle(Place { file, offset: offset + inside as u64 });
            record.evict();
        }
        self.newest.replace(ByKey(record.clone()));
        self.push(record, if is_tombstone { &[] } else { &message.value });
        Ok(())
    }

    /// A store has a record at its compact revision. etcd may have removed it.
    fn complete_compact_revision(&mut self) {
        // The first write has revision 2.
        if self.compact_revision >= 2 && self.last().main < self.compact_revision {
            self.push(marker(self.compact_revision), &[]);
        }
    }

    fn finish(mut self, leases: &[LeaseRecord]) -> Result<(Content, Originals), FileError> {
        self.complete_compact_revision();
        let History { compact_revision, mut records, newest, mut originals, sink } = self;
        let leases: BTreeSet<LeaseId> = leases.iter().map(|lease| lease.id).collect();
        // Keys can outlive their lease in etcd if a crash interrupts its end. They stay for good, here too.
        for record in &mut records {
            let fields = record.fields();
            let is_ended = fields.lease != 0 && !leases.contains(&fields.lease);
            let newest = newest.get(record.key()).filter(|_| is_ended);
            if newest.is_some_and(|newest| newest.0.revision() == record.revision()) {
                originals.leases.push((record.revision(), fields.lease));
                let value = record.fetch(Reads::Blocking).map_err(|unread| unread.error)?;
                *record = KeyValue::new(KeyValueFields { lease: 0, ..fields }, record.key(), &value);
            }
        }
        if let Some(sink) = sink.filter(|_| !originals.leases.is_empty()) {
            sink.discard();
        }
        let last = records.last().map_or(1, |record| record.revision().main);
        let revision = last.max(compact_revision);
        Ok((Content { revision, compact_revision, records, ..Content::default() }, originals))
    }
}
