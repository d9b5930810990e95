//! A copy of the state that runs ahead of a large delete, so that other requests need not wait for it.
//!
//! It deletes only the first keys, which advances the revision as the whole delete does, and skips the rest. It is exact
//! for all other keys, and takes later commands until one depends on a skipped key. Its digest, size and sub-revisions
//! are wrong, so it is never saved or published.
//!
//! It serves reads, keep-alives, lease grants and writes of keys. Requests whose response shows a deleted key wait for
//! the real state, and so do writes with an idempotency key. It also stops at an entry that changes the leader, users,
//! members, alarms or rules, and at a put whose quota covers a skipped key.

use bytes::Bytes;

use super::cost::MANY_KEYS;
use super::resolve::Resolved;
use super::{Applied, State, View};
use crate::state::mvcc::Store;
use crate::types::limits::MAX_TICK_EXPIRED_KEYS;
use crate::types::{
    Command, Envelope, KeyRange, KeyValue, LeaseId, PutRequest, RangeRequest, Reads, RequestOp, Steps,
    TxnRequest,
};

/// Every request is compared with each skipped range.
const MAX_SKIPPED_RANGES: usize = 128;
/// A preview runs on the Raft thread, so it ends at a command that takes more to abridge or to compare with those ranges.
const MAX_STEPS: usize = 32_768;

/// The keys that a read depends on.
#[derive(Clone, Copy)]
pub(crate) enum ReadSet<'a> {
    Nothing,
    Range(&'a RangeRequest),
    /// A read-only transaction.
    Txn(&'a TxnRequest),
}

/// Keys that are deleted in the real state.
#[derive(Clone, Debug)]
struct Skipped {
    range: KeyRange,
    /// If set, only the keys of this lease.
    lease: Option<LeaseId>,
    /// The store before the delete.
    before: Store,
}

impl Skipped {
    /// The record of `key` that was deleted.
    fn record(&self, key: &[u8]) -> Option<&KeyValue> {
        let record = self.range.contains(key).then(|| self.before.get(key))??;
        self.lease.is_none_or(|lease| lease == record.fields().lease).then_some(record)
    }

    fn may_be_in(&self, range: &KeyRange) -> bool {
        match range.is_single() {
            true => self.record(&range.key).is_some(),
            false => range.contains(&self.range.key) || self.range.contains(&range.key),
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Preview {
    state: State,
    skipped: Vec<Skipped>,
    /// An estimate of the work so far.
    steps: usize,
}

/// The compares and operations of both branches, nested ones included.
fn parts_of(txn: &TxnRequest) -> usize {
    let parts = |op: &RequestOp| if let RequestOp::Txn(nested) = op { 1 + parts_of(nested) } else { 1 };
    txn.compare.len() + txn.ops().map(parts).sum::<usize>()
}

/// A preview would take as long for this as the state.
fn cannot_abridge(state: &State, command: &Command) -> bool {
    matches!(command, Command::LeaseTick(tick) if state.v2.is_tick_slow(tick.clock_ms, MANY_KEYS))
        || matches!(command, Command::Rule(_))
        || state.changes_many_users_or_leases(command)
}

/// Writes.
impl Preview {
    /// The preview of a delete that `state` applies next. Of each outcome, the revision and the error are exact;
    /// for the rest, see [`Preview::has_exact_response`].
    pub fn begin(state: State, envelope: &Envelope, resolved: &Resolved) -> Option<(Preview, Applied)> {
        if cannot_abridge(&state, &envelope.command) {
            return None;
        }
        Preview { state, skipped: Vec::new(), steps: 0 }.abridge(envelope, resolved)
    }

    /// Applies the next command. `None` if only the real state can.
    pub fn then(mut self, envelope: &Envelope) -> Option<(Preview, Applied)> {
        let cost = self.state.cost(&envelope.command);
        let parts = if let Command::Txn(txn) = &envelope.command { parts_of(txn) } else { 1 };
        let checks = parts * self.skipped.len() * Steps::SEARCH;
        self.steps += cost.steps() + checks;
        if cost.compares_many()
            || checks > MAX_STEPS
            || !self.is_independent(&envelope.command)
            || cannot_abridge(&self.state, &envelope.command)
        {
            return None;
        }
        let resolved = self.state.resolve(envelope, Reads::Cached).ok()?;
        if cost.changes_many() {
            return self.abridge(envelope, &resolved);
        }
        let applied = self.state.apply_resolved(envelope, &resolved);
        assert!(
            applied.events.iter().all(|event| !event.kv.is_tombstone() || self.knows_key(event.kv.key())),
            "a preview never deletes a key that the real state has deleted before"
        );
        self.state.take_touched_leases();
        Some((self, applied))
    }

    pub fn steps(&self) -> usize {
        self.steps
    }

    /// Whether a client may get the response to `envelope`, the last command of this preview.
    pub fn has_exact_response(&self, envelope: &Envelope) -> bool {
        match &envelope.command {
            Command::LeaseTick(_) | Command::LeaseGrant { .. } => true,
            // A repetition gets the stored outcome of an earlier command, which may have been abridged.
            _ if envelope.client.is_some() => false,
            Command::Put(put) => self.knows_previous(put),
            Command::DeleteRange(delete) => self.knows(&delete.range),
            Command::Txn(txn) => self.knows_results(txn),
            _ => false,
        }
    }

    fn knows_previous(&self, put: &PutRequest) -> bool {
        !put.prev_kv || self.knows_key(&put.key)
    }

    fn knows_results(&self, txn: &TxnRequest) -> bool {
        txn.ops().all(|op| match op {
            RequestOp::Put(put) => self.knows_previous(put),
            RequestOp::DeleteRange(delete) => self.knows(&delete.range),
            RequestOp::Range(range) => self.knows(&range.range),
            RequestOp::Txn(nested) => self.knows_results(nested),
        })
    }

    fn abridge(mut self, envelope: &Envelope, resolved: &Resolved) -> Option<(Preview, Applied)> {
        let mut steps = Steps::new(MAX_STEPS);
        steps.spend(Steps::for_bytes(resolved.kept_bytes() as usize));
        if let Command::Txn(txn) = &envelope.command {
            steps.spend(parts_of(txn) * Steps::CHANGE);
        }
        // A part of a delete may be permitted although the whole is not.
        if steps.is_spent() || self.state.permit(envelope).is_err() {
            return None;
        }
        let (mut envelope, known, revision) = (envelope.clone(), self.skipped.len(), self.state.revision());
        match &mut envelope.command {
            Command::DeleteRange(delete) => self.narrow(&mut delete.range, &mut steps)?,
            Command::Txn(txn) => {
                let mut put_keys = Vec::new();
                self.narrow_txn(txn, &mut resolved.branches.iter(), &mut put_keys, &mut steps)?;
                if self.skipped[known..].iter().any(|it| put_keys.iter().any(|key| it.range.contains(key)))
                    || !put_keys.iter().all(|key| self.knows_quotas_of(key))
                {
                    return None;
                }
            }
            Command::LeaseRevoke { id } => self.shorten_lease(*id, 1),
            // This many keys end the expiries of a tick, as all of them would.
            Command::LeaseTick(tick) => {
                self.state
                    .expiring(tick)
                    .into_iter()
                    .for_each(|id| self.shorten_lease(id, knob!(MAX_TICK_EXPIRED_KEYS, 3)));
            }
            _ => {}
        }
        let applied = self.state.apply_resolved(&envelope, resolved);
        // The estimate of a long command has ended early.
        self.steps += steps.used() + applied.events.len() * Steps::CHANGE;
        self.state.take_touched_leases();
        let is_deleted = |skipped: &Skipped| {
            applied.response.is_ok()
                && self.state.revision() > revision
                && skipped.lease.is_none_or(|id| self.state.leases.get(id).is_none())
        };
        let is_valid = self.skipped.len() <= knob!(MAX_SKIPPED_RANGES, 2)
            && self.skipped[known..].iter().all(is_deleted);
        is_valid.then_some((self, applied))
    }

    /// Reduces a range that is deleted to its first live key. `None` if that takes too long to find, or is one too many.
    fn narrow(&mut self, range: &mut KeyRange, steps: &mut Steps) -> Option<()> {
        let first = self.state.store.newest(range).find(|record| {
            steps.spend(1 + Steps::for_bytes(record.key().len()));
            steps.is_spent() || !record.is_tombstone()
        });
        if steps.is_spent() || self.skipped.len() > MAX_SKIPPED_RANGES {
            return None;
        }
        let Some(first) = first.filter(|_| !range.is_single()) else { return Some(()) };
        assert!(range.contains(first.key()), "an abridged delete is a part of the whole one");
        let range = std::mem::replace(range, KeyRange::single(Bytes::copy_from_slice(first.key())));
        self.skipped.push(Skipped { range, lease: None, before: self.state.store.clone() });
        Some(())
    }

    /// The same for the chosen branches of a transaction. `None` if it is invalid.
    fn narrow_txn(
        &mut self,
        txn: &mut TxnRequest,
        branches: &mut std::slice::Iter<'_, bool>,
        put_keys: &mut Vec<Bytes>,
        steps: &mut Steps,
    ) -> Option<()> {
        for op in if *branches.next()? { &mut txn.success } else { &mut txn.failure } {
            match op {
                RequestOp::DeleteRange(delete) => self.narrow(&mut delete.range, steps)?,
                RequestOp::Put(put) => put_keys.push(put.key.clone()),
                RequestOp::Txn(nested) => self.narrow_txn(nested, branches, put_keys, steps)?,
                RequestOp::Range(_) => {}
            }
        }
        Some(())
    }

    fn shorten_lease(&mut self, id: LeaseId, keys: usize) {
        if let Some(range) = self.state.leases.keep_first_keys(id, keys) {
            self.skipped.push(Skipped { range, lease: Some(id), before: self.state.store.clone() });
        }
    }

    /// Whether `command` has the same effect on the other keys here as in the real state.
    fn is_independent(&self, command: &Command) -> bool {
        match command {
            Command::Put(put) => self.is_put_independent(put),
            Command::DeleteRange(delete) => self.knows(&delete.range),
            Command::Txn(txn) => self.is_txn_independent(txn),
            Command::LeaseRevoke { id } => self.knows_keys_of(*id),
            Command::LeaseTick(tick) => {
                self.state.expiring(tick).into_iter().all(|id| self.knows_keys_of(id))
            }
            Command::LeaseGrant { .. }
            | Command::Compaction(_)
            | Command::Acknowledged(_)
            | Command::Settings(_) => true,
            // Tokens, health and the member list follow the published state.
            Command::Publish(_)
            | Command::Auth(_)
            | Command::Members(_)
            | Command::RaiseLevel(_)
            | Command::RaiseRevision(_)
            | Command::Downgrade(_)
            | Command::Rule(_)
            | Command::Alarm(_) => false,
        }
    }

    fn is_put_independent(&self, put: &PutRequest) -> bool {
        let is_blind = !put.ignore_value && !put.ignore_lease;
        // A put with a lease needs the permission for all its keys.
        (is_blind || self.knows_key(&put.key))
            && (!self.state.auth.is_enabled() || self.knows_keys_of(put.lease))
            && self.knows_quotas_of(&put.key)
    }

    fn knows_quotas_of(&self, key: &[u8]) -> bool {
        self.state.quotas.of_key(key).all(|(prefix, _)| self.knows(&KeyRange::of_prefix(prefix)))
    }

    fn is_txn_independent(&self, txn: &TxnRequest) -> bool {
        txn.compare.iter().all(|compare| self.knows(&compare.range))
            && txn.ops().all(|op| match op {
                RequestOp::Put(put) => self.is_put_independent(put),
                RequestOp::DeleteRange(delete) => self.knows(&delete.range),
                RequestOp::Txn(nested) => self.is_txn_independent(nested),
                RequestOp::Range(_) => true,
            })
    }

    fn knows(&self, range: &KeyRange) -> bool {
        !self.skipped.iter().any(|skipped| skipped.may_be_in(range))
    }

    fn knows_key(&self, key: &[u8]) -> bool {
        self.skipped.iter().all(|skipped| skipped.record(key).is_none())
    }

    /// False also if the lease has too many keys to tell quickly.
    fn knows_keys_of(&self, id: LeaseId) -> bool {
        let mut keys = self.state.leases.get(id).into_iter().flat_map(|lease| lease.keys());
        keys.by_ref().take(knob!(MAX_TICK_EXPIRED_KEYS, 3)).all(|record| self.knows_key(record.key()))
            && keys.next().is_none()
    }
}

/// Reads.
impl Preview {
    pub fn revision(&self) -> i64 {
        self.state.revision()
    }

    /// A view in which `read`, and no other, has the same result as in the real state.
    pub fn view_for(&self, read: ReadSet<'_>) -> Option<View> {
        let mut state = self.state.clone();
        let mut settle = |range: &KeyRange, revision: i64| {
            if self.knows(range) {
                return true;
            }
            let is_deleted = |live: &KeyValue| {
                self.skipped
                    .iter()
                    .any(|it| it.record(live.key()).is_some_and(|it| it.revision() == live.revision()))
            };
            state.store.hide(&range.key);
            range.is_single() && revision <= 0 && self.state.store.get(&range.key).is_none_or(is_deleted)
        };
        let is_exact = match read {
            ReadSet::Nothing => true,
            ReadSet::Range(request) => settle(&request.range, request.revision),
            ReadSet::Txn(txn) => {
                txn.compare.iter().all(|compare| settle(&compare.range, 0))
                    && txn
                        .ops()
                        .all(|op| matches!(op, RequestOp::Range(it) if settle(&it.range, it.revision)))
            }
        };
        is_exact.then(|| View::new(state))
    }
}
