//! Restores the state from a checkpoint or a snapshot.

use super::client_table::ClientTable;
use super::digest::{self, Accumulators};
use super::{Alarms, State, StateMeta};
use crate::state::auth::Auth;
use crate::state::lease::Leases;
use crate::state::members::Members;
use crate::state::mvcc::{BadHistory, Store};
use crate::types::{Digest, KeyValue, LeaseId, LeaseRecord, Revision, limits};

/// An error in a restored state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The records are not a valid history.
    #[error("{0}")]
    History(BadHistory),
    /// This build does not support the state's level.
    #[error(
        "state machine version {0} is not in {min}..={max}, the versions of this build",
        min = limits::MIN_LEVEL,
        max = limits::MAX_LEVEL
    )]
    Level(u32),
    /// A lease, member or client with this id, or the alarm of a member, is repeated or invalid.
    #[error("lease, member, alarm or client {0:x} is duplicated or invalid")]
    Entry(i64),
    /// A user or role with this name is repeated or invalid.
    #[error("user or role {0:?} is duplicated or invalid")]
    Auth(String),
    /// The quota of this prefix, or the limits of this user, are invalid.
    #[error("the quota or limit of {0:?} is invalid")]
    Rule(String),
    /// A record names a lease that does not exist.
    #[error(
        "the record at revision {}.{} refers to lease {lease:x}, which does not exist",
        record.main,
        record.sub
    )]
    Lease {
        /// The record's revision.
        record: Revision,
        /// The lease it names.
        lease: LeaseId,
    },
    /// The digest's sum over the restored state differs from the stored one.
    #[error("digest sum {restored:032x} of the restored state does not match the stored {stored:032x}")]
    Sum {
        /// The stored sum.
        stored: Digest,
        /// The sum over the restored state.
        restored: Digest,
    },
}

impl State {
    /// Restores the state. `records` are in revision order and may include compacted ones, which
    /// [`State::remove_compacted`] then removes and reports again.
    pub fn restore(
        meta: StateMeta,
        leases: impl IntoIterator<Item = LeaseRecord>,
        records: impl Iterator<Item = KeyValue>,
    ) -> Result<State, RestoreError> {
        let (stored, chain) = (meta.sum, meta.chain);
        let (mut state, restored) = State::assemble(meta, leases, records)?;
        if restored != stored {
            return Err(RestoreError::Sum { stored, restored });
        }
        state.accumulators = Accumulators { sum: stored, chain };
        state.rehash_auth();
        Ok(state)
    }

    /// The first state of a cluster that begins with the data of another one. The digest in `meta` does not count.
    pub fn import(
        meta: StateMeta,
        leases: impl IntoIterator<Item = LeaseRecord>,
        records: impl Iterator<Item = KeyValue>,
    ) -> Result<State, RestoreError> {
        let mut accumulators = Accumulators::default();
        let records = records.inspect(|record| accumulators.chain_event(digest::record(record)));
        let (mut state, sum) = State::assemble(meta, leases, records)?;
        state.accumulators = Accumulators { sum, ..accumulators };
        state.rehash_auth();
        Ok(state)
    }

    /// The state without its digest, and the digest's sum as it is stored.
    fn assemble(
        meta: StateMeta,
        leases: impl IntoIterator<Item = LeaseRecord>,
        records: impl Iterator<Item = KeyValue>,
    ) -> Result<(State, Digest), RestoreError> {
        let mut state = State::new();
        (state.level, state.downgrade) = (meta.level, meta.downgrade);
        if !(limits::MIN_LEVEL..=limits::MAX_LEVEL).contains(&meta.level) {
            return Err(RestoreError::Level(meta.level));
        }
        state.safeguards = meta.safeguards.into();
        state.leases =
            Leases::restore(meta.lease_clock, meta.lease_term, leases).map_err(RestoreError::Entry)?;
        state.members = Members::restore(meta.members, meta.removed_members)
            .map_err(|id| RestoreError::Entry(id.cast_signed()))?;
        state.clients = ClientTable::restore(meta.retries).map_err(RestoreError::Entry)?;
        state.auth = Auth::restore(meta.auth).map_err(RestoreError::Auth)?;
        state.alarms =
            Alarms::restore(meta.alarms).map_err(|member| RestoreError::Entry(member.cast_signed()))?;
        let (mut sum, mut unattached): (Digest, _) = (0, None);
        let leases = &mut state.leases;
        let live = |record: &KeyValue| {
            if !leases.attach(record) {
                let lease = record.fields().lease;
                unattached.get_or_insert(RestoreError::Lease { record: record.revision(), lease });
            }
            sum = sum.wrapping_add(digest::record(record));
        };
        state.store = Store::restore(meta.revision, meta.compact_revision, records, live)
            .map_err(RestoreError::History)?;
        if let Some(error) = unattached {
            return Err(error);
        }
        state.restore_rules(meta.rules)?;
        let sum = state.sum_without_records().wrapping_add(sum);
        Ok((state, sum))
    }
}
