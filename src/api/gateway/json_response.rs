//! A gRPC response as JSON. Messages are converted as they arrive, so a large response takes as little memory as
//! over gRPC. Only a message of a stream is sent whole and alone, because clients parse each HTTP chunk by itself,
//! unless there is no memory for that.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use futures_util::future::poll_fn;
use http::{HeaderValue, Response, header};
use http_body::{Body as _, Frame};
use http_body_util::Full;
use prost_reflect::MessageDescriptor;
use tonic::body::Body;
use tonic::{Code, Status};

use super::error_response::{error_response, stream_error};
use super::json_writer::{JsonWriter, TextForm};
use crate::api::grpc::framing::{MAX_SENT_BYTES, PREFIX_BYTES, message_length};
use crate::api::grpc::status::status;
use crate::api::http::door::{FRAME_OVERHEAD_BYTES, PrepaidJson};
use crate::api::http::paid::{Paid, paid, paid_whole};
use crate::api::http::revocation::Revocation;
use crate::node::sharing::account::Charge;
use crate::node::sharing::budget::Urgency;
use crate::node::sharing::budgets::ClientMemory;
use crate::types::Error;

/// The bytes that are converted at a time. Their JSON is charged or freed before any other task runs.
const STEP_BYTES: usize = 48 * 1024;
/// About what the names and numbers of a header and of one record take.
const HEADER_JSON_BYTES: usize = 256;

/// Converts a response whose messages have the type `message`. Waits for the first message or the refusal, which
/// decides about the HTTP status.
pub async fn json_response(
    response: Response<Body>,
    message: MessageDescriptor,
    is_stream: bool,
    client: ClientMemory,
) -> Response<Body> {
    let (mut parts, body) = response.into_parts();
    if let Some(refused) = Status::from_header_map(&parts.headers).filter(|status| status.code() != Code::Ok)
    {
        return error_response(&refused, is_stream);
    }
    let prepaid = parts.extensions.remove().unwrap_or_default();
    let (source, partial, whole, next) = Default::default();
    let mut messages = JsonMessages {
        body,
        source,
        partial,
        partial_charge: client.require(0),
        whole,
        next,
        prepaid,
        client,
        message,
        writer: None,
        is_stream,
    };
    let first = match poll_fn(|cx| messages.poll_next(cx)).await {
        Ok(first) => first.unwrap_or_default(),
        Err(refused) => return error_response(&refused, is_stream),
    };
    let is_complete = !is_stream && messages.writer.is_none();
    if is_complete {
        // The metrics count a call whose status is not read as canceled.
        let _ = poll_fn(|cx| messages.poll_next(cx)).await;
    }
    let mut response = match is_complete {
        true => paid_whole(first, |json| Response::new(Body::new(Full::new(json)))),
        false => {
            paid(JsonBody { first: Some(first), rest: Some(messages) }, |body| Response::new(Body::new(body)))
        }
    };
    if let Some(revocation) = parts.extensions.remove::<Revocation>() {
        response.extensions_mut().insert(revocation);
    }

    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert("grpc-metadata-content-type", HeaderValue::from_static("application/grpc"));
    response
}

/// A message of a stream, which is collected so that it can be sent whole.
struct Whole {
    json: Vec<u8>,
    /// The part of the capacity that the charges of `sources` cover.
    credit: usize,
    sources: Vec<Bytes>,
    /// For the rest.
    charge: Charge,
}

impl Whole {
    /// For a message of `length` bytes. `None` without the memory.
    fn begin(length: usize, credit: usize, client: &ClientMemory) -> Option<Whole> {
        let mut whole = Whole { json: Vec::new(), credit, sources: Vec::new(), charge: client.require(0) };
        whole.reserve(length / 2 * 3).then_some(whole)
    }

    /// Makes room for `more` bytes, if they are granted.
    fn reserve(&mut self, more: usize) -> bool {
        let needed = self.json.len() + more;
        if needed <= self.json.capacity() {
            return true;
        }
        let capacity = needed.max(self.json.capacity() / 2 * 3);
        // A buffer that grows may be copied.
        let bytes = (capacity + self.json.len()).saturating_sub(self.credit);
        // Small messages must not be split because other clients fill the budget.
        let urgency = if capacity <= STEP_BYTES { Urgency::Fair } else { Urgency::Patient };
        let is_granted = self.charge.resize_sparing(bytes + FRAME_OVERHEAD_BYTES, urgency);
        if is_granted {
            self.json.reserve_exact(capacity - self.json.len());
        }
        is_granted
    }

    fn finish(self) -> Paid {
        Paid::by_charge(self.json, self.charge).keeping(self.sources)
    }
}

/// The messages of a gRPC body.
struct JsonMessages {
    body: Body,
    /// The unconverted rest of the last frame.
    source: Bytes,
    /// The start of a field that `source` continues.
    partial: Vec<u8>,
    partial_charge: Charge,
    whole: Option<Whole>,
    /// The piece that has not fitted into `whole`.
    next: Option<Paid>,
    prepaid: PrepaidJson,
    client: ClientMemory,
    message: MessageDescriptor,
    /// The message that has begun.
    writer: Option<JsonWriter>,
    is_stream: bool,
}

impl JsonMessages {
    /// The next piece of JSON, `None` at the end. Errors: the status of a call that failed.
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Paid>, Status>> {
        loop {
            if let Some(piece) = self.next.take() {
                return Poll::Ready(Ok(Some(piece)));
            }
            while !self.source.is_empty() {
                if let Some(piece) = self.step()? {
                    return Poll::Ready(Ok(Some(piece)));
                }
            }
            let frame = match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(frame) => frame?,
                None => return Poll::Ready(Ok(None)),
            };
            match frame.into_data() {
                Ok(data) => self.source = data,
                Err(frame) => {
                    let trailers = frame.into_trailers().unwrap_or_default();
                    let status = Status::from_header_map(&trailers);
                    let refused = status.filter(|status| status.code() != Code::Ok);
                    return Poll::Ready(refused.map_or(Ok(None), Err));
                }
            }
        }
    }

    /// Converts a part of `source`. Returns the piece to send, if that completes one.
    fn step(&mut self) -> Result<Option<Paid>, Status> {
        let (source, mut joined) = (std::mem::take(&mut self.source), std::mem::take(&mut self.partial));
        let mut taken = source.len().min(knob!(STEP_BYTES, 300));
        let mut json = Vec::with_capacity(taken / 2 * 3 + HEADER_JSON_BYTES);
        let mut rest = &source[..taken];
        if !joined.is_empty() {
            joined.extend_from_slice(rest);
            rest = &joined;
        }
        let is_complete = self.convert(&mut rest, &mut json);
        if is_complete {
            taken -= rest.len()
        } else {
            self.partial = rest.to_vec()
        }
        self.partial_charge.resize(self.partial.len(), Urgency::Fair).map_err(status)?;
        // An empty slice would keep the frame and its charge.
        self.source = if taken < source.len() { source.slice(taken..) } else { Bytes::new() };
        if let Some(whole) = &mut self.whole
            && whole.reserve(json.len())
        {
            whole.json.extend_from_slice(&json);
            whole.sources.extend((whole.credit > 0).then_some(source));
            return Ok(self.whole.take_if(|_| is_complete).map(Whole::finish));
        }
        if !json.is_empty() {
            json.shrink_to_fit();
            // The permit of the source ends a response that is not read.
            self.next = Some(self.piece(json)?.keeping(source));
        }
        Ok(self.whole.take().filter(|it| !it.json.is_empty()).map(Whole::finish).or_else(|| self.next.take()))
    }

    fn piece(&self, json: impl AsRef<[u8]> + Send + 'static) -> Result<Paid, Status> {
        let charge = self.client.grant(json.as_ref().len() + FRAME_OVERHEAD_BYTES);
        Ok(Paid::by_charge(json, charge.ok_or_else(|| status(Error::TooManyRequests))?))
    }

    /// Converts the start of `bytes`. True if that ends a message.
    fn convert(&mut self, bytes: &mut &[u8], json: &mut Vec<u8>) -> bool {
        if self.writer.is_none() {
            let Ok(Some(length)) = message_length(bytes, MAX_SENT_BYTES) else { return false };
            bytes.advance(PREFIX_BYTES);
            if self.is_stream {
                json.extend_from_slice(b"{\"result\":");
                self.whole = Whole::begin(length, self.prepaid.credit(length), &self.client);
            }
            let text = if self.is_stream { TextForm::ForHtml } else { TextForm::Plain };
            self.writer = Some(JsonWriter::new(self.message.clone(), length, text, json));
        }
        let is_complete = self.writer.take_if(|writer| writer.write(bytes, json)).is_some();
        if is_complete && self.is_stream {
            json.extend_from_slice(b"}\n");
        }
        is_complete
    }
}

/// A body of several pieces.
struct JsonBody {
    first: Option<Paid>,
    /// `None` at the end.
    rest: Option<JsonMessages>,
}

impl http_body::Body for JsonBody {
    type Data = Paid;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Paid>, Status>>> {
        let this = self.get_mut();
        if let Some(first) = this.first.take().filter(Buf::has_remaining) {
            return Poll::Ready(Some(Ok(Frame::data(first))));
        }
        let Some(messages) = &mut this.rest else { return Poll::Ready(None) };
        let next = ready!(messages.poll_next(cx));
        if let Ok(Some(json)) = next {
            return Poll::Ready(Some(Ok(Frame::data(json))));
        }
        let messages = this.rest.take().expect("it was just polled");
        let is_between_lines = messages.is_stream && (messages.writer.is_none() || messages.whole.is_some());
        Poll::Ready(match next {
            Err(status) if is_between_lines => Some(messages.piece(stream_error(&status)).map(Frame::data)),
            // The client has half a message, so its connection breaks.
            Err(status) => Some(Err(status)),
            Ok(_) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use etched_proto::{etcdserverpb as pb, mvccpb};
    use futures_util::FutureExt;
    use prost::Message;

    use super::*;
    use crate::api::gateway::routes;
    use crate::api::grpc::framing::message_prefix;
    use crate::api::grpc::response::encoded_response;
    use crate::node::sharing::budgets::Budgets;
    use crate::runtime::MachineMemory;

    fn largest_record() -> mvccpb::KeyValue {
        mvccpb::KeyValue { value: vec![0; 1536 * 1024].into(), ..Default::default() }
    }

    /// The number of pieces in which a member without free memory sends `message`.
    fn pieces(route: &str, message: &impl Message) -> usize {
        let budgets = Budgets::smallest();
        budgets.fit(Some(MachineMemory { total_bytes: 1 << 27, available_bytes: 0 }));
        let (client, method) = (budgets.admit(1).unwrap(), routes::method(route).unwrap());
        let is_watch = method.is_server_streaming();
        let framed = [&message_prefix(message.encoded_len())[..], &message.encode_to_vec()].concat();
        let mut response = encoded_response(framed);
        if is_watch {
            response.extensions_mut().insert(PrepaidJson { max_bytes: client.max_watch_bytes() });
        }
        let converted = json_response(response, method.output(), is_watch, client.clone());
        let (mut body, mut pieces) = (converted.now_or_never().unwrap().into_body(), Vec::new());
        while let Some(frame) = http_body_util::BodyExt::frame(&mut body).now_or_never().unwrap() {
            pieces.push(frame.unwrap().into_data().unwrap().to_vec());
        }
        assert!(client.evicted().now_or_never().is_none());
        let json: serde_json::Value = serde_json::from_slice(&pieces.concat()).unwrap();
        let json = if is_watch { &json["result"] } else { &json };
        let parsed = prost_reflect::DynamicMessage::deserialize(method.output(), json).unwrap();
        assert!(parsed.encode_to_vec() == message.encode_to_vec());
        pieces.len()
    }

    #[test]
    fn the_largest_record_is_read_without_free_memory() {
        let range = pb::RangeResponse { kvs: vec![largest_record()], ..Default::default() };
        assert!(pieces("kv/range", &range) > 1);
    }

    #[test]
    fn a_watch_response_is_split_only_if_it_does_not_fit() {
        let (kv, prev_kv) = (Some(largest_record()), None);
        let event = mvccpb::Event { kv, prev_kv, ..Default::default() };
        let watched = |count| pb::WatchResponse { events: vec![event.clone(); count], ..Default::default() };
        assert_eq!([1, 4].map(|count| pieces("watch", &watched(count)) > 1), [false, true]);
    }
}
