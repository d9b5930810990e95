//! Passes a view to a [`Writer`], bucket by bucket, in bounded steps.

use std::collections::VecDeque;

use bytes::Bytes;
use etched_proto::etcdserverpb::AlarmMember;
use prost::Message;

use super::buckets::{self, Records};
use super::content::v2_of;
use super::messages;
use super::{auth, members, record};
use crate::backup::bbolt::Writer;
use crate::state::View;
use crate::state::lease::{Lease, Leases};
use crate::store::codec::{rules, v2};
use crate::types::limits::STORAGE_VERSION;
use crate::types::{Alarm, KeyValue, LeaseId, Revision};

/// Records in a step.
const STEP_RECORDS: usize = 256;
/// A step ends after the record that exceeds this length.
const STEP_BYTES: usize = 32 * 1024;
/// The same for the values that are asked for at a time.
pub(super) const NEEDED_BYTES: usize = 256 * 1024;

/// The place in Raft's log that a view belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// Number of entries that the view holds at least.
    pub applied_index: u64,
    /// The member's term.
    pub term: u64,
}

/// The buckets of a view that are not written yet.
#[derive(Clone)]
pub(super) struct Export {
    view: View,
    /// In the order of their names.
    buckets: VecDeque<(&'static str, Part)>,
    has_remaining_ttls: bool,
    /// Loaded copies of the next records with large values. `None` if the export reads them itself.
    pub supplied: Option<VecDeque<KeyValue>>,
}

/// The unwritten records of a bucket.
#[derive(Clone)]
enum Part {
    Small(Records),
    /// The history from this revision on.
    History(Revision),
    /// The leases from this id on. As keys, negative ids come last. `None` at the end.
    Leases(Option<u64>),
    V2(Box<dyn Chunks>),
}

/// The numbered chunks of the v2 store. A copy measures the file first.
trait Chunks: Iterator<Item = (u64, Bytes)> + Send + Sync {
    fn boxed_clone(&self) -> Box<dyn Chunks>;
}

impl<I: Iterator<Item = (u64, Bytes)> + Clone + Send + Sync + 'static> Chunks for I {
    fn boxed_clone(&self) -> Box<dyn Chunks> {
        Box::new(self.clone())
    }
}

impl Clone for Box<dyn Chunks> {
    fn clone(&self) -> Self {
        (**self).boxed_clone()
    }
}

impl Export {
    pub fn new(view: View, origin: &Origin) -> Export {
        let meta = view.meta();
        let small = Part::Small;
        let buckets = [
            (buckets::ALARM, small(alarms(&meta.alarms))),
            (buckets::AUTH, small(auth::scalars(&meta.auth))),
            (buckets::ROLES, small(auth::roles(&meta.auth))),
            (buckets::USERS, small(auth::users(&meta.auth))),
            (buckets::CLUSTER, small(vec![(buckets::CLUSTER_VERSION.into(), STORAGE_VERSION.into())])),
            (buckets::KEY, Part::History(Revision::default())),
            (buckets::LEASE, Part::Leases(Some(0))),
            (buckets::MEMBERS, small(members::members(&meta.members))),
            (buckets::REMOVED_MEMBERS, small(members::removed(&meta.removed_members))),
            (buckets::META, small(positions(&view, origin))),
        ];
        let v2 = (!view.v2().is_unused())
            .then(|| (buckets::V2, Part::V2(Box::new((0..).zip(v2::chunks(&v2_of(&view)))))));
        let rules = Some(rules::encode(&meta.rules)).filter(|encoded| !encoded.is_empty());
        let rules = rules.map(|encoded| (buckets::RULES, small(vec![(buckets::RULES.into(), encoded)])));
        let buckets = buckets.into_iter().chain(rules).chain(v2).collect();
        Export { view, buckets, has_remaining_ttls: true, supplied: None }
    }

    /// Leaves out the versions, so that the file is one of etcd 3.5, which later ones upgrade. Also the alarms, which
    /// etcd would never end, and the remaining TTLs: by default etcd renews a lease that has one to no more than that.
    /// And the rules and the v2 store, which etcd would keep without using them.
    pub fn portable(mut self) -> Export {
        self.buckets.retain(|(name, _)| ![buckets::RULES, buckets::V2].contains(name));
        for (name, part) in &mut self.buckets {
            if let Part::Small(records) = part {
                let is_left_out = |key: &[u8]| match *name {
                    buckets::META => key == buckets::STORAGE_VERSION.as_bytes(),
                    name => [buckets::ALARM, buckets::CLUSTER].contains(&name),
                };
                records.retain(|(key, _)| !is_left_out(key));
            }
        }
        Export { has_remaining_ttls: false, ..self }
    }

    /// The records of which the next steps need loaded copies. From now on the export reads no value itself.
    pub fn needed(&mut self) -> Vec<KeyValue> {
        let (is_empty, mut bytes) = (self.supplied.get_or_insert_default().is_empty(), 0);
        let Some((_, Part::History(next))) = self.buckets.front().filter(|_| is_empty) else {
            return Vec::new();
        };
        let fits = |record: &&KeyValue| {
            let before = bytes;
            bytes += record.data_bytes();
            before < knob!(NEEDED_BYTES, 100)
        };
        let records = self.view.physical_records_from(*next).take(knob!(STEP_RECORDS, 2)).take_while(fits);
        records.filter(|record| !record.is_loaded()).cloned().collect()
    }

    /// Passes the next records to `writer`. Returns whether there are more.
    pub fn step(&mut self, writer: &mut Writer) -> bool {
        let Some((name, part)) = self.buckets.front_mut() else { return false };
        let has_more = match part {
            Part::Small(records) => {
                for (key, value) in records {
                    writer.put(key, value.len(), |into| into.extend_from_slice(value));
                }
                false
            }
            Part::History(next) => put_history(&self.view, next, &mut self.supplied, writer),
            Part::Leases(next) => {
                *next = next
                    .and_then(|from| put_leases(self.view.leases(), from, self.has_remaining_ttls, writer));
                next.is_some()
            }
            Part::V2(chunks) => chunks.next().is_some_and(|(number, chunk)| {
                writer.put(&number.to_be_bytes(), chunk.len(), |into| into.extend_from_slice(&chunk));
                true
            }),
        };
        if !has_more {
            writer.end_bucket(name.as_bytes());
            self.buckets.pop_front();
        }
        !self.buckets.is_empty()
    }
}

/// Writes records from `next` on and moves it behind them. Returns whether there are more.
fn put_history(
    view: &View,
    next: &mut Revision,
    supplied: &mut Option<VecDeque<KeyValue>>,
    writer: &mut Writer,
) -> bool {
    let mut bytes = 0;
    for (count, one) in view.physical_records_from(*next).enumerate() {
        let is_full = count == knob!(STEP_RECORDS, 2) || bytes > STEP_BYTES;
        let loaded = supplied
            .as_mut()
            .and_then(|it| it.pop_front_if(|it| !is_full && it.revision() == one.revision()));
        let one = loaded.as_ref().unwrap_or(one);
        if is_full || supplied.is_some() && !one.is_loaded() {
            *next = one.revision();
            return true;
        }
        mutant!(SnapshotWithoutTombstones if one.is_tombstone() => continue);
        let length = record::value_len(one);
        let key = record::key(one.revision(), one.is_tombstone());
        writer.put(&key, length, |into| record::put_value(one, into));
        bytes += length;
    }
    false
}

/// Writes leases from id `from` on. Returns the next id, `None` at the end.
fn put_leases(leases: &Leases, from: u64, has_remaining_ttls: bool, writer: &mut Writer) -> Option<u64> {
    let from = from.cast_signed();
    let is_negative = from < 0;
    let same_sign = leases.from(from).take_while(|(id, _)| (*id < 0) == is_negative);
    for (count, (id, lease)) in same_sign.enumerate() {
        if count == knob!(STEP_RECORDS, 2) {
            return Some(id.cast_unsigned());
        }
        let mut message = message(id, lease, leases.clock());
        if !has_remaining_ttls {
            message.remaining_ttl = 0;
        }
        let value = message.encode_to_vec();
        writer.put(&id.to_be_bytes(), value.len(), |into| into.extend_from_slice(&value));
    }
    (!is_negative).then_some(LeaseId::MIN.cast_unsigned())
}

/// `clock` is the lease clock.
fn message(id: LeaseId, lease: &Lease, clock: u64) -> messages::Lease {
    let seconds = Leases::remaining_ms(lease, clock).div_ceil(1000);
    // 0 stands for the whole time, so the last second counts until the end.
    let remaining = i64::try_from(seconds).ok().filter(|remaining| *remaining < lease.ttl());
    messages::Lease { id, ttl: lease.ttl(), remaining_ttl: remaining.map_or(0, |remaining| remaining.max(1)) }
}

/// Records of the bucket `alarm`, which have only keys.
fn alarms(alarms: &[Alarm]) -> Records {
    let key = |alarm: &Alarm| AlarmMember { member_id: alarm.member, alarm: alarm.kind.0 }.encode_to_vec();
    let mut records: Records = alarms.iter().map(|alarm| (key(alarm), Vec::new())).collect();
    records.sort();
    records
}

/// Records of the bucket `meta`.
fn positions(view: &View, origin: &Origin) -> Records {
    let compacted = view.compact_revision();
    let compaction = || record::key(Revision { main: compacted, sub: 0 }, false);
    let has_finished = compacted >= 0 && view.has_removed_compacted();
    let records = [
        Some((buckets::RAFT_MEMBERS, members::raft_members(&view.members()).into_bytes())),
        Some((buckets::APPLIED_INDEX, origin.applied_index.to_be_bytes().to_vec())),
        // Without it, etcd removes the compacted records itself.
        has_finished.then(|| (buckets::FINISHED_COMPACTION, compaction())),
        (compacted >= 0).then(|| (buckets::SCHEDULED_COMPACTION, compaction())),
        Some((buckets::STORAGE_VERSION, STORAGE_VERSION.into())),
        Some((buckets::TERM, origin.term.to_be_bytes().to_vec())),
    ];
    records.into_iter().flatten().map(|(name, value)| (name.into(), value)).collect()
}
