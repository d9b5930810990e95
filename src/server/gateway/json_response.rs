//! A gRPC response as JSON. Messages are converted as they arrive, so a large response takes as little memory as
//! over gRPC. Only a message of a stream is sent whole and alone, because clients parse each HTTP chunk by itself.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use futures_util::future::poll_fn;
use http::{HeaderValue, Response, header};
use http_body::{Body as _, Frame};
use http_body_util::Full;
use prost_reflect::MessageDescriptor;
use tonic::body::Body;
use tonic::{Code, Status};

use super::error_response::{error_response, stream_error};
use super::json_writer::{JsonWriter, TextForm};
use crate::node::sharing::account::{Charge, guarded};
use crate::server::grpc::framing::{MAX_SENT_BYTES, PREFIX_BYTES, message_length};
use crate::server::http::door::{FRAME_OVERHEAD_BYTES, Prepaid, PrepaidJson, SMALL_BYTES};
use crate::server::http::revocation::Revocation;

/// JSON above this size gives back most of its spare capacity, which is charged too.
const LARGE_BYTES: usize = 256 * 1024;

/// Converts a response whose messages have the type `message`. Waits for the first message or the refusal, which
/// decides about the HTTP status. `charge` grows with the conversion.
pub async fn json_response(
    response: Response<Body>,
    message: MessageDescriptor,
    is_stream: bool,
    charge: Charge,
) -> Response<Body> {
    let (mut parts, body) = response.into_parts();
    if let Some(refused) = Status::from_header_map(&parts.headers).filter(|status| status.code() != Code::Ok)
    {
        return error_response(&refused, is_stream);
    }
    let prepaid = parts.extensions.remove().unwrap_or_default();
    let (received, json, sources, source_bytes) = Default::default();
    let mut messages = JsonMessages {
        body,
        received,
        json,
        sources,
        source_bytes,
        prepaid,
        charge,
        message,
        writer: None,
        is_stream,
    };
    let first = match poll_fn(|cx| messages.poll_next(cx)).await {
        Ok(first) => first.unwrap_or_default(),
        Err(refused) => return error_response(&refused, is_stream),
    };
    let is_complete = !is_stream && messages.writer.is_none();
    if is_complete && !mutant!(GatewayCallsCountAsCanceled) {
        // The metrics count a call whose status is not read as canceled.
        let _ = poll_fn(|cx| messages.poll_next(cx)).await;
    }
    let mut response = Response::new(match is_complete {
        true => Body::new(Full::new(first)),
        false => Body::new(JsonBody { first: Some(first), rest: Some(messages) }),
    });
    if let Some(revocation) = parts.extensions.remove::<Revocation>() {
        response.extensions_mut().insert(revocation);
    }
    response.extensions_mut().insert(Prepaid);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert("grpc-metadata-content-type", HeaderValue::from_static("application/grpc"));
    response
}

/// The messages of a gRPC body.
struct JsonMessages {
    body: Body,
    /// Received and not converted yet: the start of a field, or further messages.
    received: BytesMut,
    /// Converted and not returned yet: the start of a message of a stream.
    json: Vec<u8>,
    /// The data that `json` is made of. Its charge counts until the JSON is sent.
    sources: Vec<Bytes>,
    /// The total length of `sources`, of which a large revision has thousands.
    source_bytes: usize,
    prepaid: PrepaidJson,
    /// For `received`, and the part of `json` that is not prepaid.
    charge: Charge,
    message: MessageDescriptor,
    /// The message that has begun.
    writer: Option<JsonWriter>,
    is_stream: bool,
}

impl JsonMessages {
    /// The next piece of JSON, `None` at the end. Errors: the status of a call that failed.
    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            self.convert();
            self.json.shrink_to(LARGE_BYTES.max(self.json.len() / 8 * 9));
            let credit = self.prepaid.credit(self.source_bytes);
            let json_bytes = self.json.capacity().saturating_sub(credit) + FRAME_OVERHEAD_BYTES;
            self.charge.require(json_bytes + self.received.len());
            if !self.json.is_empty() && (!self.is_stream || self.writer.is_none()) {
                self.source_bytes = 0;
                let charges = (std::mem::take(&mut self.sources), self.charge.split(json_bytes));
                return Poll::Ready(Ok(Some(guarded(std::mem::take(&mut self.json), charges))));
            }
            let frame = match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(frame) => frame?,
                None => return Poll::Ready(Ok(None)),
            };
            match frame.into_data() {
                Ok(data) => {
                    self.received.extend_from_slice(&data);
                    self.source_bytes += data.len();
                    self.sources.push(data);
                }
                Err(frame) => {
                    let trailers = frame.into_trailers().unwrap_or_default();
                    let status = Status::from_header_map(&trailers);
                    let refused = status.filter(|status| status.code() != Code::Ok);
                    return Poll::Ready(refused.map_or(Ok(None), Err));
                }
            }
        }
    }

    /// Converts what has been received, up to the end of a message.
    fn convert(&mut self) {
        let (json, mut rest) = (&mut self.json, &self.received[..]);
        loop {
            let Some(writer) = &mut self.writer else {
                let Ok(Some(length)) = message_length(rest, MAX_SENT_BYTES) else { break };
                rest.advance(PREFIX_BYTES);
                let (start, text): (&[u8], _) = match self.is_stream {
                    true => (b"{\"result\":", TextForm::ForHtml),
                    false => (b"", TextForm::Plain),
                };
                json.extend_from_slice(start);
                self.writer = Some(JsonWriter::new(self.message.clone(), length, text, json));
                continue;
            };
            if !writer.write(&mut rest, json) {
                break;
            }
            self.writer = None;
            if self.is_stream {
                json.extend_from_slice(b"}\n");
            }
            break;
        }
        let converted = self.received.len() - rest.len();
        self.received.advance(converted);
        if self.received.is_empty() && converted > SMALL_BYTES {
            // An idle stream would keep the memory of its largest message.
            self.received = BytesMut::new();
        }
    }
}

/// A body of several pieces.
struct JsonBody {
    first: Option<Bytes>,
    /// `None` at the end.
    rest: Option<JsonMessages>,
}

impl http_body::Body for JsonBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if let Some(first) = this.first.take().filter(|first| !first.is_empty()) {
            return Poll::Ready(Some(Ok(Frame::data(first))));
        }
        let Some(messages) = &mut this.rest else { return Poll::Ready(None) };
        let next = ready!(messages.poll_next(cx));
        if let Ok(Some(json)) = next {
            return Poll::Ready(Some(Ok(Frame::data(json))));
        }
        let is_stream = messages.is_stream;
        this.rest = None;
        Poll::Ready(match next {
            Err(status) if is_stream => Some(Ok(Frame::data(stream_error(&status)))),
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
    use crate::node::sharing::budgets::Budgets;
    use crate::runtime::MachineMemory;
    use crate::server::gateway::routes;
    use crate::server::grpc::framing::message_prefix;
    use crate::server::grpc::response::encoded_response;

    fn largest_record() -> mvccpb::KeyValue {
        mvccpb::KeyValue { value: vec![0; 1536 * 1024].into(), ..Default::default() }
    }

    /// Whether a member without free memory closes the connection instead of converting `message`.
    fn is_evicted(route: &str, message: &impl Message) -> bool {
        let budgets = Budgets::smallest();
        budgets.fit(Some(MachineMemory { total_bytes: 1 << 27, available_bytes: 0 }));
        let (client, method) = (budgets.admit(1).unwrap(), routes::method(route).unwrap());
        let is_watch = method.is_server_streaming();
        let framed = [&message_prefix(message.encoded_len())[..], &message.encode_to_vec()].concat();
        let mut response = encoded_response(framed);
        if is_watch {
            response.extensions_mut().insert(PrepaidJson { max_bytes: client.max_watch_bytes() });
        }
        let converted = json_response(response, method.output(), is_watch, client.require(0));
        assert_eq!(converted.now_or_never().unwrap().status(), 200);
        client.evicted().now_or_never().is_some()
    }

    #[test]
    fn the_largest_record_is_read_without_free_memory() {
        let range = pb::RangeResponse { kvs: vec![largest_record()], ..Default::default() };
        assert!(!is_evicted("kv/range", &range));
    }

    #[test]
    fn only_json_beyond_the_charge_of_a_watch_counts_against_its_connection() {
        let (kv, prev_kv) = (Some(largest_record()), Some(largest_record()));
        let event = mvccpb::Event { kv, prev_kv, ..Default::default() };
        let watched = |count| pb::WatchResponse { events: vec![event.clone(); count], ..Default::default() };
        assert_eq!([1, 2].map(|count| is_evicted("watch", &watched(count))), [false, true]);
    }
}
