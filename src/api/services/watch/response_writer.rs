//! Encodes watch responses as gRPC messages. An event is encoded once for all watchers. Small events are copied
//! into the buffer of each stream, large ones are sent without a copy.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;

use crate::api::convert::response_encoder::{event_field, number_len, put_header, put_number};
use crate::api::convert::watch_response;
use crate::api::grpc::framing::message_prefix;
use crate::node::api::{Header, SharedEvent, WatchOutput};

/// Smallest event that is not copied. It gets a frame of its own, which costs about a system call, as much as
/// copying this many bytes.
const SPLICED_BYTES: usize = 8 * 1024;
/// Estimated size of a small response.
const RESPONSE_BYTES: usize = 192;
/// Largest space that is reserved ahead.
const MAX_RESERVED_BYTES: usize = 20 * 1024;

/// Numbers of fields of `WatchResponse`.
const WATCH_ID: u32 = 2;
const FRAGMENT: u32 = 7;
/// Length of the field `fragment`.
const FRAGMENT_BYTES: usize = 2;

/// The encoded responses of one stream that are not sent yet.
#[derive(Default)]
pub struct ResponseWriter {
    /// The header of all responses of a batch, without the revision.
    base: Header,
    /// A response of this size or more is split if its watcher asked for fragments (etcd:W15).
    max_bytes: usize,
    /// Bytes behind those in `frames`.
    buffer: BytesMut,
    frames: VecDeque<Bytes>,
    /// Invariant: the number of bytes in `frames`.
    framed_bytes: usize,
    /// Invariant: the encoded field `header` with `header_revision`, if that is set.
    header: Vec<u8>,
    header_revision: Option<i64>,
}

/// Whether an event must go into the next fragment, because this one would have `bytes` with it (etcd:W15).
pub fn overfills_fragment(bytes: usize, max_bytes: usize) -> bool {
    sometimes!("a watch response is split into fragments", bytes >= max_bytes);
    bytes >= max_bytes
}

impl ResponseWriter {
    pub fn new(max_bytes: usize) -> Self {
        ResponseWriter { max_bytes, ..ResponseWriter::default() }
    }

    /// Encodes `outputs` in order. Their headers are `base` with a revision each.
    pub fn write(&mut self, outputs: &[WatchOutput], base: Header) {
        self.buffer.reserve((outputs.len() * RESPONSE_BYTES).min(MAX_RESERVED_BYTES));
        (self.base, self.header_revision) = (base, None);
        outputs.iter().for_each(|output| self.write_output(output));
    }

    /// Number of bytes to send.
    pub fn len(&self) -> usize {
        self.framed_bytes + self.buffer.len()
    }

    /// Takes the next bytes to send.
    pub fn pop(&mut self) -> Option<Bytes> {
        if self.frames.is_empty() {
            self.flush();
            // The rest of the buffer's allocation would keep the sent bytes alive.
            self.buffer = BytesMut::new();
        }
        let frame = self.frames.pop_front()?;
        self.framed_bytes -= frame.len();
        Some(frame)
    }

    fn write_output(&mut self, output: &WatchOutput) {
        let WatchOutput::Events { watch_id, revision, events, prev_kv, fragment } = output else {
            let message = watch_response(output, &self.base);
            self.buffer.put_slice(&message_prefix(message.encoded_len()));
            message.encode_raw(&mut self.buffer);
            return;
        };
        self.set_header(*revision);
        let field = |event: &Arc<SharedEvent>| event.encoded(*prev_kv, event_field).clone();
        match events.as_slice() {
            [event] => self.write_events(*watch_id, false, &[event.encoded(*prev_kv, event_field)]),
            several => {
                let fields: Vec<Bytes> = several.iter().map(field).collect();
                self.write_fragments(*watch_id, *fragment, &fields);
            }
        }
    }

    /// Writes one response, or several if it is large and the watcher asked for fragments. Each of them is
    /// below the limit, unless it has a single event that is not. All but the last have the flag `fragment`
    /// (etcd:W15).
    fn write_fragments(&mut self, watch_id: i64, fragment: bool, fields: &[Bytes]) {
        let base = self.base_len(watch_id);
        let all: usize = fields.iter().map(Bytes::len).sum();
        if !fragment || base + all < self.max_bytes {
            return self.write_events(watch_id, false, &fields.iter().collect::<Vec<_>>());
        }
        let mut piece: Vec<&Bytes> = Vec::new();
        let mut bytes = base + FRAGMENT_BYTES;
        for field in fields {
            if !piece.is_empty() && overfills_fragment(bytes + field.len(), self.max_bytes) {
                self.write_events(watch_id, true, &piece);
                piece.clear();
                bytes = base + FRAGMENT_BYTES;
            }
            bytes += field.len();
            piece.push(field);
        }
        self.write_events(watch_id, mutant!(LastFragmentMarked), &piece);
    }

    fn write_events(&mut self, watch_id: i64, is_fragment: bool, fields: &[&Bytes]) {
        let events: usize = fields.iter().map(|field| field.len()).sum();
        let flag = if is_fragment { FRAGMENT_BYTES } else { 0 };
        let length = self.base_len(watch_id) + flag + events;
        self.buffer.put_slice(&message_prefix(length));
        self.buffer.put_slice(&self.header);
        put_number(WATCH_ID, watch_id, &mut self.buffer);
        put_number(FRAGMENT, is_fragment.into(), &mut self.buffer);
        for field in fields {
            if field.len() < knob!(SPLICED_BYTES, 40) {
                self.buffer.put_slice(field);
            } else {
                self.flush();
                self.framed_bytes += field.len();
                self.frames.push_back((*field).clone());
            }
        }
    }

    /// Length of the fields `header` and `watch_id`.
    fn base_len(&self, watch_id: i64) -> usize {
        self.header.len() + number_len(watch_id)
    }

    fn set_header(&mut self, revision: i64) {
        if self.header_revision != Some(revision) {
            self.header.clear();
            put_header(&Header { revision, ..self.base }, &mut self.header);
            self.header_revision = Some(revision);
        }
    }

    fn flush(&mut self) {
        if !self.buffer.is_empty() {
            self.framed_bytes += self.buffer.len();
            self.frames.push_back(self.buffer.split().freeze());
        }
    }
}

#[cfg(test)]
mod tests {
    use etched_proto::etcdserverpb::WatchResponse;
    use proptest::prelude::*;

    use super::*;
    use crate::node::api::WatchEvents;
    use crate::types::{Event, KeyValue, KeyValueFields};

    fn announced(main: i64, value: usize, has_previous: bool) -> Arc<SharedEvent> {
        let record = |main| {
            let fields = KeyValueFields { mod_revision: main, version: 1, ..KeyValueFields::default() };
            KeyValue::new(fields, b"key", &vec![7; value])
        };
        let prev_kv = has_previous.then(|| record(main - 1));
        Arc::new(SharedEvent::new(Event { kv: record(main), prev_kv }))
    }

    /// Encodes `outputs` and decodes them again, each response with its length.
    fn decode(outputs: &[WatchOutput], of: Header, max_bytes: usize) -> Vec<(usize, WatchResponse)> {
        let mut writer = ResponseWriter::new(max_bytes);
        writer.write(outputs, of);
        let bytes = writer.len();
        let all: Vec<u8> = std::iter::from_fn(|| writer.pop()).flatten().collect();
        assert_eq!((all.len(), writer.len()), (bytes, 0));
        let mut left = all.as_slice();
        let mut messages = Vec::new();
        while let Some((prefix, rest)) = left.split_first_chunk::<5>() {
            assert_eq!(prefix[0], 0, "not compressed");
            let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
            messages.push((length, WatchResponse::decode(&rest[..length]).expect("a whole message")));
            left = &rest[length..];
        }
        messages
    }

    proptest! {
        /// Fragments have all events of the whole response, all but the last have the flag, and none is too
        /// large unless it has a single event (etcd:W15).
        #[test]
        fn fragments(
            sizes in prop::collection::vec(prop_oneof![0usize..300, 8000usize..9000], 1..20),
            max in 64usize..2000,
            fragment: bool,
            prev_kv: bool,
            watch_id in prop_oneof![Just(0i64), any::<i64>()],
        ) {
            let events = sizes.iter().zip(2..).map(|(size, main)| announced(main, *size, main % 3 == 0));
            let events = WatchEvents::Many(events.collect());
            let output = WatchOutput::Events { watch_id, revision: 99, events, prev_kv, fragment };
            let of = Header { cluster_id: 1, member_id: u64::MAX, raft_term: 7, revision: 0 };
            let whole = watch_response(&output, &of);
            let last = WatchOutput::Progress { watch_id: -1, revision: 99 };
            let mut pieces = decode(&[output, last.clone()], of, max);
            prop_assert_eq!(pieces.pop().map(|(_, message)| message), Some(watch_response(&last, &of)));
            let joined: Vec<_> = pieces.iter().flat_map(|(_, piece)| piece.events.clone()).collect();
            prop_assert_eq!(&joined, &whole.events);
            if !fragment || whole.encoded_len() < max {
                prop_assert_eq!(&pieces, &[(whole.encoded_len(), whole.clone())]);
            }
            for (index, (length, piece)) in pieces.iter().enumerate() {
                prop_assert_eq!(piece.fragment, index + 1 < pieces.len());
                prop_assert!(!fragment || *length < max || piece.events.len() == 1);
                prop_assert!(!piece.events.is_empty());
                prop_assert_eq!((piece.watch_id, piece.header), (watch_id, whole.header));
            }
        }
    }
}
