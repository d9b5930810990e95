//! Automatic compactions.

use etched::types::{LogPosition, RequestId};

use crate::Checked;
use crate::history::History;

use super::violated;

/// Replays an automatic compaction to `revision` in a store at revision 1 that must keep `kept` revisions.
fn compact(revision: i64, kept: i64) -> Checked {
    let mut history = History::keeping(Some(kept));
    let request_id = RequestId { member: 1, incarnation: 1, sequence: 1 };
    history.proposed(request_id, None)?;
    history.compacted(0, revision);
    history.applied(LogPosition { term: 1, leader: 1, index: 0 }, Some(request_id), 1)
}

#[test]
fn automatic_compaction_keeps_the_configured_revisions() {
    assert_eq!(compact(1, 0), Ok(()));
    assert_eq!(violated(compact(1, 1)), "kv:retention");
}
