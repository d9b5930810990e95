//! Lease.LeaseKeepAlive. The requests of a stream are served concurrently and answered in order, so a client
//! with many leases waits for one round of the log, not for one a lease.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use etched_proto::etcdserverpb as pb;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use http::Response;
use http_body::Frame;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use crate::api::convert::response_encoder::{number_len, put_header, put_number};
use crate::api::grpc::framing::{PREFIX_BYTES, message_prefix};
use crate::api::grpc::message_stream::MessageStream;
use crate::api::grpc::metadata::{anonymous_context, requires_leader, token};
use crate::api::grpc::response::{FRAME_BYTES, grpc_response, trailers};
use crate::api::grpc::status::status;
use crate::api::grpc::stream_deadline::StreamDeadline;
use crate::api::http::door::REQUEST_BYTES;
use crate::api::http::idle_hint::IdleHint;
use crate::api::http::request_body::RequestBody;
use crate::node::api::Header;
use crate::node::sharing::account::Charge;
use crate::node::{KeepAliveResponse, KeepAliveSession, Node};
use crate::runtime::Runtime;
use crate::types::Error;
use crate::types::limits::MAX_STREAM_KEEP_ALIVES;

/// The method's path.
pub const PATH: &str = "/etcdserverpb.Lease/LeaseKeepAlive";

/// Unanswered keep-alives that take about as much memory as a request.
const KEEP_ALIVES_PER_CHARGE: usize = 64;

/// Serves one stream.
pub fn call<R: Runtime>(
    node: &Node<R>,
    metadata: &MetadataMap,
    body: RequestBody,
) -> Result<Response<Body>, Status> {
    let context = anonymous_context(node, metadata)?;
    let idle_hint = IdleHint::default();
    let member = node.clone();
    let mut response = grpc_response(KeepAliveBody {
        session: node.keep_alive_session(context, token(metadata).map(Arc::from)),
        writer: ResponseWriter::default(),
        charge: body.memory().require(0),
        requests: MessageStream::new(PATH, body, node),
        stream_deadline: StreamDeadline::new(node, context.deadline, requires_leader(metadata))
            .without_disk(),
        node: node.clone(),
        stop: FuturesUnordered::from_iter([async move { member.stops_serving().await }.boxed()]),
        last: None,
        end: None,
        failure: None,
        is_ended: false,
        idle_hint: idle_hint.clone(),
    });
    response.extensions_mut().insert(idle_hint);
    Ok(response)
}

/// The responses of one stream. It is polled for each request and each response, so a poll does each check
/// only once.
struct KeepAliveBody<R: Runtime> {
    node: Node<R>,
    /// Invariant: it has at most `MAX_STREAM_KEEP_ALIVES` requests. Further ones are not read from the client.
    session: KeepAliveSession<R>,
    /// For the requests of `session`.
    charge: Charge,
    writer: ResponseWriter,
    requests: MessageStream<pb::LeaseKeepAliveRequest>,
    stream_deadline: StreamDeadline<R>,
    /// Completes when the member stops serving. The set polls it only after it was woken.
    stop: FuturesUnordered<BoxFuture<'static, ()>>,
    /// The end of the stream after the responses to all requests: the client has closed its side or sent
    /// a message that cannot be read, or the member stops.
    last: Option<Status>,
    /// The end of the stream after the responses that are ready.
    end: Option<Status>,
    /// The end of the stream in place of a response.
    failure: Option<Status>,
    is_ended: bool,
    idle_hint: IdleHint,
}

impl<R: Runtime> http_body::Body for KeepAliveBody<R> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        this.idle_hint.set(false);
        if this.is_ended {
            return Poll::Ready(None);
        }
        // Requests are read first, so that no input is left behind when a response is returned.
        let wakes_on_request = this.read(cx);
        let responses = this.take_responses(cx);
        this.charge.require(this.session.len() / KEEP_ALIVES_PER_CHARGE * REQUEST_BYTES);
        if this.stop.poll_next_unpin(cx) == Poll::Ready(Some(())) {
            this.last.get_or_insert_with(|| status(Error::Stopped));
        }
        if this.end.is_none() && (this.session.is_empty()) {
            this.end = this.last.take();
        }
        if this.end.is_none()
            && let Poll::Ready(error) = this.stream_deadline.poll_expired(&this.node, cx)
        {
            this.end = Some(status(error));
        }
        if !responses.is_empty() {
            let is_ending = this.end.is_some() || this.failure.is_some();
            this.idle_hint.set(wakes_on_request && !is_ending && responses.len() < FRAME_BYTES);
            return Poll::Ready(Some(Ok(Frame::data(responses))));
        }
        let Some(end) = this.failure.take().or_else(|| this.end.take()) else {
            this.idle_hint.set(wakes_on_request);
            return Poll::Pending;
        };
        this.is_ended = true;
        Poll::Ready(Some(Ok(trailers(&end))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_ended
    }
}

impl<R: Runtime> KeepAliveBody<R> {
    /// Reads the requests that have arrived. True if the next one wakes the task.
    fn read(&mut self, cx: &mut Context<'_>) -> bool {
        sometimes!(
            "a stream reaches its limit of keep-alives without a response",
            self.session.len() >= knob!(MAX_STREAM_KEEP_ALIVES, 2)
        );
        while self.last.is_none()
            && self.end.is_none()
            && self.session.len() < knob!(MAX_STREAM_KEEP_ALIVES, 2)
        {
            match self.requests.poll_next(cx) {
                Poll::Ready(Ok(Some(request))) => self.session.keep_alive(request.id),
                Poll::Ready(Ok(None)) => self.last = Some(Status::ok("")),
                Poll::Ready(Err(error)) => self.last = Some(error),
                Poll::Pending => return true,
            }
        }
        false
    }

    /// The responses that are ready, up to the first failure, as the bytes of one frame. If they are fewer than
    /// `FRAME_BYTES`, no further response is ready.
    fn take_responses(&mut self, cx: &mut Context<'_>) -> Bytes {
        let mut bytes = Vec::new();
        while self.failure.is_none() && !self.session.is_empty() && bytes.len() < FRAME_BYTES {
            match self.session.poll_response(cx) {
                Poll::Ready(Ok(kept)) => self.writer.write(kept, &mut bytes),
                Poll::Ready(Err(error)) => self.failure = Some(status(error)),
                Poll::Pending => break,
            }
        }
        bytes.into()
    }
}

/// Encodes responses. Most of a response is its header, which is often that of the response before, so the
/// encoded header is kept.
#[derive(Default)]
struct ResponseWriter {
    header: Option<Header>,
    /// Invariant: `header`, encoded as a field.
    header_field: Vec<u8>,
}

impl ResponseWriter {
    fn write(&mut self, KeepAliveResponse { id, ttl, header }: KeepAliveResponse, into: &mut Vec<u8>) {
        if self.header != Some(header) {
            self.header = Some(header);
            self.header_field.clear();
            put_header(&header, &mut self.header_field);
        }
        let length = self.header_field.len() + number_len(id) + number_len(ttl);
        into.reserve(PREFIX_BYTES + length);
        into.extend_from_slice(&message_prefix(length));
        into.extend_from_slice(&self.header_field);
        put_number(2, id, into);
        put_number(3, ttl, into);
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::api::convert::response_header;

    #[test]
    fn responses_are_encoded_as_by_prost() {
        let header = |revision| Header { cluster_id: 1 << 60, member_id: 3, revision, raft_term: 300 };
        let mut writer = ResponseWriter::default();
        for (id, ttl, revision) in [(7, 60, 1), (7, 0, 1), (i64::MIN, 1 << 40, 2), (1, 0, 0), (2, 9, 1)] {
            let kept = KeepAliveResponse { id, ttl, header: header(revision) };
            let mut bytes = vec![1, 2, 3];
            writer.write(kept, &mut bytes);
            let header = Some(response_header(&header(revision)));
            let message = pb::LeaseKeepAliveResponse { header, id, ttl }.encode_to_vec();
            assert_eq!(bytes, [&[1, 2, 3], &message_prefix(message.len())[..], &message].concat());
        }
    }
}
