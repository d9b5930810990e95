//! Applies the log to a base that may be incomplete, and tracks which keys are still certain.
//!
//! After a loss, a compare may have another outcome than it had, and revisions may have other numbers. From then on only
//! unconditional writes make a key certain.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::base::{Base, HISTORY_LOST, newest_by_key, without_history};
use super::losses::Losses;
use super::sources::Sources;
use crate::node::OpenError;
use crate::state::v2;
use crate::state::{Applied, Logged, State};
use crate::store::codec::logged_in;
use crate::types::{
    Command, CompareTarget, Envelope, Error, KeyRange, KeyValue, KeyValueFields, LogEntry, PutRequest, Reads,
    RequestOp, Revision, TxnRequest,
};

/// Added to the revisions that the replay has guessed, because the cluster has given those numbers to other writes.
/// It is a constant, so that every member of a new cluster gets the same data.
const GUESS_OFFSET: i64 = 1_000_000_000;

pub(super) struct Replay<'a> {
    base: Base,
    sources: &'a Sources,
    /// Ranges that may have been deleted, with the main revision up to which that concerns their records.
    doubtful_deletes: BTreeMap<KeyRange, i64>,
    /// Leases that a lost entry may have revoked, renewed or taken keys from.
    doubtful_leases: BTreeSet<i64>,
    /// The first revision whose number may differ from the one that clients have seen.
    guessed_from: Option<i64>,
}

impl<'a> Replay<'a> {
    pub fn new(base: Base, sources: &'a Sources) -> Self {
        Replay {
            base,
            sources,
            doubtful_deletes: BTreeMap::new(),
            doubtful_leases: BTreeSet::new(),
            guessed_from: None,
        }
    }

    pub fn next_index(&self) -> u64 {
        self.base.next_index
    }

    /// Gives up the entries before `index` that were not applied.
    pub fn skip_to(&mut self, index: u64) {
        if self.base.next_index < index {
            self.lose_entries(&format!("Log entries {} to {}", self.base.next_index, index - 1));
        }
    }

    pub fn lose_entries(&mut self, which: &str) {
        let base = &mut self.base;
        self.doubtful_leases.extend(base.state.view().lease_records().map(|lease| lease.id));
        (base.certain_from, base.is_inexact) = (Revision { main: base.state.revision() + 1, sub: 0 }, true);
        base.losses
            .parts
            .push(format!("{which} are lost. They may have changed any key, lease, user, role or v2 data."));
    }

    pub fn apply(&mut self, entry: &LogEntry) -> Result<(), OpenError> {
        let index = entry.position.index;
        self.skip_to(index);
        self.base.next_index = index + 1;
        match logged_in(&entry.payload) {
            Err(error) => {
                return Err(OpenError::Damaged(format!("log entry {index} cannot be applied: {error}")));
            }
            Ok(Some(Logged::V3(envelope))) => self.apply_v3(&envelope),
            Ok(Some(Logged::V2(_, command))) if !self.base.lacks_v2 => {
                drop(self.base.state.apply_v2(&command))
            }
            Ok(_) => {}
        }
        Ok(())
    }

    fn apply_v3(&mut self, envelope: &Envelope) {
        let (txns, puts) = (envelope.command.transactions(), envelope.command.puts());
        let compares = || txns.iter().flat_map(|txn| &txn.compare);
        let lost = &self.base.losses.lost;
        let mut by_value = compares().filter(|compare| matches!(compare.target, CompareTarget::Value(_)));
        self.base.is_inexact |= by_value.any(|compare| lost.iter().any(|key| compare.range.contains(key)));
        let next_revision = self.base.state.revision() + 1;
        let applied = self.execute(envelope.clone());
        self.base.is_inexact |= applied.is_none();
        // A transaction that reads an old revision fails without the history, although it may have succeeded with it.
        let reads_past = txns
            .iter()
            .flat_map(|txn| txn.ops())
            .any(|op| matches!(op, RequestOp::Range(range) if range.revision > 0));
        let is_compacted = applied.as_ref().is_some_and(|it| matches!(it.response, Err(Error::Compacted)));
        self.base.is_inexact |= self.base.lacks_history && reads_past && is_compacted;
        self.guessed_from = self.guessed_from.or(self.base.is_inexact.then_some(next_revision));
        let depends_on_lease = match envelope.command {
            Command::Put(_) | Command::DeleteRange(_) | Command::Txn(_) => {
                puts.iter().any(|put| self.doubtful_leases.contains(&put.lease))
            }
            // Other commands delete only the keys of leases.
            _ => !self.doubtful_leases.is_empty(),
        };
        let is_unconditional = !reads_past
            && !depends_on_lease
            && compares().next().is_none()
            && !puts.iter().any(|it| it.ignore_value || it.ignore_lease);
        let is_certain = !self.base.is_inexact
            || is_unconditional && applied.as_ref().is_some_and(|it| it.response.is_ok());
        let (losses, revision) = (&mut self.base.losses, self.base.state.revision());
        for key in applied.iter().flat_map(|applied| &applied.events).map(|event| event.kv.key()) {
            if !is_certain {
                losses.uncertain.insert(key.to_vec());
            } else if !puts.iter().any(|put| put.ignore_value && put.key == key) {
                losses.uncertain.remove(key);
                losses.lost.remove(key);
            }
        }
        if !is_certain {
            losses.uncertain.extend(puts.iter().map(|put| put.key.to_vec()));
            for range in deleted_ranges(&envelope.command) {
                match range.is_single() {
                    true => drop(losses.uncertain.insert(range.key.to_vec())),
                    false => drop(self.doubtful_deletes.insert(range.clone(), revision)),
                }
            }
        }
    }

    /// `None` if a compare needs a lost value. A put that keeps a lost value writes an empty one, so that the revisions
    /// after it keep their numbers.
    fn execute(&mut self, mut envelope: Envelope) -> Option<Applied> {
        loop {
            let record = match self.base.state.try_apply(&envelope) {
                Ok(applied) => return Some(applied),
                Err(unread) => unread.record,
            };
            if !self.sources.repair(&record) {
                self.base.losses.lost.insert(record.key().to_vec());
                match &mut envelope.command {
                    Command::Put(put) => clear_kept_value(put, record.key()),
                    Command::Txn(txn) => clear_kept_value_in(txn, record.key()),
                    _ => false,
                }
                .then_some(())?;
            }
        }
    }

    /// The state without the keys that are lost, in which every value can be read. Blocks.
    pub fn finish(self, keeps_uncertain: bool) -> Result<(State, Losses), OpenError> {
        let Base { state, certain_from, mut losses, .. } = self.base;
        let is_readable = |it: &KeyValue| it.fetch(Reads::Blocking).is_ok() || self.sources.repair(it);
        let view = state.view();
        if losses.is_empty() && view.records().all(|record| is_readable(&record)) {
            return Ok((state, losses));
        }
        let mut records = newest_by_key(view.records().collect());
        records.retain(|record| !record.is_tombstone());
        for record in &records {
            let (key, revision) = (record.key(), record.revision());
            let may_be_deleted =
                |(range, upto): (&KeyRange, &i64)| revision.main <= *upto && range.contains(key);
            if !is_readable(record) {
                losses.lost.insert(key.to_vec());
            } else if revision < certain_from || self.doubtful_deletes.iter().any(may_be_deleted) {
                losses.uncertain.insert(key.to_vec());
            }
        }
        losses.uncertain.retain(|key| !losses.lost.contains(key));
        records.retain(|it| {
            !losses.lost.contains(it.key()) && (keeps_uncertain || !losses.uncertain.contains(it.key()))
        });
        losses.parts.retain(|part| part != HISTORY_LOST);
        losses.parts.push(HISTORY_LOST.to_owned());
        let mut meta = view.meta();
        if let Some(first) = self.guessed_from.filter(|first| *first <= meta.revision) {
            meta.revision += GUESS_OFFSET;
            for record in records.iter_mut().filter(|record| record.revision().main >= first) {
                *record = renumbered(record, first)?;
            }
        }
        let state = without_history(meta, view.lease_records(), records)
            .map_err(|error| OpenError::Damaged(error.to_string()))?;
        Ok((state.with_v2(v2::Store::clone(view.v2())), losses))
    }
}

/// `record`, with its revisions from `first` on moved out of the range that was used.
fn renumbered(record: &KeyValue, first: i64) -> Result<KeyValue, OpenError> {
    let (old, moved) = (record.fields(), |main: i64| if main >= first { main + GUESS_OFFSET } else { main });
    let fields = KeyValueFields {
        create_revision: moved(old.create_revision),
        mod_revision: moved(old.mod_revision),
        previous: moved(old.previous),
        ..old
    };
    let unreadable =
        |_| OpenError::Damaged(format!("the value of revision {} cannot be read", old.mod_revision));
    Ok(KeyValue::new(fields, record.key(), &record.fetch(Reads::Blocking).map_err(unreadable)?))
}

/// Those of all branches.
fn deleted_ranges(command: &Command) -> Vec<&KeyRange> {
    if let Command::DeleteRange(delete) = command {
        return vec![&delete.range];
    }
    let ops = command.transactions().into_iter().flat_map(TxnRequest::ops);
    ops.filter_map(|op| if let RequestOp::DeleteRange(delete) = op { Some(&delete.range) } else { None })
        .collect()
}

/// Returns whether `put` kept the value of `key`.
fn clear_kept_value(put: &mut PutRequest, key: &[u8]) -> bool {
    let keeps = put.ignore_value && put.key == key;
    if keeps {
        (put.ignore_value, put.value) = (false, Bytes::new());
    }
    keeps
}

fn clear_kept_value_in(txn: &mut TxnRequest, key: &[u8]) -> bool {
    txn.success.iter_mut().chain(&mut txn.failure).any(|op| match op {
        RequestOp::Put(put) => clear_kept_value(put, key),
        RequestOp::Txn(nested) => clear_kept_value_in(nested, key),
        RequestOp::Range(_) | RequestOp::DeleteRange(_) => false,
    })
}
