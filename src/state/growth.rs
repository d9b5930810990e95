//! The memory that a command takes when it is applied, estimated beforehand. Only reads the state.
//!
//! A small command can take much: a delete adds a tombstone for each key, and frees nothing until a compaction.
//!
//! The proposer checks the estimate against every voter's memory. Every member checks it again before applying the
//! command, and waits if necessary.

use super::{State, View};
use crate::state::auth::Auth;
use crate::state::lease::Lease;
use crate::types::limits::RECORD_OVERHEAD_BYTES;
use crate::types::{
    Caller, Command, Envelope, KeyRange, KeySet, KeyValue, LeaseId, Login, PutRequest, Reads, RequestOp,
    TxnRequest,
};

/// A record besides its key and value: its header, its places in the history and the index, the copies of the index
/// that older views cause, and its event.
const RECORD_BYTES: u64 = 288;

/// An upper estimate of what a command takes, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Growth {
    /// For new values, leases, users and roles.
    pub puts: u64,
    /// For tombstones.
    pub deletes: u64,
    /// The part of `deletes` that [`View::expiry_bytes`] includes.
    pub leased: u64,
}

/// Memory of `count` records with `data_bytes` in all. Allocators round sizes up by a quarter at most.
fn records_bytes(count: u64, data_bytes: u64) -> u64 {
    count * RECORD_BYTES + data_bytes + data_bytes / 4
}

impl Growth {
    /// The most that `command` can take in any state. `None` if only the state tells.
    pub fn at_most(command: &Command) -> Option<Growth> {
        let mut growth = Growth::default();
        match command {
            Command::Put(put) => growth.add_put(put)?,
            Command::DeleteRange(delete) => growth.add_delete(&delete.range)?,
            Command::Txn(txn) => growth.add_txn(txn)?,
            Command::LeaseGrant { .. } => growth.puts = RECORD_BYTES,
            Command::LeaseRevoke { .. } | Command::LeaseTick(_) => return None,
            Command::Auth(command) if Auth::may_grow(command) => return None,
            _ => {}
        }
        Some(growth)
    }

    /// The most that a command of the v2 API can take. Its deletes leave no tombstones.
    pub fn of_v2(command: &crate::state::v2::Command) -> Growth {
        let bytes = command.space_bytes() as u64;
        Growth { puts: records_bytes(bytes.min(1), bytes), ..Growth::default() }
    }

    /// What the puts of a store with `resident_bytes` count as.
    pub fn of_store(records: u64, resident_bytes: u64) -> u64 {
        records_bytes(records, resident_bytes)
            .saturating_sub(records_bytes(0, records * RECORD_OVERHEAD_BYTES))
    }

    /// Puts and deletes together.
    pub fn bytes(self) -> u64 {
        self.puts + self.deletes
    }

    fn add_put(&mut self, put: &PutRequest) -> Option<()> {
        mutant!(PutsOutrunReadings => return Some(()));
        self.puts += records_bytes(1, (put.key.len() + put.value.len()) as u64);
        (!put.ignore_value).then_some(())
    }

    fn add_delete(&mut self, range: &KeyRange) -> Option<()> {
        self.deletes += records_bytes(1, range.key.len() as u64);
        range.is_single().then_some(())
    }

    fn add_txn(&mut self, txn: &TxnRequest) -> Option<()> {
        txn.ops().try_for_each(|op| match op {
            RequestOp::Put(put) => self.add_put(put),
            RequestOp::DeleteRange(delete) => self.add_delete(&delete.range),
            RequestOp::Txn(nested) => self.add_txn(nested),
            RequestOp::Range(_) => Some(()),
        })
    }

    fn add_tombstone(&mut self, record: &KeyValue) {
        mutant!(TombstonesNotCounted => return);
        let bytes = records_bytes(1, record.key().len() as u64);
        self.deletes += bytes;
        self.leased += if record.fields().lease == 0 { 0 } else { bytes };
    }
}

/// Which branches of a transaction count.
#[derive(Clone, Copy)]
enum Branches {
    /// Those that run in this state, unless that depends on a value that is not in memory.
    Chosen,
    /// All, because the state may change first.
    Both,
}

/// Adds up the operations of one command.
struct Estimate<'a> {
    state: &'a State,
    branches: Branches,
    growth: Growth,
    /// A key is deleted once, however many ranges contain it.
    deleted: KeySet,
}

impl Estimate<'_> {
    fn put(&mut self, put: &PutRequest) {
        mutant!(PutsOutrunReadings => return);
        let kept = put.ignore_value.then(|| self.state.store.get(&put.key)).flatten();
        let value = kept.map_or(put.value.len(), |record| record.value_len());
        // A value that is read from the disk is in memory beside its copy until the command ends.
        let loaded = kept.and_then(KeyValue::summary).map_or(0, |summary| summary.length as usize);
        self.growth.puts += records_bytes(1, (put.key.len() + value + loaded) as u64);
    }

    fn txn(&mut self, txn: &TxnRequest) {
        let succeeds = match self.branches {
            Branches::Both => None,
            Branches::Chosen => self.state.succeeds(txn, Reads::Cached).ok(),
        };
        let (success, failure) = match succeeds {
            None => (&txn.success[..], &txn.failure[..]),
            Some(true) => (&txn.success[..], &[][..]),
            Some(false) => (&[][..], &txn.failure[..]),
        };
        for op in success.iter().chain(failure) {
            match op {
                RequestOp::Put(put) => self.put(put),
                RequestOp::DeleteRange(delete) => self.deleted.insert(&delete.range),
                RequestOp::Txn(nested) => self.txn(nested),
                RequestOp::Range(_) => {}
            }
        }
    }

    fn end_lease(&mut self, id: LeaseId) {
        mutant!(TombstonesNotCounted => return);
        let attached = self.state.leases.get(id).map(Lease::attached).unwrap_or_default();
        let bytes = records_bytes(attached.keys, attached.key_bytes);
        self.growth.deletes += bytes;
        self.growth.leased += bytes;
    }

    fn of(mut self, command: &Command) -> Growth {
        match command {
            Command::Put(put) => self.put(put),
            Command::DeleteRange(delete) => self.deleted.insert(&delete.range),
            Command::Txn(txn) => self.txn(txn),
            Command::LeaseRevoke { id } => self.end_lease(*id),
            Command::LeaseTick(tick) => {
                self.state.expiring(tick).into_iter().for_each(|id| self.end_lease(id))
            }
            Command::Auth(command) => self.growth.puts = self.state.auth.space_bytes(command),
            other => return Growth::at_most(other).unwrap_or_default(),
        }
        for range in self.deleted.ranges() {
            self.state.store.live(&range).for_each(|record| self.growth.add_tombstone(record));
        }
        self.growth
    }
}

impl State {
    /// What `envelope` takes if it is applied next. Examines all keys that it deletes.
    pub(crate) fn growth(&self, envelope: &Envelope) -> Growth {
        let Envelope { caller, client, command, .. } = envelope;
        match self.refuse_by_alarm(command) {
            Ok(()) => self.estimate(*caller, *client, command, Branches::Chosen),
            Err(_) => Growth::default(),
        }
    }

    /// For a command that only deletes, and too many keys to examine quickly: what deleting all keys would take.
    pub(crate) fn growth_bound(&self, command: &Command) -> Option<Growth> {
        let only_deletes = !matches!(command, Command::LeaseTick(_)) && command.space_bytes() == 0;
        let deletes = records_bytes(self.store.live_key_count() as u64, self.store.resident_bytes());
        (only_deletes && self.may_change_many(command)).then_some(Growth { deletes, ..Growth::default() })
    }

    fn estimate(
        &self,
        caller: Option<Caller>,
        client: Option<(u64, u64)>,
        command: &Command,
        branches: Branches,
    ) -> Growth {
        let user = caller.map_or(0, |caller| caller.user);
        let is_repeated =
            client.is_some_and(|(id, number)| self.clients.sequence((user, id)) >= Some(number));
        if is_repeated || self.permit_command(caller, command).is_err() {
            return Growth::default();
        }
        Estimate { state: self, branches, growth: Growth::default(), deleted: KeySet::default() }.of(command)
    }
}

impl View {
    /// What a command takes if it is proposed now. Nothing if it is not permitted, so that the estimate tells a user
    /// nothing about the keys of others.
    pub(crate) fn growth(
        &self,
        command: &Command,
        login: Option<Login>,
        client: Option<(u64, u64)>,
    ) -> Growth {
        let estimate = |caller| self.0.estimate(caller, client, command, Branches::Both);
        self.caller(login).map_or(Growth::default(), estimate)
    }

    /// What the expiry of all leases takes.
    pub(crate) fn expiry_bytes(&self) -> u64 {
        let attached = self.leases().attached();
        records_bytes(attached.keys, attached.key_bytes)
    }
}
