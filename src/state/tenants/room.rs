//! Whether a write fits its quotas, and a lease the limit of its user.

use std::collections::BTreeMap;

use super::QuotaUse;
use super::quotas::MARGIN;
use crate::state::resolve::branch;
use crate::state::{State, View};
use crate::types::limits::RECORD_OVERHEAD_BYTES;
use crate::types::{
    Caller, Command, Error, KeyRange, KeySet, KeyValue, Login, PutRequest, Quota, Reads, RequestOp, Steps,
    TxnRequest, UNLIMITED,
};

/// The check of a transaction before the log is left out if its compares and changes take more.
const CHECK_STEPS: usize = 4096;

/// The operations of a transaction that run.
#[derive(Default)]
struct Chosen<'a> {
    puts: Vec<&'a PutRequest>,
    deleted: KeySet,
}

impl<'a> Chosen<'a> {
    fn add(&mut self, txn: &'a TxnRequest, branches: &mut std::slice::Iter<'_, bool>) {
        let Some(succeeded) = branches.next() else { return };
        for op in branch(txn, *succeeded) {
            match op {
                RequestOp::Put(put) => self.puts.push(put),
                RequestOp::DeleteRange(delete) => self.deleted.insert(&delete.range),
                RequestOp::Txn(nested) => self.add(nested, branches),
                RequestOp::Range(_) => {}
            }
        }
    }
}

/// What puts add under one quota.
struct Added<'a> {
    quota: &'a QuotaUse,
    bytes: u64,
    keys: u64,
}

impl State {
    /// Errors: NoSpace.
    pub(in crate::state) fn require_room_for_put(&self, put: &PutRequest) -> Result<(), Error> {
        if self.quotas.len() == 0 || self.put_fits(put, &mut { MARGIN }) {
            return Ok(());
        }
        self.require_room(&[put], &KeySet::default())
    }

    /// The same for the `branches` of a transaction.
    pub(in crate::state) fn require_room_for_txn(
        &self,
        txn: &TxnRequest,
        branches: &[bool],
    ) -> Result<(), Error> {
        if self.quotas.len() == 0 || self.txn_fits(txn, &mut { MARGIN }) {
            return Ok(());
        }
        let mut chosen = Chosen::default();
        chosen.add(txn, &mut branches.iter());
        self.require_room(&chosen.puts, &chosen.deleted)
    }

    /// Takes `put` from the `margin` of its request. True if it then fits its quotas whatever the store has.
    fn put_fits(&self, put: &PutRequest, margin: &mut Quota) -> bool {
        let bytes = RECORD_OVERHEAD_BYTES + (put.key.len() + put.value.len()) as u64;
        if put.ignore_value || bytes > margin.bytes || margin.keys == 0 {
            return false;
        }
        *margin = Quota { bytes: margin.bytes - bytes, keys: margin.keys - 1 };
        self.quotas.have_margin(&put.key)
    }

    /// The same for the puts of all branches.
    fn txn_fits(&self, txn: &TxnRequest, margin: &mut Quota) -> bool {
        txn.ops().all(|op| match op {
            RequestOp::Put(put) => self.put_fits(put, margin),
            RequestOp::Txn(nested) => self.txn_fits(nested, margin),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => true,
        })
    }

    /// Tombstones need no room, so that a full tenant can delete.
    fn require_room(&self, puts: &[&PutRequest], deleted: &KeySet) -> Result<(), Error> {
        let mut all = BTreeMap::new();
        for put in puts {
            for (prefix, quota) in self.quotas.of_key(&put.key) {
                let added = all.entry(prefix).or_insert(Added { quota, bytes: 0, keys: 0 });
                let kept = put.ignore_value.then(|| self.store.get(&put.key)).flatten();
                added.bytes += RECORD_OVERHEAD_BYTES
                    + (put.key.len() + kept.map_or(put.value.len(), KeyValue::value_len)) as u64;
                let is_new = || self.store.get(&put.key).is_none() || deleted.contains_key(&put.key);
                added.keys += u64::from(quota.quota.keys != UNLIMITED && is_new());
            }
        }
        let fits = |(prefix, Added { quota: QuotaUse { quota, size }, bytes, keys }): (&[u8], Added<'_>)| {
            // A prefix that is above its quota may still replace keys.
            let excess = (size.keys() + keys).saturating_sub(quota.keys).min(keys);
            size.bytes(self.compact_revision()) + bytes <= quota.bytes
                && (excess == 0 || self.deletes_at_least(excess, prefix, deleted))
        };
        if all.into_iter().all(fits) { Ok(()) } else { Err(Error::NoSpace) }
    }

    fn deletes_at_least(&self, count: u64, prefix: &[u8], deleted: &KeySet) -> bool {
        let records = deleted.ranges().flat_map(|range: KeyRange| self.store.live(&range));
        records.filter(|record| record.key().starts_with(prefix)).nth(count as usize - 1).is_some()
    }

    /// Errors: TooManyRequests.
    pub(in crate::state) fn require_room_for_lease(&self, caller: Option<Caller>) -> Result<(), Error> {
        match self.auth.limited_user(caller) {
            Some(user) if self.lease_owners.count(&user.name) >= user.limits().leases => {
                Err(Error::TooManyRequests)
            }
            _ => Ok(()),
        }
    }
}

impl View {
    /// Whether a rule would refuse `command` in this state, as far as that is quick to tell. Errors: NoSpace,
    /// TooManyRequests.
    pub(crate) fn require_room(&self, command: &Command, login: Option<Login>) -> Result<(), Error> {
        let state = &*self.0;
        match command {
            Command::Put(put) if state.quotas.len() > 0 && state.check_put(put).is_ok() => {
                state.require_room_for_put(put)
            }
            Command::Txn(txn) if state.quotas.len() > 0 && !state.txn_fits(txn, &mut { MARGIN }) => {
                let is_quick = Steps::within(CHECK_STEPS, |steps| {
                    state.weigh_compares(txn, steps);
                    self.weigh_changes(command, steps);
                });
                match is_quick.and_then(|()| state.resolve_txn(txn, Reads::Cached).ok()) {
                    Some(resolved) if state.is_valid_txn(txn, &resolved.branches) => {
                        state.require_room_for_txn(txn, &resolved.branches)
                    }
                    _ => Ok(()),
                }
            }
            Command::LeaseGrant { .. } => state.require_room_for_lease(self.caller(login).ok().flatten()),
            _ => Ok(()),
        }
    }
}
