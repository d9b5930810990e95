//! A gRPC call of any method, which runs in the background.

use std::io;

use bytes::{Bytes, BytesMut};
use etched::runtime::channel::mpsc;
use etched::runtime::{Runtime, Task};
use futures_util::stream;
use http::Response;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor};
use sim_workloads::clients::transport::plain::{self, HttpClient, broken};
use sim_workloads::clients::transport::{framed, json};
use sim_world::SimRuntime;
use tonic::Status;

use super::super::examiner::Headers;

/// More messages than a transcript leaves unread.
const QUEUE: usize = 64;

/// A response, or the end of the call.
pub type Received = Result<DynamicMessage, Status>;

/// Dropping it cancels the call.
pub struct Call {
    pub method: MethodDescriptor,
    requests: Option<mpsc::Sender<Bytes>>,
    pub responses: mpsc::Receiver<Received>,
    _task: Task<()>,
}

impl Call {
    /// Opens a call of etcd's method `name`.
    pub fn open(http: &HttpClient, name: &str, metadata: Headers<'_>) -> Call {
        let mut paths = etched_proto::METHODS.iter().filter(|path| !path.starts_with("/grpc."));
        let path = paths.find(|path| path.ends_with(&format!("/{name}"))).expect("the name of a method");
        let method = json::method(path).expect("a method of the API");
        let ((requests, mut unsent), (received, responses)) = (mpsc::channel(QUEUE), mpsc::channel(QUEUE));
        let body = plain::streamed(stream::poll_fn(move |cx| unsent.poll_recv(cx)));
        let (response, kind) = (http.send(plain::grpc(path, metadata, body)), method.output());
        let task = SimRuntime::spawn("transcript call", async move {
            let end = async { receive(response.await?, kind, &received).await }.await;
            // Fails if the transcript has ended.
            let _ = received.send(Err(end.unwrap_or_else(Status::from))).await;
        });
        Call { method, requests: Some(requests), responses, _task: task }
    }

    pub fn send(&mut self, request: &DynamicMessage) {
        // A member may end a call before it reads the request.
        let _ = self.requests.as_ref().map(|requests| requests.try_send(framed(request).into()));
        if !self.method.is_client_streaming() {
            self.close();
        }
    }

    /// Closes the sending side.
    pub fn close(&mut self) {
        self.requests = None;
    }
}

/// Passes on the messages of a response. Returns its status.
async fn receive(
    response: Response<Incoming>,
    kind: MessageDescriptor,
    received: &mpsc::Sender<Received>,
) -> io::Result<Status> {
    let ((mut head, mut body), mut unread) = (response.into_parts(), BytesMut::new());
    while Status::from_header_map(&head.headers).is_none()
        && let Some(frame) = body.frame().await
    {
        match frame.map_err(broken)?.into_data() {
            Ok(data) => unread.extend_from_slice(&data),
            Err(frame) => head.headers.extend(frame.into_trailers().unwrap_or_default()),
        }
        while let Some(&[_, a, b, c, d]) = unread.first_chunk::<5>()
            && let end = 5 + u32::from_be_bytes([a, b, c, d]) as usize
            && end <= unread.len()
        {
            let message = DynamicMessage::decode(kind.clone(), unread.split_to(end).freeze().slice(5..));
            received.send(Ok(message.map_err(broken)?)).await.map_err(broken)?;
        }
    }
    Status::from_header_map(&head.headers).ok_or_else(|| broken("a response without a status"))
}
