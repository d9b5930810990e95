//! Every checker passes a clean history, and finds each falsified one.

mod election;
mod history;
mod lease;
mod lock;
mod permission;
mod raft;
mod repeats;
mod retention;
mod silence;
mod v2;
mod watch;
mod wgl;

use etched::types::{LogPosition, RequestId};

use super::history::History;
use super::violation::Checked;

/// Entry `index` of operation `op` is applied and leads to `revision`.
fn entry(history: &mut History, index: u64, op: u64, revision: i64) -> Checked {
    let request_id = RequestId { member: 1, incarnation: 1, sequence: index };
    history.proposed(request_id, Some(op))?;
    history.applied(LogPosition { term: 1, leader: 1, index }, Some(request_id), revision)
}

/// The invariant that the check found violated.
fn violated(checked: Checked) -> &'static str {
    checked.expect_err("a violation").checker
}
