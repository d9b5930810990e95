//! Writes that alarms refuse. The members report when that changes; the model then refuses the same writes.

use etched::types::limits::{EMPTY_STORE_BYTES, RECORD_OVERHEAD_BYTES};
use etched_testkit::model::{Alarms, Model};
use etched_testkit::{Failure, Request};
use prost::Message;

use super::{Call, History};
use crate::operation::{CORRUPT, NO_SPACE};

/// Space that a write of this length may need, at most: etcd counts 256 bytes more for each put.
const MAX_TXN_OVERHEAD: u64 = 256 * 128;

impl History {
    /// The same, whose members have a quota.
    pub fn with_quota(self, quota_bytes: Option<u64>) -> Self {
        History { quota_bytes, ..self }
    }

    /// The limit of a request and the quota, as far as they are known.
    pub(crate) fn limits(&self) -> (Option<usize>, Option<u64>) {
        (self.max_request_bytes, self.quota_bytes)
    }

    /// A member reports that the entry at `index`, which it is about to apply, changes the writes that are refused.
    pub fn alarms_changed(&mut self, index: u64, alarms: Alarms) {
        if index >= self.next_index {
            self.alarms.insert(index, alarms);
        }
    }

    /// Takes the alarms of the entry that was just replayed.
    pub(super) fn change_alarms(&mut self, index: u64) {
        if let Some(alarms) = self.alarms.remove(&index) {
            let before = self.model.alarms();
            for (error, was_active) in [(NO_SPACE, before.no_space), (CORRUPT, before.corrupt)] {
                if was_active {
                    self.alarm_active_until.insert(error, self.replayed);
                }
            }
            self.model.set_alarms(alarms);
        }
    }

    /// Whether an alarm that causes `failure` has ended or changed since `call` began.
    pub(super) fn had_alarm_since(&self, call: &Call, failure: &Failure) -> bool {
        self.alarm_active_until.get(failure.text.as_str()).is_some_and(|until| *until > call.replayed)
    }

    /// Whether a member may refuse a write that does not fit into the quota, although no alarm is active.
    pub(super) fn may_be_too_large(&self, call: &Call, failure: &Failure) -> bool {
        let is_refusal = failure.text == NO_SPACE;
        let needed = encoded_len(&call.request) as u64 + MAX_TXN_OVERHEAD;
        let size = || store_size(&self.model, call.compact_revision);
        is_refusal && self.quota_bytes.is_some_and(|quota| size() + needed >= quota)
    }
}

/// The size of the store as members count it after a compaction to `compact_revision`.
pub fn store_size(model: &Model, compact_revision: i64) -> u64 {
    let (bytes, count) = model.stored(compact_revision);
    EMPTY_STORE_BYTES + bytes as u64 + count as u64 * RECORD_OVERHEAD_BYTES
}

fn encoded_len(request: &Request) -> usize {
    match request {
        Request::Put(put) => put.encoded_len(),
        Request::Txn(txn) => txn.encoded_len(),
        _ => 0,
    }
}
