//! Responses that exceed what a connection can be charged. A revision is never split between responses, so they are
//! encoded in parts, as fast as the client reads them.

use std::collections::VecDeque;
use std::sync::Arc;

use etched_proto::etcdserverpb as pb;
use prost::Message;

use super::memory::StreamMemory;
use crate::node::api::{Header, RequestContext, SharedEvent, WatchOutput};
use crate::node::sharing::account::Charge;
use crate::node::{Caching, Node, ValueError};
use crate::runtime::Runtime;
use crate::server::convert::response_encoder::{event_field_len, put_event_field};
use crate::server::convert::{response_header, watch_response};
use crate::server::grpc::framing::{PREFIX_BYTES, message_prefix};
use crate::server::http::paid::Paid;
use crate::types::KeyValue;

/// The events of a part, unless it has only one.
const PART_BYTES: usize = 128 * 1024;

/// A stretch of a response.
pub struct Part {
    /// What precedes the events. Empty in all parts but the first.
    head: Vec<u8>,
    events: Vec<Arc<SharedEvent>>,
    prev_kv: bool,
    /// Of the charge that [`Part::encode`] needs.
    pub charge_bytes: usize,
}

fn length(events: &[Arc<SharedEvent>], prev_kv: bool) -> usize {
    events.iter().map(|event| event_field_len(event.kv(), event.previous().filter(|_| prev_kv))).sum()
}

/// Divides `events` into runs of less than `max_bytes`, or of one event.
fn runs(mut events: &[Arc<SharedEvent>], prev_kv: bool, max_bytes: usize) -> Vec<&[Arc<SharedEvent>]> {
    let mut runs = Vec::new();
    while !events.is_empty() {
        let mut bytes = 0;
        let fitting = events.chunks(1).take_while(|event| {
            bytes += length(event, prev_kv);
            bytes < max_bytes
        });
        runs.extend(events.split_off(..fitting.count().max(1)));
    }
    runs
}

/// A response of `max_bytes` or more becomes several if its watcher has asked for fragments (etcd:W15).
pub fn split(
    outputs: &[WatchOutput],
    base: Header,
    max_bytes: usize,
    memory: &StreamMemory,
) -> VecDeque<Part> {
    let mut parts = VecDeque::new();
    for output in outputs {
        let WatchOutput::Events { watch_id, revision, events, prev_kv, fragment } = output else {
            parts.extend(of_response(&watch_response(output, &base), &[], false, memory));
            continue;
        };
        let header = Some(response_header(&Header { revision: *revision, ..base }));
        let mut response =
            pb::WatchResponse { header, watch_id: *watch_id, fragment: true, ..Default::default() };
        let limit = if *fragment { max_bytes.saturating_sub(response.encoded_len()) } else { usize::MAX };
        let fragments = runs(events.as_slice(), *prev_kv, limit);
        for (number, events) in fragments.iter().enumerate() {
            response.fragment = number + 1 < fragments.len();
            parts.extend(of_response(&response, events, *prev_kv, memory));
        }
    }
    parts
}

/// `response` lacks its `events`.
fn of_response(
    response: &pb::WatchResponse,
    events: &[Arc<SharedEvent>],
    prev_kv: bool,
    memory: &StreamMemory,
) -> Vec<Part> {
    let whole = response.encoded_len() + length(events, prev_kv);
    let mut head = [&message_prefix(whole)[..], &response.encode_to_vec()].concat();
    if let Some(bytes) = memory.whole_charge(whole) {
        return vec![Part { head, events: events.to_vec(), prev_kv, charge_bytes: PREFIX_BYTES + bytes }];
    }
    let part = |events: &[Arc<SharedEvent>]| Part {
        charge_bytes: head.len() + length(events, prev_kv),
        head: std::mem::take(&mut head),
        events: events.to_vec(),
        prev_kv,
    };
    runs(events, prev_kv, knob!(PART_BYTES, 100)).into_iter().map(part).collect()
}

impl Part {
    /// The frames of the part. Its events keep no encoding, so each frame is freed when it is sent.
    pub async fn encode<R: Runtime>(
        self,
        node: &Node<R>,
        mut charge: Charge,
    ) -> Result<Vec<Paid>, ValueError> {
        let mut frames = Vec::new();
        if !self.head.is_empty() {
            let head = charge.split(self.head.len());
            frames.push(Paid::by_charge(self.head, head));
        }
        for events in runs(&self.events, self.prev_kv, knob!(PART_BYTES, 100)) {
            let mut records: Vec<KeyValue> = Vec::new();
            for event in events {
                records.push(event.kv().clone());
                records.extend(event.previous().filter(|_| self.prev_kv).cloned());
            }
            let loaded = node.load_values(&records, Caching::Bypass, RequestContext::default()).await?;
            let (mut loaded, bytes) = (loaded.iter(), length(events, self.prev_kv));
            frames.push(Paid::write(charge.split(bytes), bytes, |buffer| {
                for event in events {
                    let record = loaded.next().expect("one for each");
                    put_event_field(
                        record,
                        event.previous().filter(|_| self.prev_kv).and_then(|_| loaded.next()),
                        buffer,
                    );
                }
            }));
        }
        // The rest of the charge is for the gateway's JSON.
        let last = frames.pop().expect("a part is not empty").keeping(charge);
        Ok(frames.into_iter().chain([last]).collect())
    }
}
