//! Quotas and limits as rows of a report.

use super::pb::Allowance;
use crate::state::View;
use crate::types::UNLIMITED;

/// A row for each limit of each prefix that `is_wanted`, by prefix.
pub(crate) fn quota_allowances(
    view: &View,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> impl Iterator<Item = Allowance> {
    view.quotas().iter().filter(move |(prefix, _)| is_wanted(prefix)).flat_map(|(prefix, it)| {
        let bytes = ("bytes", it.size.bytes(view.compact_revision()), it.quota.bytes);
        let figures = [bytes, ("keys", it.size.keys(), it.quota.keys)];
        figures.into_iter().filter(|(.., limit)| *limit != UNLIMITED).map(|(resource, used, limit)| {
            Allowance {
                prefix: prefix.to_vec().into(),
                user: String::new(),
                resource: resource.to_owned(),
                used,
                limit,
            }
        })
    })
}

/// The share of its limit that a row uses. A limit of 0 is full.
pub(crate) fn share(row: &Allowance) -> f64 {
    if row.limit == 0 { 1.0 } else { row.used as f64 / row.limit as f64 }
}

/// The `count` fullest of `rows`, the fullest first. A limit of 0 never changes, so it comes last.
pub(crate) fn fullest(rows: impl IntoIterator<Item = Allowance>, count: usize) -> Vec<Allowance> {
    let mut rows = Vec::from_iter(rows);
    // Shares are not negative, so their bits have their order.
    rows.sort_by_key(|row| std::cmp::Reverse((row.limit > 0, share(row).to_bits())));
    rows.truncate(count);
    rows
}
