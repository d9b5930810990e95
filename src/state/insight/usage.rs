//! Breaks the size of a state down by prefix, in one pass over its index.
//!
//! The keys of a prefix are adjacent, so only the prefixes of the current key are open, and all figures are exact.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use etched_proto::etcdserverpb::ResponseHeader;

use super::allowances::{fullest, quota_allowances};
use super::grouping::{Api, Grouping};
use super::pb::{Space, SpaceRow, UsageResponse};
use super::text::{Quoted, shortened, size};
use crate::state::View;

pub(crate) fn total_bytes(space: Space) -> u64 {
    space.live_bytes.saturating_add(space.history_bytes)
}

/// Visits every version under the prefix of `grouping`, but reads no value.
pub(crate) fn usage(view: &View, grouping: &Grouping) -> UsageResponse {
    let mut survey = Survey::new(grouping);
    for (newest, sizes) in view.version_sizes(&grouping.prefix) {
        let mut space = Space { keys: u64::from(!newest.is_tombstone()), ..Space::default() };
        for bytes in sizes {
            *(if space.versions < space.keys { &mut space.live_bytes } else { &mut space.history_bytes }) +=
                bytes;
            space.versions += 1;
        }
        // The empty key only marks the revision of a restore.
        if space.versions > 0 && !newest.key().is_empty() {
            survey.add(newest.key(), space);
        }
    }
    survey.close_from(0);
    let v2_nodes = if grouping.includes_v2 { usize::MAX } else { 0 };
    // Paths are adjacent by directory alone.
    (survey.api, survey.grouping.separator) = (Api::V2, b'/');
    for (name, live_bytes) in
        view.v2().node_sizes().filter(|(name, _)| grouping.includes(name)).take(v2_nodes)
    {
        survey.add(&name, Space { keys: 1, versions: 1, live_bytes, history_bytes: 0 });
    }
    survey.close_from(0);
    assert!(
        total_bytes(survey.total) <= view.size_bytes(),
        "the keys take no more than the size that counts against the quota"
    );
    let in_key_order: BTreeMap<u64, SpaceRow> =
        survey.prefixes.rows.into_iter().map(|((_, number), row)| (number, row)).collect();
    let overlaps = |prefix: &[u8]| grouping.includes(prefix) || grouping.prefix.starts_with(prefix);
    UsageResponse {
        allowances: fullest(quota_allowances(view, overlaps), grouping.limit),
        header: Some(ResponseHeader { revision: view.revision(), ..ResponseHeader::default() }),
        compact_revision: view.compact_revision().max(0),
        db_size: view.size_bytes(),
        table_bytes: 0,
        total: Some(survey.total),
        prefixes: largest_first(&Vec::from_iter(in_key_order.into_values())),
        largest_keys: survey.largest.rows.into_values().collect(),
        most_rewritten_keys: survey.rewritten.rows.into_values().collect(),
    }
}

/// The few largest prefixes in one line.
pub(crate) fn largest_prefixes(view: &View) -> String {
    let describe = |row: &SpaceRow| {
        let (space, api) = (row.space.unwrap_or_default(), if row.v2 { "v2 " } else { "" });
        format!(
            "{api}{} {} ({} history)",
            Quoted(&row.name),
            size(total_bytes(space)),
            size(space.history_bytes)
        )
    };
    let rows = usage(view, &Grouping { limit: 6, ..Grouping::default() }).prefixes;
    rows.iter().map(describe).collect::<Vec<_>>().join(", ")
}

/// Sorts the siblings of a tree in which each row precedes its descendants.
fn largest_first(rows: &[SpaceRow]) -> Vec<SpaceRow> {
    let mut trees: Vec<&[SpaceRow]> = rows.chunk_by(|_, next| next.depth > rows[0].depth).collect();
    trees.sort_by_key(|tree| Reverse(tree[0].space.map(total_bytes)));
    trees
        .into_iter()
        .flat_map(|tree| std::iter::once(tree[0].clone()).chain(largest_first(&tree[1..])))
        .collect()
}

/// The rows with the highest scores. The lower number wins a tie, so a prefix outranks all that it contains.
struct Leaders {
    limit: usize,
    rows: BTreeMap<(Reverse<u64>, u64), SpaceRow>,
}

impl Leaders {
    fn offer(&mut self, score: u64, number: u64, row: impl FnOnce() -> SpaceRow) {
        let rank = (Reverse(score), number);
        if self.rows.len() == self.limit {
            let Some(last) = self.rows.last_entry().filter(|last| rank < *last.key()) else { return };
            last.remove();
        }
        self.rows.insert(rank, row());
    }
}

/// A prefix whose keys are being counted.
struct Open {
    length: usize,
    number: u64,
    space: Space,
}

struct Survey {
    grouping: Grouping,
    api: Api,
    total: Space,
    /// The prefixes of `last_key`, the shortest first.
    open: Vec<Open>,
    last_key: Vec<u8>,
    /// Numbers keys and prefixes in the order in which they begin.
    last_number: u64,
    prefixes: Leaders,
    largest: Leaders,
    rewritten: Leaders,
}

impl Survey {
    fn new(grouping: &Grouping) -> Survey {
        let leaders = || Leaders { limit: grouping.limit, rows: BTreeMap::new() };
        Survey {
            grouping: grouping.clone(),
            api: Api::V3,
            total: Space::default(),
            open: Vec::new(),
            last_key: Vec::new(),
            last_number: 0,
            prefixes: leaders(),
            largest: leaders(),
            rewritten: leaders(),
        }
    }

    fn add(&mut self, key: &[u8], space: Space) {
        let pairs = self.grouping.prefixes(key).zip(&self.open);
        let shared = pairs.take_while(|(prefix, open)| **prefix == self.last_key[..open.length]).count();
        self.close_from(shared);
        key.clone_into(&mut self.last_key);
        for prefix in self.grouping.prefixes(key).skip(shared) {
            self.last_number += 1;
            self.open.push(Open { length: prefix.len(), number: self.last_number, space: Space::default() });
        }
        for sum in self.open.iter_mut().map(|open| &mut open.space).chain([&mut self.total]) {
            sum.keys += space.keys;
            sum.versions += space.versions;
            sum.live_bytes += space.live_bytes;
            sum.history_bytes += space.history_bytes;
        }
        self.last_number += 1;
        self.largest.offer(total_bytes(space), self.last_number, || row(self.api, key, 0, space));
        if space.versions > 1 {
            self.rewritten.offer(space.versions, self.last_number, || row(self.api, key, 0, space));
        }
    }

    fn close_from(&mut self, level: usize) {
        for (Open { length, number, space }, depth) in self.open.drain(level..).zip(level as u32 + 1..) {
            self.prefixes
                .offer(total_bytes(space), number, || row(self.api, &self.last_key[..length], depth, space));
        }
    }
}

fn row(api: Api, name: &[u8], depth: u32, space: Space) -> SpaceRow {
    SpaceRow { name: shortened(name).into(), v2: api == Api::V2, depth, space: Some(space) }
}
