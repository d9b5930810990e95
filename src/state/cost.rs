//! The [steps](Steps) that a command takes, estimated beforehand. A transaction counts as a whole, with both branches and
//! all nested ones. An estimate ends with its allowance, so it never takes long itself.

use super::{State, View};
use crate::types::{
    Command, Compare, CompareResult, CompareTarget, KeyRange, KeyValue, PutRequest, RequestOp, RuleChange,
    Steps, TxnRequest,
};

/// A command that deletes this many keys takes too long for the Raft thread.
pub(crate) const MANY_KEYS: usize = Steps::LONG / Steps::CHANGE;

/// The steps of a command's two parts. Each is exact only below [`Steps::LONG`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cost {
    compares: usize,
    changes: usize,
}

impl Cost {
    /// Whether the command is resolved on another thread.
    pub fn compares_many(self) -> bool {
        self.compares >= Steps::LONG
    }

    /// Whether it is applied there too.
    pub fn changes_many(self) -> bool {
        self.changes >= Steps::LONG
    }

    pub fn is_long(self) -> bool {
        self.compares_many() || self.changes_many()
    }

    pub fn steps(self) -> usize {
        self.compares.saturating_add(self.changes)
    }
}

impl State {
    /// What `command` may take if it is applied next.
    pub(crate) fn cost(&self, command: &Command) -> Cost {
        let [mut compares, mut changes] = [Steps::new(Steps::LONG); 2];
        if let Command::Txn(txn) = command {
            self.weigh_compares(txn, &mut compares);
        }
        self.weigh_changes(command, &mut changes);
        Cost { compares: compares.used(), changes: changes.used() }
    }

    /// The steps of a v2 command that is applied next. Exact only below [`Steps::LONG`].
    pub(crate) fn steps_of_v2(&self, command: &crate::state::v2::Command) -> usize {
        let mut steps = Steps::new(Steps::LONG);
        steps.spend_each(self.v2.costs(command));
        steps.used()
    }

    /// [`Cost::changes_many`] alone.
    pub(crate) fn may_change_many(&self, command: &Command) -> bool {
        Steps::within(Steps::LONG, |steps| self.weigh_changes(command, steps)).is_none()
    }

    pub(super) fn weigh_compares(&self, txn: &TxnRequest, steps: &mut Steps) {
        for compare in &txn.compare {
            if !steps.is_spent() {
                self.weigh_compare(compare, steps);
            }
        }
        for op in txn.ops() {
            if let RequestOp::Txn(nested) = op {
                self.weigh_compares(nested, steps);
            }
        }
    }

    fn weigh_compare(&self, compare: &Compare, steps: &mut Steps) {
        steps.spend(Steps::SEARCH);
        let is_by_value = matches!(compare.target, CompareTarget::Value(_));
        // A test for equality reads a value only if the request has a copy of it.
        let is_order =
            matches!(compare.result, CompareResult::Greater | CompareResult::Less | CompareResult::Unknown);
        if compare.range.is_single() && !(is_by_value && is_order) {
            return;
        }
        // A checksum is much faster than a hash.
        let value_bytes = |record: &KeyValue| if is_by_value { record.value_len() / 4 } else { 0 };
        let visit = |record: &KeyValue| 1 + Steps::for_bytes(record.key().len() + value_bytes(record));
        steps.spend_each(self.store.newest(&compare.range).map(visit));
    }

    fn weigh_changes(&self, command: &Command, steps: &mut Steps) {
        match command {
            _ if self.changes_many_users_or_leases(command) => steps.spend(Steps::LONG),
            Command::Put(put) => self.weigh_put(put, steps),
            Command::DeleteRange(delete) => self.weigh_delete(&delete.range, steps),
            Command::Txn(txn) => self.weigh_ops(txn, steps),
            Command::LeaseRevoke { id } => {
                steps.spend(Steps::SEARCH);
                steps.spend_each(
                    self.leases.get(*id).into_iter().flat_map(|lease| lease.keys()).map(tombstone),
                );
            }
            Command::LeaseTick(tick) => {
                let attached = self.leases.attached();
                steps.spend(Steps::SEARCH);
                if attached.keys > 0 && self.may_expire(tick) {
                    steps.spend(
                        attached.keys as usize * Steps::CHANGE
                            + Steps::for_bytes(attached.key_bytes as usize),
                    );
                }
                if self.v2.is_tick_slow(tick.clock_ms.max(self.leases.clock()), MANY_KEYS) {
                    steps.spend(Steps::LONG);
                }
            }
            Command::Rule(change)
                if let RuleChange::Quota { prefix, .. } = &**change
                    && self.quotas.get(prefix).is_none() =>
            {
                let versions =
                    self.store.range_versions(&KeyRange::of_prefix(prefix), self.compact_revision());
                steps.spend(Steps::CHANGE);
                steps.spend_each(versions.map(|_| Steps::SEARCH));
            }
            _ => steps.spend(Steps::CHANGE),
        }
    }

    fn weigh_ops(&self, txn: &TxnRequest, steps: &mut Steps) {
        steps.spend(1);
        for op in txn.ops() {
            match op {
                _ if steps.is_spent() => return,
                RequestOp::Put(put) => self.weigh_put(put, steps),
                RequestOp::DeleteRange(delete) => self.weigh_delete(&delete.range, steps),
                RequestOp::Txn(nested) => self.weigh_ops(nested, steps),
                // Apply reads only single keys.
                RequestOp::Range(_) => steps.spend(Steps::CHANGE),
            }
        }
    }

    /// The bytes of a request do not count, because their number has a limit of its own.
    fn weigh_put(&self, put: &PutRequest, steps: &mut Steps) {
        let kept = put.ignore_value.then(|| self.store.get(&put.key)).flatten();
        steps.spend(Steps::CHANGE + Steps::for_bytes(kept.map_or(0, KeyValue::value_len)));
    }

    fn weigh_delete(&self, range: &KeyRange, steps: &mut Steps) {
        if range.is_single() {
            return steps.spend(Steps::CHANGE);
        }
        steps.spend(Steps::SEARCH);
        steps.spend_each(self.store.newest(range).map(tombstone));
    }
}

/// The steps of deleting the key of `record`. A deleted key counts the same, because a delete has to pass it several times.
fn tombstone(record: &KeyValue) -> usize {
    Steps::CHANGE + Steps::for_bytes(record.key().len())
}

impl View {
    /// Spends the steps that the compares of `txn` may take.
    pub(crate) fn weigh_compares(&self, txn: &TxnRequest, steps: &mut Steps) {
        self.0.weigh_compares(txn, steps);
    }

    /// Spends the steps that the changes of `command` may take.
    pub(crate) fn weigh_changes(&self, command: &Command, steps: &mut Steps) {
        self.0.weigh_changes(command, steps);
    }
}
