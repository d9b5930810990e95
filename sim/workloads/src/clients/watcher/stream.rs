//! One watch stream. It reports its requests and responses to the checks.

use std::time::Duration;

use etched::runtime::channel::mpsc;
use etched::runtime::{Either, Runtime, select};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use futures_util::stream::poll_fn;
use sim_check::{HeaderRevision, Recipient};
use sim_world::{NodeId, SimRuntime};
use tonic::metadata::MetadataValue;
use tonic::{Status, Streaming};

use crate::clients::transport::Channel;
use crate::cluster::{CLIENT_PORT, certificates};
use crate::counters::Counter;
use crate::history_file::{Create, Entry};
use crate::run_context::RunContext;
use crate::timeline::Event;

/// Longest wait of [`WatchStream::next`].
const POLL_INTERVAL: Duration = Duration::from_millis(400);

/// An open watch stream.
pub struct WatchStream<'a> {
    run: &'a RunContext,
    /// The machine of the client.
    node: NodeId,
    /// Number of the stream, for the checks.
    number: u64,
    /// `None` after the client has closed its side.
    requests: Option<mpsc::Sender<pb::WatchRequest>>,
    responses: Streaming<pb::WatchResponse>,
    recipient: Recipient,
}

/// Connects to a member with a flow-control window of `window_bytes`.
pub async fn connect(run: &RunContext, node: NodeId, member: NodeId, window_bytes: u32) -> Option<Channel> {
    let (net, address) =
        (certificates::client_net(&run.world, node), certificates::address(&run.world, member, CLIENT_PORT));
    Channel::connect(run, node, &net, &address, window_bytes).await
}

impl<'a> WatchStream<'a> {
    /// Opens a stream that begins with the requests `creates`. With `requires_leader` a member without a
    /// leader ends the stream (etcd:M1).
    pub async fn open(
        run: &'a RunContext,
        node: NodeId,
        member: NodeId,
        channel: Channel,
        number: u64,
        creates: Vec<pb::WatchCreateRequest>,
        requires_leader: bool,
    ) -> Result<Self, Status> {
        run.record(|| Event::WatchOpened { stream: number, member });
        let exported = || creates.iter().cloned().map(Create).collect();
        run.export(|| Entry::WatchOpened { stream: number, member: member.0, creates: exported() });
        let recipient = run.checks().recipient(number >> 32, member.0);
        let (requests, mut receiver) = mpsc::channel(16);
        for create in creates {
            run.checks().on_watch_create(number, create.clone());
            let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
            requests.try_send(request).map_err(|_| Status::internal("too many creates for the channel"))?;
        }
        let outgoing = poll_fn(move |cx| receiver.poll_recv(cx));
        let mut request = tonic::Request::new(outgoing);
        if requires_leader {
            request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        }
        // etcd's own client has no limit either.
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        let responses = client.watch(request).await?.into_inner();
        Ok(WatchStream { run, node, number, requests: Some(requests), responses, recipient })
    }

    /// Queues a request. False if the queue is full or the client has closed its side.
    fn request(&self, request: RequestUnion) -> bool {
        let request = pb::WatchRequest { request_union: Some(request) };
        self.requests.as_ref().is_some_and(|requests| requests.try_send(request).is_ok())
    }

    /// Closes the client's side of the stream. Events must still come.
    pub fn half_close(&mut self) {
        self.requests = None;
    }

    /// Cancels a watch. False if the queue of requests is full.
    pub fn cancel(&self, watch_id: i64) -> bool {
        let is_sent = self.request(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }));
        if is_sent {
            self.run.checks().on_watch_cancel(self.number, watch_id);
        }
        is_sent
    }

    /// Creates a further watch. False if the queue of requests is full.
    pub fn create(&self, create: pb::WatchCreateRequest) -> bool {
        let is_sent = self.request(RequestUnion::CreateRequest(create.clone()));
        if is_sent {
            self.run.checks().on_watch_create(self.number, create);
        }
        is_sent
    }

    /// Reads nothing for a while. The member queues events in the meantime.
    pub async fn pause(&self, duration: Duration) {
        self.run.checks().on_watch_pause(self.number, true);
        SimRuntime::sleep(duration).await;
        self.run.checks().on_watch_pause(self.number, false);
    }

    pub fn request_progress(&self) {
        if self.request(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})) {
            self.run.checks().on_progress_request(self.number);
        }
    }

    /// The next response. `Ok(None)` if there is none for a while, an error at the end of the stream.
    pub async fn next(&mut self) -> Result<Option<pb::WatchResponse>, StreamEnded> {
        match select(self.responses.message(), SimRuntime::sleep(POLL_INTERVAL)).await {
            Either::First(Ok(Some(response))) => {
                self.run.world.note(self.node, &ReceivedResponse::new(self.number, &response));
                self.run.record(|| Event::WatchResponse { stream: self.number, response: response.clone() });
                self.run.export(|| Entry::WatchResponse { stream: self.number, response: response.clone() });
                self.run.check(|checks| checks.on_watch_response(self.number, &response));
                let header = response.header.as_ref();
                self.run.check(|checks| checks.on_header(&self.recipient, header, HeaderRevision::Current));
                self.recipient.advance(header);
                self.run.count(Counter::WatchEvents, response.events.len() as u64);
                Ok(Some(response))
            }
            Either::First(end) => {
                let error = end.err().map(|status| status.message().to_string());
                self.run.check(|checks| checks.on_watch_stream_broken(self.number, error.as_deref()));
                Err(StreamEnded)
            }
            Either::Second(()) => Ok(None),
        }
    }
}

/// The member has closed the stream, or its connection is lost.
pub struct StreamEnded;

/// A response in the trace.
#[derive(Debug, Hash)]
struct ReceivedResponse {
    stream: u64,
    watch_id: i64,
    header: i64,
    /// First and last revision of its events.
    events: Option<(i64, i64)>,
    created: bool,
    canceled: bool,
    compact_revision: i64,
}

impl ReceivedResponse {
    fn new(stream: u64, response: &pb::WatchResponse) -> Self {
        let mut revisions = response.events.iter().filter_map(|event| Some(event.kv.as_ref()?.mod_revision));
        let first = revisions.next();
        ReceivedResponse {
            stream,
            watch_id: response.watch_id,
            header: response.header.as_ref().map_or(0, |header| header.revision),
            events: first.map(|first| (first, revisions.last().unwrap_or(first))),
            created: response.created,
            canceled: response.canceled,
            compact_revision: response.compact_revision,
        }
    }
}
