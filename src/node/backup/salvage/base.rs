//! The state on which a salvage replays the log.

use std::collections::{BTreeMap, BTreeSet};

use super::losses::Losses;
use super::sources::Sources;
use crate::backup::snapshot::marker;
use crate::state::{RestoreError, State, StateMeta};
use crate::store::checkpoint::Remains;
use crate::types::{ByKey, KeyValue, LeaseRecord, Revision};

/// The TTL of a lease of which only its keys tell. Its client has that long to renew it.
const UNKNOWN_TTL_S: i64 = 600;

#[derive(Default)]
pub(super) struct Base {
    pub state: State,
    /// The first log entry that the state lacks.
    pub next_index: u64,
    /// Records before this revision may have been replaced by lost ones.
    pub certain_from: Revision,
    /// Whether entries may have other outcomes than they had.
    pub is_inexact: bool,
    pub lacks_history: bool,
    pub lacks_v2: bool,
    pub losses: Losses,
}

impl Base {
    /// The base that loses least. `has_log_from` tells whether the log has no gap from an index on.
    pub fn best(
        sources: &Sources,
        has_log_from: impl Fn(u64) -> bool,
        has_first_entry: bool,
    ) -> Option<Base> {
        let bases = sources.checkpoints().filter_map(|remains| Base::of(remains, sources));
        bases.chain(has_first_entry.then(Base::default)).max_by_key(|base| {
            (has_log_from(base.next_index), !base.is_inexact, base.losses.is_empty(), base.next_index)
        })
    }

    fn of(remains: &Remains, sources: &Sources) -> Option<Base> {
        let is_missing = |it: &&KeyValue| remains.holes.iter().any(|hole| hole.contains(&it.revision()));
        let found = sources.checkpoints().flat_map(|other| other.records.iter().filter(is_missing));
        let mut records: Vec<KeyValue> = remains.records.iter().chain(found).cloned().collect();
        records.sort_by_key(KeyValue::revision);
        records.dedup_by_key(|record| record.revision());
        let mut base = Base { next_index: remains.meta.applied.index + 1, ..Base::default() };
        let whole =
            State::restore(remains.meta.state.clone(), remains.leases.clone(), records.iter().cloned());
        let state = match whole.ok().filter(|_| records.len() as u64 == remains.meta.rows) {
            Some(state) => state,
            None => base.assemble(remains, records).ok()?,
        };
        base.state = state.with_v2(remains.v2.clone().unwrap_or_default());
        base.lacks_v2 = remains.v2.is_none();
        base.losses.parts.extend(
            base.lacks_v2.then(|| "The data of the v2 API is lost, with its users and roles.".to_owned()),
        );
        Some(base)
    }

    /// The state of a checkpoint that lacks records or leases.
    fn assemble(&mut self, remains: &Remains, records: Vec<KeyValue>) -> Result<State, RestoreError> {
        let (meta, records) = (&remains.meta.state, newest_by_key(records));
        let mut leases: BTreeMap<_, _> = remains.leases.iter().map(|lease| (lease.id, *lease)).collect();
        for id in records.iter().map(|record| record.fields().lease).filter(|id| *id != 0) {
            leases.entry(id).or_insert(LeaseRecord { id, ttl: UNKNOWN_TTL_S, deadline: None });
        }
        let state = without_history(meta.clone(), leases.into_values(), records)?;
        // The digest's sum covers exactly the current records, so it shows whether the holes had only history.
        let is_current = state.meta().sum == meta.sum;
        self.is_inexact = !is_current || state.revision() != meta.revision;
        self.lacks_history = true;
        self.losses.parts.push(HISTORY_LOST.to_owned());
        if !remains.has_all_leases {
            let text = format!("Leases are lost. Those that have keys get a TTL of {UNKNOWN_TTL_S} s.");
            self.losses.parts.push(text);
        }
        for hole in remains.holes.iter().filter(|_| !is_current) {
            self.certain_from = hole.end;
            let (from, to) = (hole.start.main, hole.end.main);
            self.losses.parts.push(format!(
                "Changes between revisions {from} and {to} are lost, with the names of their keys."
            ));
        }
        Ok(state)
    }
}

pub(super) const HISTORY_LOST: &str = "Older revisions are lost.";

/// The last record of each key among `records`. Both are in revision order.
pub(super) fn newest_by_key(records: Vec<KeyValue>) -> Vec<KeyValue> {
    let mut seen = BTreeSet::new();
    let mut newest: Vec<KeyValue> =
        records.into_iter().rev().filter(|it| seen.insert(ByKey(it.clone()))).collect();
    newest.reverse();
    newest
}

/// A compacted state with one record for each key. It takes a new revision if the last one is incomplete.
pub(super) fn without_history(
    meta: StateMeta,
    leases: impl Iterator<Item = LeaseRecord>,
    mut records: Vec<KeyValue>,
) -> Result<State, RestoreError> {
    let last = &records[records.partition_point(|record| record.revision().main < meta.revision)..];
    let is_complete = last.iter().zip(0..).all(|(record, sub)| record.revision().sub == sub);
    let revision = (meta.revision + i64::from(!is_complete)).max(2);
    if last.is_empty() || !is_complete {
        records.push(marker(revision));
    }
    State::import(StateMeta { revision, compact_revision: revision, ..meta }, leases, records.into_iter())
}
