//! The model's state after each committed entry.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;
use std::sync::Arc;

use etched::runtime::Observation;
use etched::types::{LeaseTick, LogPosition, RequestId};
use etched_testkit::model::{Alarms, Model};
use etched_testkit::users::{Change, Users};

use super::{Image, LeaseTable};
use crate::history::LeaseChange;
use crate::operation::OpId;

/// The state after one entry, without the keys. The model has those for every revision.
#[derive(Clone, Debug, Default)]
pub struct Moment {
    pub position: LogPosition,
    /// True time at which the first member applied the entry.
    pub time_ns: u64,
    pub revision: i64,
    pub compact_revision: i64,
    pub leases: Arc<LeaseTable>,
    pub users: Arc<Users>,
    pub alarms: Alarms,
}

/// A whole state.
#[derive(Clone, Debug)]
pub struct ModelState {
    pub store: Model,
    pub moment: Moment,
}

impl ModelState {
    /// The state at `moment` in the history of `model`.
    pub fn at(model: &Model, moment: &Moment) -> ModelState {
        let leases = moment.leases.by_id.iter().map(|(id, lease)| (*id, lease.ttl));
        let mut store = model.rewound(moment.revision, moment.compact_revision, leases);
        store.set_alarms(moment.alarms);
        ModelState { store, moment: moment.clone() }
    }

    /// The first state of a new cluster that is restored from this one. `verified` has the deadlines of the leases,
    /// which a restore may round.
    pub fn restored(self, verified: &Image) -> ModelState {
        let (mut store, users) = (self.store, self.moment.users);
        store.set_alarms(Alarms::default());
        let moment = Moment {
            revision: store.revision(),
            compact_revision: store.compact_revision(),
            leases: Arc::new(verified.leases.clone()),
            users,
            ..Moment::default()
        };
        ModelState { store, moment }
    }
}

#[derive(Debug, Default)]
pub struct Ledger {
    /// By index.
    moments: BTreeMap<u64, Moment>,
    leases: Arc<LeaseTable>,
    /// By index. A member reports the ticks of a batch before any of its entries.
    ticks: BTreeMap<u64, LeaseTick>,
    users: Arc<Users>,
    /// The highest index at which a member has installed a snapshot.
    pub last_installed: u64,
    /// The member ids in each membership that a log has had.
    memberships: BTreeSet<BTreeSet<u64>>,
    /// Changes of users by operation, and those that were proposed. The log has only the hashes of their passwords.
    requested: BTreeMap<OpId, Change>,
    pub(super) proposed: BTreeMap<RequestId, Change>,
}

impl Ledger {
    /// The ledger of a cluster whose log continues after `first`.
    pub fn beginning_with(first: &Moment) -> Ledger {
        Ledger {
            moments: BTreeMap::from([(first.position.index, Moment { time_ns: 0, ..first.clone() })]),
            last_installed: first.position.index,
            leases: first.leases.clone(),
            users: first.users.clone(),
            ..Ledger::default()
        }
    }

    pub fn change_requested(&mut self, op: OpId, change: &Change) {
        self.requested.insert(op, change.clone());
    }

    pub fn observe(&mut self, observation: &Observation) {
        match observation {
            Observation::LeaseTicked { index, term, clock_ms, renewed, .. } if self.is_new(*index) => {
                self.ticks
                    .insert(*index, LeaseTick { term: *term, clock_ms: *clock_ms, renewed: renewed.clone() });
            }
            Observation::Proposed { request_id, trace: Some(op) } => {
                self.proposed.extend(self.requested.get(op).map(|change| (*request_id, change.clone())));
            }
            Observation::Membership(members) if !members.is_empty() => {
                self.memberships.insert(members.iter().map(|member| member.id).collect());
            }
            Observation::SnapshotInstalled { position, .. } => {
                self.last_installed = self.last_installed.max(position.index)
            }
            _ => {}
        }
    }

    /// The entry at `position` was replayed. Only the first report of each index counts.
    pub fn applied(
        &mut self,
        time_ns: u64,
        position: LogPosition,
        (model, users): (&Model, &Users),
        changes: &[LeaseChange],
    ) {
        if !self.is_new(position.index) {
            return;
        }
        if let Some(tick) = self.ticks.remove(&position.index) {
            Arc::make_mut(&mut self.leases).tick(tick.term, tick.clock_ms, &tick.renewed);
        }
        for change in changes {
            let leases = Arc::make_mut(&mut self.leases);
            match *change {
                LeaseChange::Granted(id, ttl) => leases.grant(id, ttl),
                LeaseChange::Ended(id) => drop(leases.by_id.remove(&id)),
            }
        }
        if (users.revision(), users.is_enabled()) != (self.users.revision(), self.users.is_enabled()) {
            self.users = Arc::new(users.clone());
        }
        let moment = Moment {
            position,
            time_ns,
            revision: model.revision(),
            compact_revision: model.compact_revision(),
            leases: self.leases.clone(),
            users: self.users.clone(),
            alarms: model.alarms(),
        };
        self.moments.insert(position.index, moment);
    }

    fn is_new(&self, index: u64) -> bool {
        self.moments.last_key_value().is_none_or(|(last, _)| *last < index)
    }

    pub fn at(&self, index: u64) -> Option<&Moment> {
        self.moments.get(&index)
    }

    pub fn range(&self, indexes: impl RangeBounds<u64>) -> impl DoubleEndedIterator<Item = &Moment> {
        self.moments.values().filter(move |moment| indexes.contains(&moment.position.index))
    }

    /// The index of the last entry that was applied at true time `time_ns`.
    pub fn index_at(&self, time_ns: u64) -> Option<u64> {
        self.range(..).rfind(|moment| moment.time_ns <= time_ns).map(|moment| moment.position.index)
    }

    /// The ids of the members, if they have never changed.
    pub(super) fn constant_members(&self) -> Option<&BTreeSet<u64>> {
        self.memberships.first().filter(|_| self.memberships.len() == 1)
    }
}
