//! What an undo has to write: a three-way comparison of the wanted keys, the mistaken ones and the present ones.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::source::{Cursor, Past};
use crate::cli::util::link::Link;
use crate::runtime::Runtime;
use crate::types::{KeyValue, LeaseId, Revision};

/// Values from the history that stay in memory, so that a compaction cannot take them away. Others are read again.
const HELD_BYTES: usize = if cfg!(any(test, mutants)) { 4096 } else { 256 << 20 };
const CONCURRENT_LEASES: usize = 32;

/// What the operator has chosen.
#[derive(Clone, Copy)]
pub(super) struct Choices {
    pub overwrites: bool,
    pub drops_leases: bool,
    /// The keys go to another prefix or cluster, so a missing one was never there.
    pub is_copy: bool,
    /// The keys go to another cluster, where a lease with the same id is a stranger's.
    pub changes_cluster: bool,
}

/// A version to restore.
pub(super) struct Wanted {
    pub revision: Revision,
    pub lease: LeaseId,
    pub value_bytes: usize,
    /// `None` beyond [`HELD_BYTES`].
    pub record: Option<KeyValue>,
}

/// One key that differs from what is wanted.
pub(super) struct Step {
    /// The key without the prefix.
    pub suffix: Bytes,
    /// Its present revision, 0 if it is missing.
    pub present: i64,
    /// `None` if it is to be removed.
    pub wanted: Option<Wanted>,
    /// Whether it was written after the mistake.
    pub is_later: bool,
    /// Whether it has the wanted value, and lacks only the lease.
    lacks_only_lease: bool,
}

/// Keys by what happens to them.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub restored: u64,
    pub removed: u64,
    pub written_since: u64,
    pub without_lease: u64,
}

impl Counts {
    pub fn of_step(&mut self, step: &Step) -> &mut u64 {
        if step.wanted.is_some() { &mut self.restored } else { &mut self.removed }
    }
}

#[derive(Default)]
pub(super) struct Plan {
    /// Removals, which make room, and then the rest in the order of their revisions. A backup has its values in that order.
    pub steps: Vec<Step>,
    /// The keys that are left alone although they were written since, and although their lease is gone.
    pub kept: Vec<Bytes>,
    pub left_out: Vec<Bytes>,
    pub counts: Counts,
    pub gone_leases: BTreeSet<LeaseId>,
}

fn is_same(left: Option<&KeyValue>, present: Option<&KeyValue>) -> bool {
    match (left, present) {
        (Some(left), Some(present)) => {
            left.fields().lease == present.fields().lease && left.has_value(present.value())
        }
        (left, present) => left.is_none() && present.is_none(),
    }
}

/// Finds the keys that differ. `prefix_bytes` has the lengths of the prefix in the past and in the present.
pub(super) async fn compare<R: Runtime>(
    Past { mut wanted, mut mistaken, .. }: Past<'_, R>,
    mut present: Cursor<'_, R>,
    [from, to]: [usize; 2],
    choices: Choices,
) -> Result<Vec<Step>, String> {
    let (mut steps, mut room) = (Vec::new(), HELD_BYTES);
    loop {
        for cursor in std::iter::once(&mut wanted).chain(&mut mistaken) {
            cursor.fill().await?;
        }
        present.fill().await?;
        let past =
            [Some(&wanted), mistaken.as_ref()].into_iter().filter_map(|it| Some(&it?.peek()?.key()[from..]));
        let first = past.chain(present.peek().map(|record| &record.key()[to..])).min();
        let Some(suffix) = first.map(Bytes::copy_from_slice) else { return Ok(steps) };
        let now = present.next_if(|record| record.key()[to..] == suffix);
        let old = wanted.next_if(|record| record.key()[from..] == suffix);
        let wrong = mistaken.as_mut().and_then(|it| it.next_if(|record| record.key()[from..] == suffix));
        let revision = |record: &Option<KeyValue>| record.as_ref().map(|it| it.revision().main);
        if mistaken.is_some() && revision(&old) == revision(&wrong) || is_same(old.as_ref(), now.as_ref()) {
            continue;
        }
        let is_later = !(is_same(wrong.as_ref(), now.as_ref()) || choices.is_copy && now.is_none());
        let lacks_only_lease = old
            .as_ref()
            .zip(now.as_ref())
            .is_some_and(|(old, now)| now.fields().lease == 0 && old.has_value(now.value()));
        let wanted = old.map(|record| {
            let (revision, lease, value_bytes) =
                (record.revision(), record.fields().lease, record.value_len());
            let is_free = record.place().is_some() || record.summary().is_none();
            let is_held = is_free || (choices.overwrites || !is_later) && value_bytes <= room;
            room -= if is_held && !is_free { value_bytes } else { 0 };
            Wanted { revision, lease, value_bytes, record: is_held.then_some(record) }
        });
        steps.push(Step { suffix, present: revision(&now).unwrap_or(0), wanted, is_later, lacks_only_lease });
    }
}

/// Those of the leases that `steps` need which `link` lacks.
pub(super) async fn gone_leases<R: Runtime>(
    link: &Link<R>,
    steps: &[Step],
    choices: Choices,
) -> Result<BTreeSet<LeaseId>, String> {
    let matters = |step: &&Step| choices.overwrites || !step.is_later || step.lacks_only_lease;
    let mut leases = BTreeSet::from_iter(
        steps.iter().filter(matters).filter_map(|step| Some(step.wanted.as_ref()?.lease)),
    );
    leases.remove(&0);
    if choices.changes_cluster {
        return Ok(leases);
    }
    let if_gone = async |id| link.call(|it| it.has_lease(id)).await.map(|exists| (!exists).then_some(id));
    let gone: Result<Vec<_>, _> =
        stream::iter(leases).map(if_gone).buffered(CONCURRENT_LEASES).try_collect().await;
    Ok(gone.map_err(|error| link.explain(&error))?.into_iter().flatten().collect())
}

impl Plan {
    pub fn new(differences: Vec<Step>, gone: &BTreeSet<LeaseId>, choices: Choices) -> Plan {
        let mut plan = Plan::default();
        for mut step in differences {
            let gone_lease =
                step.wanted.as_ref().map(|wanted| wanted.lease).filter(|lease| gone.contains(lease));
            // An earlier run has restored it without its lease.
            if gone_lease.is_some() && step.lacks_only_lease {
                continue;
            }
            plan.counts.written_since += u64::from(step.is_later);
            if step.is_later && !choices.overwrites {
                plan.kept.push(step.suffix);
                continue;
            }
            if let Some((lease, wanted)) = gone_lease.zip(step.wanted.as_mut()) {
                plan.counts.without_lease += 1;
                plan.gone_leases.insert(lease);
                wanted.lease = 0;
                if !choices.drops_leases {
                    plan.left_out.push(step.suffix);
                    continue;
                }
            }
            *plan.counts.of_step(&step) += 1;
            plan.steps.push(step);
        }
        plan.steps.sort_by_key(|step| step.wanted.as_ref().map(|wanted| wanted.revision));
        plan
    }
}
