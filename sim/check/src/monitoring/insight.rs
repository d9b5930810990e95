//! `cluster:insight`: only root learns key names, and a member's usage is that of its records.

use std::collections::BTreeMap;

use etched::state::View;
use etched::types::KeyValue;
use etched::types::limits::RECORD_OVERHEAD_BYTES;
use etched_proto::etchedpb::{Space, UsageResponse};

use super::Truth;
use crate::violation::{Checked, violation};

const NAME: &str = "cluster:insight";

/// The outcome for a client that is not root. The service needs no leader, no space and no disk.
pub fn check_access(truth: &Truth, outcome: Result<(), &str>) -> Checked {
    let (node, condition) = (truth.sent.node, &truth.condition);
    match outcome {
        Ok(()) if condition.has_auth => {
            violation!(NAME, "n{node} shows key names to a client that is not root")
        }
        // The windows of clients that were cut off stay open to their ends.
        Ok(()) | Err("etcdserver: too many requests") => Ok(()),
        Err(_) if condition.has_auth || condition.is_excluded || condition.is_stopping => Ok(()),
        Err(error) => violation!(NAME, "n{node} refuses an operator: {error}"),
    }
}

/// `usage` has the default grouping, and `view` is the state that it was made from.
pub fn check_usage(view: &View, usage: &UsageResponse) -> Checked {
    if usage.db_size != view.size_bytes() {
        violation!(NAME, "the usage has the size {}, and the state {}", usage.db_size, view.size_bytes());
    }
    let bytes = |record: &KeyValue| RECORD_OVERHEAD_BYTES + record.data_bytes() as u64;
    let mut versions = BTreeMap::<Vec<u8>, Vec<KeyValue>>::new();
    view.records().for_each(|record| versions.entry(record.key().to_vec()).or_default().push(record));
    let rows = usage.prefixes.iter().chain(&usage.largest_keys).chain(&usage.most_rewritten_keys);
    for row in rows.filter(|row| !row.v2 && !row.name.ends_with("…".as_bytes())) {
        let is_directory = row.depth > 0 && row.name.len() > 1 && row.name.ends_with(b"/");
        let is_inside = |key: &[u8]| if is_directory { key.starts_with(&row.name) } else { key == row.name };
        let mut expected = Space::default();
        for (_, records) in versions.range(row.name.to_vec()..).take_while(|(key, _)| is_inside(key)) {
            let live = records.last().filter(|newest| !newest.is_tombstone()).map_or(0, bytes);
            expected.keys += u64::from(live > 0);
            expected.versions += records.len() as u64;
            expected.live_bytes += live;
            expected.history_bytes += records.iter().map(bytes).sum::<u64>() - live;
        }
        if row.space != Some(expected) {
            violation!(NAME, "the usage has {row:?}, but the records add up to {expected:?}");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use etched::state::State;
    use etched::types::{Command, PutRequest};
    use etched_proto::etchedpb::SpaceRow;

    use super::*;
    use crate::complete_digest::apply;

    #[test]
    fn history_must_be_counted() {
        let mut state = State::new();
        for key in ["a/1", "a/1", "b"] {
            apply(&mut state, Command::Put(PutRequest { key: key.into(), ..PutRequest::default() }));
        }
        let judge = |history_bytes| {
            let space = Some(Space { keys: 1, versions: 2, live_bytes: 131, history_bytes });
            let prefixes = vec![SpaceRow { name: "a/".into(), v2: false, depth: 1, space }];
            check_usage(
                &state.view(),
                &UsageResponse { db_size: state.view().size_bytes(), prefixes, ..Default::default() },
            )
        };
        assert!(judge(131).is_ok() && judge(0).is_err());
    }
}
