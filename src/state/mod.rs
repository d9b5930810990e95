//! The replicated state machine: [`State::apply`] applies one command of the Raft log.
//!
//! Deterministic: the result depends only on the state and the command, so all members that apply the
//! same log have the same state. No time, I/O or randomness: the stored values that a command
//! depends on are read beforehand (`resolve`). Each command that can be decoded gives a response or an error.

mod alarms;
mod apply;
pub mod auth;
mod auth_commands;
mod authorize;
mod client_table;
mod cost;
mod deferred;
mod digest;
mod downgrade;
mod fingerprint;
pub(crate) mod format_1;
mod growth;
pub(crate) mod insight;
#[cfg(any(test, mutants))]
mod invariants;
pub mod lease;
mod lease_commands;
pub mod members;
#[cfg(mutants)]
#[path = "../mutants/state.rs"]
mod mutants;
pub mod mvcc;
mod preview;
mod raise;
mod range_walk;
mod resolve;
mod restore;
mod safeguards;
mod slow_changes;
mod tenants;
mod txn;
pub(crate) mod v2;
mod v2_commands;
mod view;
pub mod watch;

#[cfg(test)]
mod tests;

pub use alarms::Alarms;
pub(crate) use cost::{Cost, MANY_KEYS};
pub(crate) use growth::Growth;
pub use members::Members;
#[cfg(mutants)]
pub use mutants::{Tamper, state_behind};
pub(crate) use mvcc::resident_bytes;
pub use mvcc::{CompactionStep, HashKv, is_cut};
pub(crate) use preview::{Preview, ReadSet};
pub use range_walk::RangeWalk;
pub(crate) use resolve::{Resolved, reads_values};
pub use restore::RestoreError;
pub(crate) use v2_commands::Logged;
pub use view::View;

use std::sync::Arc;

use client_table::ClientTable;
use digest::Accumulators;
use tenants::{LeaseOwners, Quotas};

use crate::types::{
    Alarm, AuthRecord, Digest, Disposal, Downgrade, Error, Event, Hold, KeyValue, LeaseId, Member, Response,
    RetryRecord, Rules, Safeguards, UserId, limits,
};
use auth::Auth;
use lease::Leases;
use mvcc::{DeferredRange, Store};

/// The whole replicated state. A clone copies a few pointers. While no clone exists, `apply` changes
/// the state in place.
#[derive(Clone, Debug)]
pub struct State {
    store: Store,
    /// Invariant: a live record that names a lease is attached to it, and no other record is.
    leases: Leases,
    members: Members,
    clients: ClientTable,
    auth: Auth,
    alarms: Alarms,
    /// Version of the state machine's semantics. `limits::MIN_LEVEL` in a new cluster. The
    /// leader raises it once all members support the next one. Members refuse a checkpoint or peer whose level they
    /// do not support.
    level: u32,
    /// The downgrade in progress.
    downgrade: Option<Downgrade>,
    /// Invariant: it is empty below `limits::SAFEGUARDS_LEVEL`.
    safeguards: Arc<Safeguards>,
    /// Invariant: these two are empty below that level too. Each quota counts the records of its prefix.
    quotas: Quotas,
    lease_owners: LeaseOwners,
    /// Invariant: the sum covers all fields above. Each change of a field updates it.
    accumulators: Accumulators,
    /// See [`State::take_touched_leases`].
    touched_leases: Vec<LeaseId>,
    /// Has a digest of its own. Invariant: it is unused below `limits::V2_LEVEL`.
    v2: Arc<v2::Store>,
    /// See [`State::take_v2_changes`].
    v2_changes: Vec<v2::Change>,
}

/// The result of one command.
#[derive(Clone, Debug)]
pub struct Applied {
    /// The response to the client. An error means that the command changed nothing.
    pub response: Result<Response, Error>,
    /// The store's revision after the command (`header.revision`).
    pub revision: i64,
    /// The changes in revision order. They have one main revision, or one for each lease that a tick
    /// expired.
    pub events: Vec<Event>,
    /// Ranges of a transaction that are not read yet. [`Applied::read_ranges`] puts them into the response.
    pub ranges: Vec<DeferredRange>,
}

/// The state without its records and leases, which are stored separately.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateMeta {
    /// The newest revision, 1 in an empty store.
    pub revision: i64,
    /// The compact revision, -1 before the first compaction.
    pub compact_revision: i64,
    /// Version of the state machine's semantics.
    pub level: u32,
    /// The downgrade in progress.
    pub downgrade: Option<Downgrade>,
    /// The lease clock in milliseconds.
    pub lease_clock: u64,
    /// The term of the last lease tick.
    pub lease_term: u64,
    /// The members, by id.
    pub members: Vec<Member>,
    /// Ids of the removed members, in order.
    pub removed_members: Vec<u64>,
    /// The last numbered write of each client, by client.
    pub retries: Vec<RetryRecord>,
    /// Users and roles.
    pub auth: AuthRecord,
    /// The active alarms, by kind and member.
    pub alarms: Vec<Alarm>,
    /// The state that came with level 5.
    pub safeguards: Safeguards,
    /// Quotas and limits.
    pub rules: Rules,
    /// The digest's sum over live records, leases and the parts above.
    pub sum: Digest,
    /// The digest's chain over all events and compactions.
    pub chain: Digest,
}

impl Default for State {
    fn default() -> Self {
        State::new()
    }
}

impl State {
    /// The state of a new cluster: revision 1, no keys.
    pub fn new() -> State {
        State {
            store: Store::default(),
            leases: Leases::default(),
            members: Members::default(),
            clients: ClientTable::default(),
            auth: Auth::default(),
            alarms: Alarms::default(),
            level: limits::MIN_LEVEL,
            downgrade: None,
            safeguards: Arc::default(),
            quotas: Quotas::default(),
            lease_owners: LeaseOwners::default(),
            accumulators: Accumulators::default(),
            touched_leases: Vec::new(),
            v2: Arc::default(),
            v2_changes: Vec::new(),
        }
    }

    /// An immutable copy for readers. Takes constant time, but the next change copies what it touches,
    /// so take one view per batch of commands.
    pub fn view(&self) -> View {
        View::new(self.clone())
    }

    /// The newest revision, 1 in an empty store.
    pub fn revision(&self) -> i64 {
        self.store.revision()
    }

    /// The oldest readable revision; -1 before the first compaction, as in etcd.
    pub fn compact_revision(&self) -> i64 {
        self.store.compact_revision()
    }

    /// Version of the state machine's semantics.
    pub fn level(&self) -> u32 {
        self.level
    }

    /// The member list.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// The leases.
    pub fn leases(&self) -> &Leases {
        &self.leases
    }

    /// The name of a user; empty if there is none.
    pub(crate) fn user_name(&self, id: Option<UserId>) -> &str {
        id.and_then(|id| self.auth.user_by_id(id)).map_or("", |user| &user.name)
    }

    /// The active alarms.
    pub fn alarms(&self) -> &Alarms {
        &self.alarms
    }

    /// One step of physical compaction: examines up to `max_records` records.
    pub fn remove_compacted(&mut self, max_records: usize) -> CompactionStep {
        self.remove_compacted_into(max_records, drop)
    }

    /// The same, and passes each removed record that may have a value to `take`.
    pub(crate) fn remove_compacted_into(
        &mut self,
        max_records: usize,
        mut take: impl FnMut(KeyValue),
    ) -> CompactionStep {
        let (quotas, compact_revision) = (&mut self.quotas, self.store.compact_revision());
        self.store.remove_compacted_into(max_records, |record| {
            quotas.forget_version(record.key(), compact_revision);
            take(record);
        })
    }

    /// Whether the records that the compactions up to `revision` have made dead are removed.
    pub(crate) fn has_removed_up_to(&self, revision: i64) -> bool {
        self.store.has_removed_up_to(revision)
    }

    /// Gives `hold` to the views from now on. Earlier views keep nothing that is written later.
    pub(crate) fn set_hold(&mut self, hold: Hold) {
        std::mem::replace(&mut self.store.hold, hold).limit_to(self.revision());
    }

    /// Frees the copies of this state that have grown old.
    pub(crate) fn disposal(&mut self) -> &mut Disposal {
        &mut self.store.disposal
    }

    /// The leases that changed since the last call, for the next checkpoint. In order of change, with
    /// repetitions.
    pub fn take_touched_leases(&mut self) -> Vec<LeaseId> {
        std::mem::take(&mut self.touched_leases)
    }

    /// The state without its records and leases. Visits all users and roles.
    pub fn meta(&self) -> StateMeta {
        StateMeta {
            revision: self.revision(),
            compact_revision: self.compact_revision(),
            level: self.level,
            downgrade: self.downgrade,
            lease_clock: self.leases.clock(),
            lease_term: self.leases.term(),
            members: self.members.iter().cloned().collect(),
            removed_members: self.members.removed().collect(),
            retries: self.clients.iter().cloned().collect(),
            auth: self.auth.record(),
            alarms: self.alarms.iter().copied().collect(),
            safeguards: self.safeguards().clone(),
            rules: self.rules(),
            sum: self.stored_sum(),
            chain: self.accumulators.chain,
        }
    }
}
