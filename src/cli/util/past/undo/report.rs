//! What `etched util undo` prints.

use bytes::Bytes;
use serde_json::{Value, json};

use super::plan::{Choices, Counts, Plan, Step};
use crate::cli::util::report::{aligned, count, printable};
use crate::state::insight::shortened;

const EXAMPLES: usize = 3;

pub(super) fn json(
    plan: &Plan,
    source_revision: i64,
    is_applied: bool,
    written: Option<(i64, i64)>,
) -> Value {
    json!({
        "source_revision": source_revision,
        "restored": plan.counts.restored,
        "removed": plan.counts.removed,
        "written_since": plan.counts.written_since,
        "without_lease": plan.counts.without_lease,
        "leases_gone": plan.gone_leases.len(),
        "applied": is_applied,
        "first_revision": written.map(|(first, _)| first),
        "last_revision": written.map(|(_, last)| last),
    })
}

/// What would change, with a few keys of each kind.
pub(super) fn preview(plan: &Plan, prefix: &[u8], choices: Choices) -> String {
    let examples = |suffixes: &mut dyn Iterator<Item = &Bytes>| {
        let mut keys = Vec::from_iter(
            suffixes.take(EXAMPLES + 1).map(|it| printable(shortened(&[prefix, it].concat()))),
        );
        keys.iter_mut().skip(EXAMPLES).for_each(|key| *key = "…".to_owned());
        keys.join(" ")
    };
    let steps = |is_wanted: fn(&&Step) -> bool| plan.steps.iter().filter(is_wanted).map(|step| &step.suffix);
    let later = if choices.overwrites { "to overwrite" } else { "kept (--overwrite)" };
    let unleased = if choices.drops_leases { "to restore without it" } else { "left out (--without-lease)" };
    let Counts { restored, removed, written_since, without_lease } = plan.counts;
    let rows = [
        (restored, "to restore".to_owned(), examples(&mut steps(|step| step.wanted.is_some()))),
        (removed, "to remove".to_owned(), examples(&mut steps(|step| step.wanted.is_none()))),
        (
            written_since,
            format!("written since, {later}"),
            examples(&mut plan.kept.iter().chain(steps(|step| step.is_later))),
        ),
        (without_lease, format!("whose lease is gone, {unleased}"), examples(&mut plan.left_out.iter())),
    ];
    let lines = aligned(&rows.map(|(keys, fate, examples)| [count(keys), fate, examples]), &[1, 2]);
    lines.iter().map(|line| format!("  {}\n", line.trim_end())).collect()
}

/// What has changed. `hint` follows if that is nothing.
pub(super) fn outcome(plan: &Plan, written: Option<(i64, i64)>, hint: &str) -> String {
    let Some((first, last)) = written else { return format!("Nothing was written.{hint}\n") };
    format!(
        "Keys restored: {}. Removed: {}. Written since: {}.\nTo take this back, undo the written keys with --revert={first}-{last}.\n",
        count(plan.counts.restored),
        count(plan.counts.removed),
        count(plan.counts.written_since)
    )
}
