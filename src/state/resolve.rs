//! What a command needs of stored values, which may be on the disk: the outcomes of its compares (etcd:T5–T7), and the
//! values that its puts keep. It is found before anything changes, so a command never fails halfway for want of a value.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::{State, View};
use crate::types::{
    Command, Compare, CompareResult, CompareTarget, Envelope, KeyValue, KeyValueFields, Login, PutRequest,
    Reads, RequestOp, Revision, Steps, TxnRequest, Unread, Value, limits,
};

/// Valid for one command and the state that it was resolved in.
#[derive(Clone, Debug, Default)]
pub(crate) struct Resolved {
    /// For a transaction and its nested ones, in the order of execution: whether the compares held.
    pub(super) branches: Vec<bool>,
    /// Loaded copies of the records whose values are kept.
    kept: BTreeMap<Revision, KeyValue>,
}

impl Resolved {
    /// The bytes that the command copies from stored values.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.kept.values().map(|record| record.value_len() as u64).sum()
    }

    /// The value of a record that a put with `ignore_value` replaces.
    pub(super) fn kept_value<'a>(&'a self, record: &'a KeyValue) -> Value<'a> {
        let loaded = self.kept.get(&record.revision());
        loaded.unwrap_or(record).cached().expect("it was resolved, or written by the same transaction")
    }
}

impl State {
    /// Resolves `envelope` for [`State::apply_resolved`]. One that is not executed examines no key and reads nothing.
    pub(crate) fn resolve(&self, envelope: &Envelope, reads: Reads) -> Result<Resolved, Unread> {
        let (mut resolved, is_executed) = (Resolved::default(), || self.unexecuted(envelope).is_none());
        match &envelope.command {
            Command::Put(put) if put.ignore_value && is_executed() => {
                self.resolve_put(put, reads, &mut resolved)?
            }
            Command::Txn(txn) if is_executed() => return self.resolve_txn(txn, reads),
            _ => {}
        }
        Ok(resolved)
    }

    /// Evaluates all compares before any operation runs (etcd:T7, etcd:T10). Has no branches if `request` is too deep.
    pub(super) fn resolve_txn(&self, request: &TxnRequest, reads: Reads) -> Result<Resolved, Unread> {
        let mut resolved = Resolved::default();
        if is_within_depth(request, limits::MAX_TXN_DEPTH) {
            self.evaluate(request, reads, &mut resolved)?;
        }
        Ok(resolved)
    }

    fn evaluate(&self, request: &TxnRequest, reads: Reads, resolved: &mut Resolved) -> Result<(), Unread> {
        let succeeded = self.succeeds(request, reads)?;
        resolved.branches.push(succeeded);
        branch(request, succeeded).iter().try_for_each(|op| match op {
            RequestOp::Txn(nested) => self.evaluate(nested, reads, resolved),
            RequestOp::Put(put) => self.resolve_put(put, reads, resolved),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => Ok(()),
        })
    }

    fn resolve_put(&self, put: &PutRequest, reads: Reads, resolved: &mut Resolved) -> Result<(), Unread> {
        if let Some(record) = put.ignore_value.then(|| self.store.get(&put.key)).flatten() {
            resolved.kept.insert(record.revision(), record.load(reads)?);
        }
        Ok(())
    }

    /// Whether the transaction's own compares hold.
    pub(super) fn succeeds(&self, request: &TxnRequest, reads: Reads) -> Result<bool, Unread> {
        all(&request.compare, |compare| self.holds(compare, reads))
    }

    /// Whether a compare holds for every key in its range; for an empty range, whether it holds for a
    /// missing key (etcd:T5, etcd:T6).
    fn holds(&self, compare: &Compare, reads: Reads) -> Result<bool, Unread> {
        let mut records = self.store.live(&compare.range).peekable();
        if records.peek().is_none() {
            return Ok(order_by_fields(&compare.target, KeyValueFields::default())
                .is_some_and(|order| is_wanted(compare.result, order)));
        }
        all(records, |record| satisfies(compare, record, reads))
    }
}

impl View {
    /// The records whose values are only on the disk, and that `command` may need. All compares and branches count,
    /// because earlier entries can change its path. None if `login` may not send it. The result is void if `steps` end.
    pub(crate) fn cold_values_for(
        &self,
        command: &Command,
        login: Option<Login>,
        steps: &mut Steps,
    ) -> Vec<KeyValue> {
        if let Command::Txn(txn) = command {
            self.0.weigh_compares(txn, steps);
        }
        let uses = value_uses(command);
        steps.spend(uses.len() * Steps::SEARCH);
        if steps.is_spent() || self.permit_command(login, command).is_err() {
            return Vec::new();
        }
        let mut cold = BTreeMap::new();
        let mut note = |record: &KeyValue| _ = cold.insert(record.revision(), record.clone());
        for used in uses {
            match used {
                ValueUse::Kept(put) => {
                    self.0.store.get(&put.key).into_iter().filter(|it| it.is_cold()).for_each(&mut note)
                }
                ValueUse::Compared(compare) => {
                    let compared = self.0.store.live(&compare.range);
                    compared
                        .filter(|it| it.is_cold() && !differs_by_checksum(compare, it))
                        .for_each(&mut note);
                }
            }
        }
        cold.into_values().collect()
    }
}

/// A part of a command that depends on stored values.
enum ValueUse<'a> {
    Kept(&'a PutRequest),
    Compared(&'a Compare),
}

/// Those of all branches.
fn value_uses(command: &Command) -> Vec<ValueUse<'_>> {
    fn in_txn<'a>(txn: &'a TxnRequest, uses: &mut Vec<ValueUse<'a>>) {
        let by_value = txn.compare.iter().filter(|compare| matches!(compare.target, CompareTarget::Value(_)));
        uses.extend(by_value.map(ValueUse::Compared));
        for op in txn.ops() {
            match op {
                RequestOp::Put(put) if put.ignore_value => uses.push(ValueUse::Kept(put)),
                RequestOp::Txn(nested) => in_txn(nested, uses),
                RequestOp::Put(_) | RequestOp::Range(_) | RequestOp::DeleteRange(_) => {}
            }
        }
    }
    let mut uses = Vec::new();
    match command {
        Command::Put(put) if put.ignore_value => uses.push(ValueUse::Kept(put)),
        Command::Txn(txn) if is_within_depth(txn, limits::MAX_TXN_DEPTH) => in_txn(txn, &mut uses),
        _ => {}
    }
    uses
}

/// Whether `command` may depend on stored values.
pub(crate) fn reads_values(command: &Command) -> bool {
    !value_uses(command).is_empty()
}

pub(super) fn branch(request: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    if succeeded { &request.success } else { &request.failure }
}

fn all<T>(
    items: impl IntoIterator<Item = T>,
    holds: impl FnMut(T) -> Result<bool, Unread>,
) -> Result<bool, Unread> {
    items.into_iter().map(holds).find(|held| !matches!(held, Ok(true))).unwrap_or(Ok(true))
}

fn satisfies(compare: &Compare, record: &KeyValue, reads: Reads) -> Result<bool, Unread> {
    record.verify_head();
    let CompareTarget::Value(given) = &compare.target else {
        let order = order_by_fields(&compare.target, record.fields());
        return Ok(order.is_some_and(|order| is_wanted(compare.result, order)));
    };
    if differs_by_checksum(compare, record) {
        return Ok(compare.result == CompareResult::NotEqual);
    }
    match record.fetch(reads) {
        Ok(value) => Ok(is_wanted(compare.result, value[..].cmp(given))),
        // The request has a copy of the corrupt value, by the same test that a peer's copy must pass.
        Err(unread) if unread.is_damage() && record.has_value(given) => {
            Ok(is_wanted(compare.result, Ordering::Equal))
        }
        Err(unread) => Err(unread),
    }
}

/// Whether a compare of values needs no read. Checksums can prove that two values differ, but not that they are equal.
fn differs_by_checksum(compare: &Compare, record: &KeyValue) -> bool {
    let CompareTarget::Value(given) = &compare.target else { return false };
    matches!(compare.result, CompareResult::Equal | CompareResult::NotEqual)
        && record.summary().is_some_and(|summary| !summary.matches(given))
}

/// `None` if the target is the value.
fn order_by_fields(target: &CompareTarget, stored: KeyValueFields) -> Option<Ordering> {
    Some(match target {
        CompareTarget::Version(given) => stored.version.cmp(given),
        CompareTarget::CreateRevision(given) => stored.create_revision.cmp(given),
        CompareTarget::ModRevision(given) => stored.mod_revision.cmp(given),
        CompareTarget::Value(_) => return None,
        CompareTarget::Lease(given) => stored.lease.cmp(given),
        CompareTarget::Unknown => Ordering::Equal,
    })
}

fn is_wanted(result: CompareResult, order: Ordering) -> bool {
    match result {
        CompareResult::Equal => order.is_eq(),
        CompareResult::NotEqual => order.is_ne(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
        CompareResult::Unknown => true,
    }
}

/// Whether transactions are nested at most `depth` deep. The API layer and the log's decoder check the
/// same limit.
fn is_within_depth(request: &TxnRequest, depth: usize) -> bool {
    request.ops().all(|op| match op {
        RequestOp::Txn(nested) => depth > 0 && is_within_depth(nested, depth - 1),
        _ => true,
    })
}
