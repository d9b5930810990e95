//! A server process and its watch streams.

use etched::runtime::channel::mpsc;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use futures_util::stream::poll_fn;
use tonic::Streaming;

pub use crate::single::Server;

impl Server {
    /// Opens a watch stream with the watchers `creates`.
    pub async fn watch(&self, creates: Vec<pb::WatchCreateRequest>) -> Stream {
        let (requests, mut receiver) = mpsc::channel(16);
        let outgoing = poll_fn(move |cx| receiver.poll_recv(cx));
        let client = WatchClient::new(self.channel().await).max_decoding_message_size(usize::MAX);
        let count = creates.len();
        let send = async {
            for create in creates {
                let request_union = Some(RequestUnion::CreateRequest(create));
                requests.send(pb::WatchRequest { request_union }).await.expect("open");
            }
        };
        let read = async {
            // Some servers send the response headers only after the first message.
            let responses = { client }.watch(outgoing).await.expect("a stream").into_inner();
            let mut stream = Stream { _requests: requests.clone(), responses };
            for _ in 0..count {
                assert!(stream.next().await.expect("a response").created);
            }
            stream
        };
        futures_util::join!(send, read).1
    }

    /// Resident memory in bytes.
    pub fn resident(&self) -> i64 {
        self.process.status("VmRSS").expect("it runs").cast_signed() * 1024
    }
}

/// A watch stream.
pub struct Stream {
    _requests: mpsc::Sender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
}

impl Stream {
    pub async fn next(&mut self) -> Option<pb::WatchResponse> {
        self.responses.message().await.ok().flatten()
    }
}
