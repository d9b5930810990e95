//! Responses that exceed what a connection can be charged, or what one turn can encode. A revision is never split between
//! responses, so they are encoded in parts, as fast as the client reads them.

use std::collections::VecDeque;
use std::sync::Arc;

use etched_proto::etcdserverpb as pb;
use prost::Message;

use super::memory::StreamMemory;
use super::response_writer::overfills_fragment;
use crate::api::convert::response_encoder::{event_field_len, put_event_field};
use crate::api::convert::{response_header, watch_response};
use crate::api::grpc::framing::{PREFIX_BYTES, message_prefix};
use crate::api::http::paid::Paid;
use crate::node::api::{Header, RequestContext, SharedEvent, WatchEvents, WatchOutput};
use crate::node::sharing::account::Charge;
use crate::node::{Caching, Node, ValueError};
use crate::runtime::{Runtime, yield_to_io};
use crate::types::{Hold, KeyValue};

/// The events of a run, unless it has only one.
const PART_BYTES: usize = 128 * 1024;
/// The most events that are handled in one turn.
const TURN_EVENTS: usize = 8192;

/// A stretch of a response.
pub struct Part {
    /// What precedes the events. Empty in all parts but the first.
    head: Vec<u8>,
    runs: VecDeque<Run>,
    prev_kv: bool,
    /// Of the charge that [`Part::encode`] needs.
    pub charge_bytes: usize,
}

/// The events of one frame.
#[derive(Default)]
struct Run {
    events: Vec<Arc<SharedEvent>>,
    /// Their encoded length.
    bytes: usize,
}

/// Whether `outputs` have too many events to be encoded at once.
pub fn are_many(outputs: &[WatchOutput]) -> bool {
    outputs.iter().map(WatchOutput::event_count).sum::<usize>() > knob!(TURN_EVENTS, 5)
}

/// Drops unsent parts, on another thread if they have many events.
pub fn free<R: Runtime>(parts: VecDeque<Part>) {
    if parts.iter().flat_map(|part| &part.runs).map(|run| run.events.len()).sum::<usize>() > TURN_EVENTS {
        R::spawn_blocking("free", move || drop(parts)).detach();
    }
}

/// Divides `events` into fragments of less than `max_bytes`, or of one event. Adds their holds to `holds`.
async fn fragments<R: Runtime>(
    events: WatchEvents,
    prev_kv: bool,
    max_bytes: usize,
    holds: &mut Vec<Hold>,
) -> Vec<VecDeque<Run>> {
    let events = match events {
        WatchEvents::One(event) => vec![event],
        WatchEvents::Many(events) => events,
    };
    let (mut fragments, mut fragment_bytes) = (Vec::<VecDeque<Run>>::new(), 0);
    for (count, event) in (1usize..).zip(events) {
        let bytes = event_field_len(event.kv(), event.previous().filter(|_| prev_kv));
        if !holds.last().is_some_and(|last| last.is_same(&event.hold)) {
            holds.extend(event.hold.if_any());
        }
        if fragments.is_empty() || overfills_fragment(fragment_bytes + bytes, max_bytes) {
            fragments.push(VecDeque::new());
            fragment_bytes = 0;
        }
        let runs = fragments.last_mut().expect("a fragment was added");
        if runs.back().is_none_or(|run| run.bytes + bytes >= knob!(PART_BYTES, 100)) {
            runs.push_back(Run::default());
        }
        let run = runs.back_mut().expect("a run was added");
        run.events.push(event);
        run.bytes += bytes;
        fragment_bytes += bytes;
        if count.is_multiple_of(knob!(TURN_EVENTS, 5)) {
            yield_to_io::<R>().await;
        }
    }
    fragments
}

/// A response of `max_bytes` or more becomes several if its watcher has asked for fragments (etcd:W15). Also returns the
/// holds of the events.
pub async fn split<R: Runtime>(
    outputs: Vec<WatchOutput>,
    base: Header,
    max_bytes: usize,
    memory: &StreamMemory,
) -> (VecDeque<Part>, Vec<Hold>) {
    let (mut parts, mut holds) = (VecDeque::new(), Vec::new());
    for output in outputs {
        let WatchOutput::Events { watch_id, revision, events, prev_kv, fragment } = output else {
            parts.extend(of_response(&watch_response(&output, &base), VecDeque::new(), false, memory));
            continue;
        };
        let header = Some(response_header(&Header { revision, ..base }));
        let mut response = pb::WatchResponse { header, watch_id, fragment: true, ..Default::default() };
        let limit = if fragment { max_bytes.saturating_sub(response.encoded_len()) } else { usize::MAX };
        let mut fragments = fragments::<R>(events, prev_kv, limit, &mut holds).await.into_iter();
        while let Some(runs) = fragments.next() {
            response.fragment = fragments.len() > 0;
            parts.extend(of_response(&response, runs, prev_kv, memory));
        }
    }
    (parts, holds)
}

/// `response` lacks its events.
fn of_response(
    response: &pb::WatchResponse,
    runs: VecDeque<Run>,
    prev_kv: bool,
    memory: &StreamMemory,
) -> Vec<Part> {
    let whole = response.encoded_len() + runs.iter().map(|run| run.bytes).sum::<usize>();
    let mut head = [&message_prefix(whole)[..], &response.encode_to_vec()].concat();
    if let Some(bytes) = memory.whole_charge(whole).or(runs.is_empty().then_some(whole)) {
        return vec![Part { head, runs, prev_kv, charge_bytes: PREFIX_BYTES + bytes }];
    }
    let part = |run: Run| Part {
        charge_bytes: head.len() + run.bytes,
        head: std::mem::take(&mut head),
        runs: [run].into(),
        prev_kv,
    };
    runs.into_iter().map(part).collect()
}

impl Part {
    /// Turns the part into frames. Its events keep no encoding, so each frame is freed when it is sent.
    pub async fn encode<R: Runtime>(
        &mut self,
        node: &Node<R>,
        mut charge: Charge,
    ) -> Result<Vec<Paid>, ValueError> {
        let mut frames = Vec::new();
        if !self.head.is_empty() {
            let head = charge.split(self.head.len());
            frames.push(Paid::by_charge(std::mem::take(&mut self.head), head));
        }
        while let Some(Run { events, bytes }) = self.runs.pop_front() {
            let mut records: Vec<KeyValue> = Vec::new();
            for event in &events {
                records.push(event.kv().clone());
                records.extend(event.previous().filter(|_| self.prev_kv).cloned());
            }
            let loaded = node.load_values(&records, Caching::Bypass, RequestContext::default()).await?;
            let mut loaded = loaded.iter();
            frames.push(Paid::write(charge.split(bytes), bytes, |buffer| {
                for event in &events {
                    let record = loaded.next().expect("one for each");
                    put_event_field(
                        record,
                        event.previous().filter(|_| self.prev_kv).and_then(|_| loaded.next()),
                        buffer,
                    );
                }
            }));
            if !self.runs.is_empty() {
                yield_to_io::<R>().await;
            }
        }
        // The rest of the charge is for the gateway's JSON.
        let last = frames.pop().expect("a part is not empty").keeping(charge);
        Ok(frames.into_iter().chain([last]).collect())
    }
}
