//! An immutable copy of the state, for readers on any thread.

use std::sync::Arc;

use super::deferred::read_into;
use super::{Alarms, Members, State, StateMeta};
use crate::state::auth::Auth;
use crate::state::lease::Leases;
use crate::state::mvcc::{HashKv, Write};
use crate::types::limits::RECORD_OVERHEAD_BYTES;
use crate::types::{
    Digest, Disposal, Downgrade, Error, Event, Hold, KeyValue, LeaseRecord, Member, RangeRequest,
    RangeResponse, Reads, Revision, Safeguards, Steps, TxnRequest, TxnResponse, Unread,
};

/// Compacted records that are examined at a time, which bounds the memory for that.
const REMOVAL_RECORDS: usize = 4096;

/// An immutable copy of the state. A clone copies one pointer. Dropping the last clone frees all data
/// that is not in the current state any more, on another thread if that may take long.
#[derive(Clone, Debug)]
pub struct View(pub(super) Arc<State>);

impl Drop for View {
    fn drop(&mut self) {
        if self.disposal().is_old()
            && let Some(state) = Arc::get_mut(&mut self.0)
        {
            state.store.detach().free(std::mem::take(state));
        }
    }
}

impl View {
    pub(super) fn new(state: State) -> View {
        View(Arc::new(state))
    }

    /// Keeps the values of this view's records. Whoever uses records longer than their view needs a clone.
    pub(crate) fn hold(&self) -> &Hold {
        &self.0.store.hold
    }

    pub(crate) fn disposal(&self) -> &Disposal {
        &self.0.store.disposal
    }

    /// The same state after physical compaction, whose [records](View::records) follow each other without delay. Takes
    /// long.
    pub(crate) fn without_compacted(&self) -> View {
        let mut state = State::clone(&self.0);
        while state.remove_compacted(REMOVAL_RECORDS).more {}
        View::new(state)
    }

    /// The newest revision.
    pub fn revision(&self) -> i64 {
        self.0.revision()
    }

    /// The oldest readable revision; -1 before the first compaction.
    pub fn compact_revision(&self) -> i64 {
        self.0.compact_revision()
    }

    /// Version of the state machine's semantics.
    pub fn level(&self) -> u32 {
        self.0.level()
    }

    /// The newest level whose commands members may propose.
    pub fn usable_level(&self) -> u32 {
        self.0.usable_level()
    }

    /// The downgrade in progress.
    pub fn downgrade(&self) -> Option<Downgrade> {
        self.0.downgrade()
    }

    /// The state that came with level 5.
    pub fn safeguards(&self) -> &Safeguards {
        self.0.safeguards()
    }

    /// Whether the member is a learner.
    pub fn is_learner(&self, id: u64) -> bool {
        self.0.members.get(id).is_some_and(|member| member.is_learner)
    }

    /// The members, by id.
    pub fn members(&self) -> Vec<Member> {
        self.0.members.iter().cloned().collect()
    }

    /// The member list.
    pub(crate) fn member_list(&self) -> &Members {
        &self.0.members
    }

    /// Whether the member was removed.
    pub(crate) fn is_removed(&self, id: u64) -> bool {
        self.0.members.is_removed(id)
    }

    /// The id of the etcd cluster that this one has taken over.
    pub(crate) fn etcd_cluster_id(&self) -> Option<u64> {
        self.0.members.etcd_cluster_id()
    }

    /// The leases.
    pub fn leases(&self) -> &Leases {
        self.0.leases()
    }

    /// The users and roles.
    pub fn auth(&self) -> &Auth {
        &self.0.auth
    }

    /// KV.Range (etcd:R1–R21). Examines all keys of the range on the caller's thread.
    pub fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Error> {
        self.0.store.range(request, self.revision())
    }

    /// The same, but fails if a sort needs a value that `reads` does not get. The result is void if `steps` end.
    pub(crate) fn try_range(
        &self,
        request: &RangeRequest,
        reads: Reads,
        steps: &mut Steps,
    ) -> Result<Result<RangeResponse, Error>, Unread> {
        self.0.store.try_range(request, self.revision(), reads, steps)
    }

    /// Runs a read-only transaction (etcd:T8). Any other must go through the log.
    pub fn txn(&self, request: &TxnRequest) -> Result<TxnResponse, Error> {
        let response = self.try_txn(request, usize::MAX, Reads::Blocking, &mut Steps::unlimited());
        response.unwrap_or_else(|unread| panic!("{unread}"))
    }

    /// The same, but fails if a compare or a sort needs a value that `reads` does not get. The result is void if
    /// `steps` end. Errors: also ReadBudgetExhausted if the response has more than `max_records`.
    pub(crate) fn try_txn(
        &self,
        request: &TxnRequest,
        max_records: usize,
        reads: Reads,
        steps: &mut Steps,
    ) -> Result<Result<TxnResponse, Error>, Unread> {
        debug_assert!(request.is_read_only());
        self.0.weigh_compares(request, steps);
        steps.spend(request.success.len().max(request.failure.len()) * Steps::SEARCH);
        if steps.is_spent() {
            return Ok(Ok(TxnResponse::default()));
        }
        let (resolved, mut write) = (self.0.resolve_txn(request, reads)?, Write::deferring());
        let mut response = match State::clone(&self.0).txn(request, &resolved, &mut write) {
            Ok(response) => response,
            Err(error) => return Ok(Err(error)),
        };
        Ok(read_into(&mut response, &write.take_deferred(), max_records, reads, steps)?.map(|()| response))
    }

    /// Hash of the keys at `revision`, 0 for the newest (etcd:MA9). Visits all of them.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, Error> {
        self.0.store.hash_kv(revision)
    }

    /// Hash of all records except compacted ones. Visits all of them.
    pub fn hash_records(&self) -> u32 {
        self.0.store.hash_records()
    }

    /// The records from main revision `from` on, in revision order. Begins at the compact revision if
    /// that is later.
    pub fn changes(&self, from: i64) -> impl Iterator<Item = KeyValue> {
        self.0.store.changes(from).cloned()
    }

    /// See [`crate::state::mvcc::Store::range_versions`].
    pub(crate) fn range_versions<'a>(
        &'a self,
        range: &crate::types::KeyRange,
        from: i64,
    ) -> impl Iterator<Item = &'a KeyValue> + use<'a> {
        self.0.store.range_versions(range, from)
    }

    /// The event of a record, with the key's previous record (etcd:W17).
    pub fn event(&self, record: &KeyValue) -> Event {
        self.0.store.event(record)
    }

    /// All records except compacted ones, in revision order.
    pub fn records(&self) -> impl Iterator<Item = KeyValue> {
        self.0.store.records().cloned()
    }

    /// All records in memory from main revision `from` on, in revision order. Includes compacted records
    /// until [`State::remove_compacted`] has reported them as removed. A checkpoint contains the same.
    pub fn physical_records(&self, from: i64) -> impl Iterator<Item = KeyValue> {
        self.0.store.physical_records(from).cloned()
    }

    /// Like [`View::physical_records`], from any revision on.
    pub fn physical_records_from(&self, from: Revision) -> impl Iterator<Item = &KeyValue> {
        self.0.store.physical_records_from(from)
    }

    /// Whether all compacted records are removed from memory.
    pub fn has_removed_compacted(&self) -> bool {
        self.0.store.has_removed_compacted()
    }

    /// All leases, by id.
    pub fn lease_records(&self) -> impl Iterator<Item = LeaseRecord> {
        self.0.leases.records()
    }

    /// The state without its records and leases. Visits all users and roles.
    pub fn meta(&self) -> StateMeta {
        self.0.meta()
    }

    /// Logical size of live records, readable history, leases, users, roles and v2 data (etcd:CC5). The same on all
    /// members.
    pub fn size_bytes(&self) -> u64 {
        self.0.store.size_bytes() + self.lease_and_auth_bytes() + self.0.v2.bytes()
    }

    fn lease_and_auth_bytes(&self) -> u64 {
        self.0.leases.len() as u64 * RECORD_OVERHEAD_BYTES + self.0.auth.bytes()
    }

    /// What each key with `prefix` adds to that size: its newest record, and the sizes of its versions, newest first.
    pub(crate) fn version_sizes(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = (&KeyValue, impl Iterator<Item = u64>)> {
        self.0.store.version_sizes(prefix)
    }

    /// The memory of the state without large values.
    pub(crate) fn resident_bytes(&self) -> u64 {
        self.0.store.resident_bytes() + self.lease_and_auth_bytes() + self.0.v2.resident_bytes()
    }

    /// Number of [physical records](View::physical_records).
    pub(crate) fn record_count(&self) -> usize {
        self.0.store.record_count()
    }

    /// The physical record at `revision`.
    pub(crate) fn record_at(&self, revision: Revision) -> Option<&KeyValue> {
        self.0.store.record_at(revision)
    }

    /// The active alarms.
    pub fn alarms(&self) -> &Alarms {
        &self.0.alarms
    }

    /// Whether writes that need space are refused (etcd:MA4).
    pub fn is_out_of_space(&self) -> bool {
        self.0.is_out_of_space()
    }

    /// Number of keys, deleted ones included until they are compacted.
    pub fn key_count(&self) -> usize {
        self.0.store.key_count()
    }

    /// Number of live keys.
    pub(crate) fn live_key_count(&self) -> usize {
        self.0.store.live_key_count()
    }

    /// The digest of the state.
    pub fn digest(&self) -> Digest {
        self.0.digest()
    }
}
