//! Invariants of elections (`election:` in sim/data/invariants.md), checked online; one file for each.
//!
//! An election is a queue of keys like a lock, so `lock:mutual-exclusion` and `lock:fencing` hold for
//! leaders too. The model's history shows the leaders and their values (docs/reference/coordination.md).

mod campaign_value;
mod current_leader;
mod observe;
mod proclaim;

use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::KeyValue;
use etched_testkit::model::Model;
use etched_testkit::{Request, Response};
use pb::range_request::{SortOrder, SortTarget};

use super::history::History;
use super::lock::AcquireRequest;
use super::violation::Checked;
pub use current_leader::LeaderQuery;
pub use observe::ObservedLeaders;

/// Numbers of a run, and the checks of responses.
#[derive(Debug, Default)]
pub struct Elections {
    won: u64,
    observed: u64,
}

impl Elections {
    /// How many elections were won, and how many leaders and values observers received.
    pub fn counts(&self) -> [u64; 2] {
        [self.won, self.observed]
    }

    /// A candidate with `value` won.
    pub fn won(&mut self, history: &History, request: &AcquireRequest, value: &[u8]) -> Checked {
        self.won += 1;
        campaign_value::check(history, request, value)
    }

    /// The response to a leader query: the leader's record and the revision of the response, or no leader.
    pub fn leader_returned(
        &self,
        history: &History,
        query: &LeaderQuery,
        response: Option<(&KeyValue, i64)>,
    ) -> Checked {
        current_leader::check(history, query, response)
    }

    /// An observer received the leader's record at `revision`.
    pub fn observed(
        &mut self,
        history: &History,
        observed: &mut ObservedLeaders,
        kv: &KeyValue,
        revision: i64,
    ) -> Checked {
        self.observed += 1;
        observed.next(history.model(), kv, revision)
    }

    /// The leader whose key was created at revision `created` proclaimed a value at a revision. Without a
    /// value: the client was refused because it is not leader, or it has resigned.
    pub fn proclaimed(
        &self,
        history: &History,
        key: &[u8],
        created: i64,
        value: Option<(&[u8], i64)>,
    ) -> Checked {
        match value {
            Some((value, revision)) => proclaim::check_value(history, key, created, value, revision),
            None => proclaim::check_no_leader(history, key, created),
        }
    }
}

/// Modification revision of the newest leader's value in the election `name`.
pub fn newest_value(model: &Model, name: &[u8]) -> Option<i64> {
    leader_at(model, name, model.revision()).map(|kv| kv.mod_revision)
}

/// The leader of `name` at `revision`: the oldest key below the name.
fn leader_at(model: &Model, name: &[u8], revision: i64) -> Option<KeyValue> {
    let oldest = Request::Range(pb::RangeRequest {
        key: [name, b"/".as_slice()].concat().into(),
        range_end: [name, b"0".as_slice()].concat().into(),
        limit: 1,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..Default::default()
    });
    match model.read_at(&oldest, revision)? {
        Ok(Response::Range(range)) => range.kvs.into_iter().next(),
        _ => None,
    }
}
