//! The digest of the replicated state. All members that have applied the same log have the same one,
//! whatever the progress of their physical compaction.
//!
//! It combines four parts:
//! - a sum (mod 2^128) of hashes of live records, leases, members, clients, users, roles, alarms, safeguards, rules
//!   and the downgrade in progress. Each change updates it in constant time;
//! - a chain: a running hash over all events and compactions since the cluster was created;
//! - a hash of the scalars: revision, compact revision, level, lease clock and its term;
//! - the digest of the v2 store.
//!
//! Before level 5, a role with its permissions, and a user with its roles, have one hash. The sum in checkpoints and
//! snapshots has that form at every level.

pub(super) mod format_1;
mod hash;

pub(super) use hash::{alarm, lease, record, retry};

use super::State;
use crate::state::auth::Auth;
use crate::state::members::Members;
use crate::types::limits::SAFEGUARDS_LEVEL;
use crate::types::{Digest, Downgrade, Hasher, Safeguards, Subject};

/// The parts of the digest that are updated with each change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Accumulators {
    pub sum: Digest,
    pub chain: Digest,
}

impl Accumulators {
    /// Adds the hash of a value to the sum.
    pub fn add(&mut self, hash: Digest) {
        self.sum = self.sum.wrapping_add(hash);
    }

    /// Removes the hash of a value from the sum.
    pub fn remove(&mut self, hash: Digest) {
        self.sum = self.sum.wrapping_sub(hash);
    }

    /// Appends an event to the chain. `record` is the hash of its record.
    pub fn chain_event(&mut self, record: Digest) {
        let mut hasher = Hasher::new(Subject::Event);
        hasher.digest(self.chain);
        hasher.digest(record);
        self.chain = hasher.finish();
    }

    /// Appends a compaction to the chain.
    pub fn chain_compaction(&mut self, revision: i64) {
        let mut hasher = Hasher::new(Subject::Compaction);
        hasher.digest(self.chain);
        hasher.number(revision);
        self.chain = hasher.finish();
    }

    fn digest(&self, scalars: &Scalars) -> Digest {
        let mut hasher = Hasher::new(Subject::State);
        hasher.number(scalars.revision);
        hasher.number(scalars.compact_revision);
        hasher.word(u64::from(scalars.level));
        hasher.word(scalars.lease_clock);
        hasher.word(scalars.lease_term);
        hasher.digest(self.chain);
        self.sum.wrapping_add(hasher.finish())
    }
}

struct Scalars {
    revision: i64,
    compact_revision: i64,
    level: u32,
    lease_clock: u64,
    lease_term: u64,
}

impl State {
    /// The digest of the state.
    pub fn digest(&self) -> Digest {
        #[cfg(mutants)]
        super::mutants::digested(self);
        self.accumulators.digest(&self.scalars()).wrapping_add(self.v2.digest())
    }

    /// Computes the digest from scratch, except for the chain, which no other data determines.
    pub fn recompute_digest(&self) -> Digest {
        let sum = self.store.all_live().map(record).fold(self.sum_without_records(), Digest::wrapping_add);
        let chain = self.accumulators.chain;
        let v2 = self.v2.rebuilt().map_or(0, |store| store.digest());
        Accumulators { sum, chain }.digest(&self.scalars()).wrapping_add(v2)
    }

    /// Makes the state differ from that of other members, as if it had applied another history. For tests.
    #[cfg(any(test, mutants))]
    pub fn diverge(&mut self) {
        self.accumulators.chain_compaction(0);
    }

    fn scalars(&self) -> Scalars {
        Scalars {
            revision: self.revision(),
            compact_revision: self.compact_revision(),
            level: self.level,
            lease_clock: self.leases.clock(),
            lease_term: self.leases.term(),
        }
    }

    /// The digest's sum over everything but records.
    pub(super) fn sum_without_records(&self) -> Digest {
        let leases = self.leases.records().map(|record| lease(&record));
        let clients = self.clients.iter().map(retry);
        let alarms = self.alarms.iter().map(alarm);
        let hashes =
            leases.chain(clients).chain(alarms).chain([self.auth.recompute_hash(), self.rules_hash()]);
        let others = auth_scalars(&self.auth).wrapping_add(members(&self.members));
        let others =
            others.wrapping_add(downgrade(self.downgrade)).wrapping_add(safeguards(&self.safeguards));
        hashes.fold(others, Digest::wrapping_add)
    }

    /// The digest's sum as it is stored. A wrong sum stays wrong. Visits all users and roles.
    pub(super) fn stored_sum(&self) -> Digest {
        self.accumulators.sum.wrapping_sub(self.auth.recompute_hash()).wrapping_add(self.auth.hash_wholes())
    }

    /// Changes users or roles, and updates the digest.
    pub(super) fn change_auth<T>(&mut self, change: impl FnOnce(&mut Auth) -> T) -> T {
        let hash =
            |auth: &Auth| auth_scalars(auth).wrapping_add(auth.hash()).wrapping_add(auth.limits_hash());
        self.accumulators.remove(hash(&self.auth));
        let result = change(&mut self.auth);
        self.accumulators.add(hash(&self.auth));
        result
    }

    /// Hashes users and roles by the rules of the state's level.
    pub(super) fn rehash_auth(&mut self) {
        let as_wholes = self.level < SAFEGUARDS_LEVEL;
        self.change_auth(|auth| auth.hash_as_wholes(as_wholes));
    }
}

/// The sum of the hashes of the member list.
pub(super) fn members(members: &Members) -> Digest {
    let hashes = members.iter().map(hash::member).chain(members.removed().map(hash::removed_member));
    hashes.fold(0, Digest::wrapping_add)
}

/// The hash of the enabled flag and the auth revisions; 0 until the first change of users or roles.
fn auth_scalars(auth: &Auth) -> Digest {
    if auth.revision() == 1 {
        return 0;
    }
    hash::auth(auth.is_enabled(), auth.enabled_revision(), auth.revision())
}

/// The hash of the downgrade in progress; 0 without one.
pub(super) fn downgrade(downgrade: Option<Downgrade>) -> Digest {
    downgrade.map_or(0, hash::downgrade)
}

/// The hash of the state that came with level 5; 0 while it is empty.
pub(super) fn safeguards(safeguards: &Safeguards) -> Digest {
    if *safeguards == Safeguards::default() { 0 } else { hash::safeguards(safeguards) }
}

#[cfg(test)]
mod tests {
    use super::{Accumulators, Scalars};

    /// Members of different builds compare digests, so this value must never change.
    #[test]
    fn digest_is_fixed() {
        let scalars = Scalars { revision: 1, compact_revision: -1, level: 1, lease_clock: 0, lease_term: 0 };
        let digest = Accumulators::default().digest(&scalars);
        assert_eq!(format!("{digest:032x}"), "47fd147454aac2bf4d9d924a61df0449");
    }
}
