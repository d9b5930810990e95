//! etcdserverpb.Watch. Each stream has a session of the watch hub.
//!
//! One future drives both directions. It is polled only when the client's flow-control window has taken the
//! output before. So a client that sends without reading causes no queue here, and a slow client lags in the
//! hub.

mod large_events;
mod memory;
mod parts;
mod response_writer;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use futures_util::Stream;
use futures_util::stream::unfold;
use http::{Request, Response};
use http_body::Frame;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use crate::api::convert;
use crate::api::grpc::message_stream::MessageStream;
use crate::api::grpc::metadata::{anonymous_context, is_from_gateway, requires_leader, token};
use crate::api::grpc::response::{FRAME_BYTES, grpc_response, trailers};
use crate::api::grpc::status::{max_message_bytes, status, unknown_method, value_status};
use crate::api::grpc::stream_deadline::StreamDeadline;
use crate::api::http::door::PrepaidJson;
use crate::api::http::paid::{Paid, paid};
use crate::api::http::request_body::RequestBody;
use crate::node::api::{Header, WatchOutput};
use crate::node::sharing::account::Charge;
use crate::node::{Node, WatchSession};
use crate::runtime::{Either, Runtime, Task, select, yield_to_io};
use crate::types::{Error, Hold, KeyRange};
use memory::StreamMemory;
use parts::Part;
use response_writer::ResponseWriter;

/// Requests that a stream serves before other tasks run.
const TURN_REQUESTS: usize = 256;

/// Serves one request of the service.
pub fn call<R: Runtime>(node: &Node<R>, request: Request<RequestBody>) -> Result<Response<Body>, Status> {
    let (parts, body) = request.into_parts();
    let path = parts.uri.path();
    if path != "/etcdserverpb.Watch/Watch" {
        return Err(unknown_method(path));
    }
    let metadata = MetadataMap::from_headers(parts.headers);
    let context = anonymous_context(node, &metadata)?;
    let deadline = context.deadline;
    let unsent = body.memory().watch_charge();
    let json = is_from_gateway(&metadata).then(|| PrepaidJson { max_bytes: body.memory().max_watch_bytes() });
    let stream = WatchStream {
        memory: StreamMemory::new(body.memory(), json.is_some()),
        session: node.watch_session(context, token(&metadata)),
        node: node.clone(),
        requests: MessageStream::new(path, body, node),
        outputs_first: false,
        served: 0,
        parts: VecDeque::new(),
        holds: Vec::new(),
        stall_limit: None,
        is_loading: Arc::default(),
        stream_deadline: StreamDeadline::new(node, deadline, requires_leader(&metadata)),
        is_half_closed: false,
        ended: false,
    };
    let is_loading = stream.is_loading.clone();
    let batches = unfold(stream, |mut stream| async move {
        let batch = stream.next().await?;
        Some((batch, stream))
    });
    let body = WatchBody {
        encoded: VecDeque::new(),
        unsent,
        batches: Box::pin(batches),
        is_loading,
        writer: ResponseWriter::new(fragment_bytes(node)),
        end: None,
        is_ended: false,
    };
    let mut response = paid(body, grpc_response);
    if let Some(json) = json {
        response.extensions_mut().insert(json);
    }
    Ok(response)
}

/// What a stream sends next.
enum Batch {
    /// With the header and the charge of their responses.
    Outputs(Vec<WatchOutput>, Header, Charge),
    Frames(Vec<Paid>),
}

/// The responses of one stream as HTTP/2 frames. Responses that are ready together share a frame.
struct WatchBody {
    batches: Pin<Box<dyn Stream<Item = Result<Batch, Status>> + Send>>,
    /// Whether the next batch waits for values from the disk, or for its turn.
    is_loading: Arc<AtomicBool>,
    writer: ResponseWriter,
    /// For the bytes in `writer`.
    unsent: Charge,
    /// They follow the bytes in `writer`.
    encoded: VecDeque<Paid>,
    /// The status that ends the stream, once all responses before it are sent.
    end: Option<Status>,
    is_ended: bool,
}

impl http_body::Body for WatchBody {
    type Data = Paid;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Paid>, Infallible>>> {
        let mut is_pending = false;
        while self.end.is_none()
            && !self.is_ended
            && !is_pending
            && self.encoded.is_empty()
            && self.writer.len() < FRAME_BYTES
        {
            match self.batches.as_mut().poll_next(cx) {
                Poll::Ready(Some(Ok(Batch::Frames(frames)))) => self.encoded = frames.into(),
                Poll::Ready(Some(Ok(Batch::Outputs(outputs, header, charge)))) => {
                    self.unsent.merge(charge);
                    self.writer.write(&outputs, header);
                }
                Poll::Ready(Some(Err(status))) => self.end = Some(status),
                Poll::Ready(None) => self.end = Some(Status::ok("")),
                // After a frame, a client that does not read never has this body polled again. The unfinished batch would
                // keep its compacted tables for good.
                Poll::Pending if self.is_loading.load(Ordering::Relaxed) => return Poll::Pending,
                Poll::Pending => is_pending = true,
            }
        }
        if let Some(frame) = self.writer.pop() {
            // Each frame takes its part of the charge, and the last one the rest.
            let bytes = self.unsent.bytes() / (frame.len() + self.writer.len()).div_ceil(frame.len());
            let charge = self.unsent.split(bytes);
            return Poll::Ready(Some(Ok(Frame::data(Paid::by_charge(frame, charge)))));
        }
        if let Some(frame) = self.encoded.pop_front() {
            return Poll::Ready(Some(Ok(Frame::data(frame))));
        }
        let Some(end) = self.end.take() else {
            return if self.is_ended { Poll::Ready(None) } else { Poll::Pending };
        };
        self.is_ended = true;
        Poll::Ready(Some(Ok(trailers(&end))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_ended
    }
}

fn fragment_bytes<R: Runtime>(node: &Node<R>) -> usize {
    if buggify!("small fragments") { 100 } else { max_message_bytes(node) }
}

/// The stream of one client.
struct WatchStream<R: Runtime> {
    node: Node<R>,
    session: WatchSession<R>,
    memory: StreamMemory,
    /// The unsent rest of outputs that are too large to be encoded at once.
    parts: VecDeque<Part>,
    /// Those of `parts`. The hub cannot take them back from a client that stops reading.
    holds: Vec<Hold>,
    /// Runs while the next part waits for the client.
    stall_limit: Option<Task<()>>,
    requests: MessageStream<pb::WatchRequest>,
    /// Whether outputs come before requests in the next step. They take turns, so that neither direction
    /// starves the other.
    outputs_first: bool,
    /// The number of requests so far.
    served: usize,
    /// Shared with the body.
    is_loading: Arc<AtomicBool>,
    stream_deadline: StreamDeadline<R>,
    /// The client has closed its side. Its watchers go on (etcd:W28).
    is_half_closed: bool,
    ended: bool,
}

/// An event that the stream reacts to.
enum Step {
    Request(Result<Option<pb::WatchRequest>, Status>),
    Outputs(Option<Vec<WatchOutput>>),
    Expired(Error),
}

impl<R: Runtime> WatchStream<R> {
    /// The next outputs for the client. After an error comes `None`.
    async fn next(&mut self) -> Option<Result<Batch, Status>> {
        while !self.ended {
            if let Some(bytes) = self.parts.front().map(|part| part.charge_bytes) {
                let frames = Box::pin(self.encode_part(bytes)).await;
                self.ended = frames.is_err();
                return Some(frames.map(Batch::Frames));
            }
            let step = self.step().await;
            self.outputs_first = matches!(step, Step::Request(_));
            let end = match step {
                Step::Request(Ok(Some(request))) => {
                    self.serve(request).await;
                    continue;
                }
                Step::Outputs(Some(outputs)) => match self.prepare(outputs).await {
                    Ok(Some(batch)) => return Some(Ok(batch)),
                    Ok(None) => continue,
                    Err(error) => error,
                },
                Step::Request(Ok(None)) => {
                    sometimes!("a client closes its side of a watch stream");
                    self.is_half_closed = true;
                    continue;
                }
                Step::Request(Err(error)) => error,
                // The member stops. The code Unavailable makes clients resume on another member (etcd:W23).
                Step::Outputs(None) => status(Error::Stopped),
                Step::Expired(error) => status(error),
            };
            self.ended = true;
            return Some(Err(end));
        }
        None
    }

    /// Encodes the first part.
    async fn encode_part(&mut self, charge_bytes: usize) -> Result<Vec<Paid>, Status> {
        self.stall_limit = None;
        let charge = self.charge(charge_bytes, &[]).await.map_err(status)?;
        let frames = self.parts[0].encode(&self.node, charge).await;
        self.parts.pop_front();
        if self.parts.is_empty() {
            self.holds.clear();
        } else if !self.holds.is_empty() {
            let timeout = Duration::from_millis(self.node.config().transfer_timeout_ms);
            self.stall_limit = Some(self.memory.limit_stall::<R>(self.holds.clone(), timeout));
        }
        frames.map_err(value_status)
    }

    /// Gets all that the writer needs for `outputs`. `None` if they are sent in parts instead.
    async fn prepare(&mut self, outputs: Vec<WatchOutput>) -> Result<Option<Batch>, Status> {
        self.memory.note(&outputs);
        self.node.count_events(&outputs);
        let bytes = if parts::are_many(&outputs) { None } else { self.memory.charge_for(&outputs) };
        let Some(bytes) = bytes else {
            let (header, max_bytes) = (self.node.header(0), fragment_bytes(&self.node));
            (self.parts, self.holds) =
                Box::pin(parts::split::<R>(outputs, header, max_bytes, &self.memory)).await;
            return Ok(None);
        };
        let charge = self.charge(bytes, &outputs).await.map_err(status)?;
        let large = large_events::find(&outputs);
        if !large.is_empty() {
            self.is_loading.store(true, Ordering::Relaxed);
            let encoded = Box::pin(large_events::encode(&self.node, &large)).await;
            self.is_loading.store(false, Ordering::Relaxed);
            encoded.map_err(value_status)?;
        }
        Ok(Some(Batch::Outputs(outputs, self.node.header(0), charge)))
    }

    /// Waits for the memory of the responses. Errors: those that end the stream meanwhile.
    async fn charge(&mut self, bytes: usize, outputs: &[WatchOutput]) -> Result<Charge, Error> {
        let timeout = Duration::from_millis(self.node.config().transfer_timeout_ms);
        let end = select(self.stream_deadline.expired(&self.node), self.node.stops_serving());
        match select(self.memory.reserve::<R>(bytes, outputs, timeout), end).await {
            Either::First(charge) => Ok(charge),
            Either::Second(Either::First(error)) => Err(error),
            Either::Second(Either::Second(())) => Err(Error::Stopped),
        }
    }

    async fn step(&mut self) -> Step {
        let outputs = self.session.next(FRAME_BYTES);
        let is_half_closed = self.is_half_closed;
        let request = poll_fn(|cx| match is_half_closed {
            true => Poll::Pending,
            false => self.requests.poll_next(cx),
        });
        let work = async {
            if self.outputs_first {
                match select(outputs, request).await {
                    Either::First(outputs) => Step::Outputs(outputs),
                    Either::Second(request) => Step::Request(request),
                }
            } else {
                match select(request, outputs).await {
                    Either::First(request) => Step::Request(request),
                    Either::Second(outputs) => Step::Outputs(outputs),
                }
            }
        };
        match select(work, self.stream_deadline.expired(&self.node)).await {
            Either::First(step) => step,
            Either::Second(error) => Step::Expired(error),
        }
    }

    async fn serve(&mut self, request: pb::WatchRequest) {
        if !matches!(request.request_union, Some(RequestUnion::CreateRequest(_))) {
            // These cannot be refused, but the pause before a refusal slows their client down.
            let _ = self.session.admit().await;
        }
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => match self.memory.admit(&create) {
                true => self.session.create(convert::watch_create(create)).await,
                false => self.session.refuse(&KeyRange::new(create.key, create.range_end)),
            },
            Some(RequestUnion::CancelRequest(cancel)) => self.session.cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => self.session.progress(),
            // etcd:W24.
            None => {}
        }
        self.served += 1;
        if self.served.is_multiple_of(knob!(TURN_REQUESTS, 2)) {
            self.is_loading.store(true, Ordering::Relaxed);
            yield_to_io::<R>().await;
            self.is_loading.store(false, Ordering::Relaxed);
        }
    }
}

impl<R: Runtime> Drop for WatchStream<R> {
    fn drop(&mut self) {
        parts::free::<R>(std::mem::take(&mut self.parts));
    }
}
