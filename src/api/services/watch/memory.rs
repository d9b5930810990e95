//! The memory of one watch stream: its watchers, and the responses that its client has not read.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use etched_proto::etcdserverpb as pb;

use crate::api::http::door::{FRAME_OVERHEAD_BYTES, PrepaidJson};
use crate::api::http::paid::wait_for_charge;
use crate::node::api::{SharedEvent, WatchOutput};
use crate::node::sharing::account::Charge;
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::{Runtime, Task};
use crate::types::Hold;

/// Approximate memory of a watcher in the hub and its index, besides its keys.
const WATCHER_BYTES: usize = 512;
/// Approximate memory of an event that is not encoded yet. Its records belong to the store.
const EVENT_BYTES: usize = 128;
/// Approximate size of a response besides its events.
const RESPONSE_BYTES: usize = 64;

pub struct StreamMemory {
    client: ClientMemory,
    /// For all of `requested` and `watchers`.
    charge: Charge,
    /// The sizes of the watchers whose create requests have no response yet, in order.
    requested: VecDeque<usize>,
    /// The sizes of the others, by watch id.
    watchers: BTreeMap<i64, usize>,
    is_json: bool,
}

impl StreamMemory {
    pub fn new(client: &ClientMemory, is_json: bool) -> Self {
        let (requested, watchers) = Default::default();
        StreamMemory { client: client.clone(), charge: client.require(0), requested, watchers, is_json }
    }

    /// Charges a watcher. If that fails, it must be refused. Either way the stream must get one response for it.
    pub fn admit(&mut self, request: &pb::WatchCreateRequest) -> bool {
        let charge = self.client.reserve(WATCHER_BYTES + 2 * (request.key.len() + request.range_end.len()));
        self.requested.push_back(charge.as_ref().map_or(0, Charge::bytes));
        charge.map(|charge| self.charge.merge(charge)).is_ok()
    }

    /// Releases the watchers that `outputs` end.
    pub fn note(&mut self, outputs: &[WatchOutput]) {
        for output in outputs {
            let mut requested = || self.requested.pop_front().expect("each create request has one response");
            let ended = match output {
                WatchOutput::Created { watch_id, .. } => self.watchers.insert(*watch_id, requested()),
                WatchOutput::Refused { .. } => Some(requested()),
                WatchOutput::Canceled { watch_id, .. } => self.watchers.remove(watch_id),
                WatchOutput::Events { .. } | WatchOutput::Progress { .. } => None,
            };
            drop(ended.map(|bytes| self.charge.split(bytes)));
        }
    }

    /// The charge for messages of `bytes`, unless that is more than a connection can get.
    pub fn whole_charge(&self, bytes: usize) -> Option<usize> {
        Some(bytes * if self.is_json { PrepaidJson::FACTOR } else { 1 }).filter(|charge| {
            *charge <= self.client.max_watch_bytes()
                && !(bytes > 2 * RESPONSE_BYTES && buggify!("watch response in parts"))
        })
    }

    /// The same for all of `outputs`.
    pub fn charge_for(&self, outputs: &[WatchOutput]) -> Option<usize> {
        self.whole_charge(
            FRAME_OVERHEAD_BYTES
                + outputs.iter().map(|output| RESPONSE_BYTES + output.bytes()).sum::<usize>(),
        )
    }

    /// Until the task is dropped: closes the connection after `timeout`, once one of `holds` keeps a compacted table.
    pub fn limit_stall<R: Runtime>(&self, holds: Vec<Hold>, timeout: Duration) -> Task<()> {
        let client = self.client.clone();
        R::spawn("stalled watch response", async move {
            R::sleep(timeout).await;
            while !holds.iter().any(Hold::keeps_tables) {
                R::sleep(timeout).await;
            }
            client.evict();
        })
    }

    /// Waits for `bytes`, with which `outputs` will be encoded. The stream's watchers lag meanwhile.
    pub async fn reserve<R: Runtime>(
        &self,
        bytes: usize,
        outputs: &[WatchOutput],
        timeout: Duration,
    ) -> Charge {
        let waiting = || self.client.require(outputs.iter().map(unencoded_bytes).sum());
        wait_for_charge::<R, _>(&self.client, bytes, timeout, waiting).await
    }
}

fn unencoded_bytes(output: &WatchOutput) -> usize {
    let WatchOutput::Events { events, .. } = output else { return 0 };
    let share = |event: &Arc<SharedEvent>| size_of_val(event) + EVENT_BYTES / Arc::strong_count(event);
    events.as_slice().iter().map(share).sum()
}
