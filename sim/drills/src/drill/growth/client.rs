//! A gRPC client for large numbers of calls, which checks only that they succeed.

use bytes::{Buf, Bytes, BytesMut};
use etched::runtime::channel::mpsc;
use etched_proto::etcdserverpb as pb;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use prost::Message;
use sim_workloads::clients::transport::framed;
use sim_workloads::clients::transport::plain::{self, HttpClient};
use tonic::Code;
use tonic::body::Body;

use super::super::examiner::{TXN, message, txn};
use pb::request_op::Request as Op;

/// Calls in flight.
pub const CONCURRENCY: usize = 32;
/// Few enough to be applied on Raft's thread, as the default maximum is in the product. The simulator's build applies 64 on
/// another one.
pub const TXN_OPS: u64 = 50;
const PREFIX_BYTES: usize = 5;

pub type Done<T = ()> = Result<T, String>;

/// One connection, and the token of its user.
#[derive(Clone)]
pub struct Client {
    pub http: HttpClient,
    pub token: Option<String>,
}

impl Client {
    fn request(&self, path: &str, body: Body) -> http::Request<Body> {
        plain::grpc(path, &Vec::from_iter(self.token.as_deref().map(|token| ("token", token))), body)
    }

    /// Returns the messages of the response with their prefixes.
    pub fn call(&self, path: &'static str, request: &impl Message) -> BoxFuture<'static, Done<Bytes>> {
        let reply = self.http.fetch(self.request(path, message(request)));
        Box::pin(async move {
            let reply = reply.await.map_err(|error| format!("{path}: {error}"))?;
            match reply.grpc_status() {
                status if status.code() == Code::Ok => Ok(reply.body),
                status => Err(format!("{path}: {}", status.message())),
            }
        })
    }

    pub async fn ask<M: Message + Default>(&self, path: &'static str, request: &impl Message) -> Done<M> {
        decode(self.call(path, request).await?.slice(PREFIX_BYTES..))
    }

    pub async fn send(&self, path: &'static str, request: impl Message) -> Done {
        self.call(path, &request).await.map(drop)
    }

    /// Sends `request(0)` to `request(n - 1)`.
    pub async fn send_each<M: Message>(
        &self,
        path: &'static str,
        n: u64,
        request: impl Fn(u64) -> M,
    ) -> Done {
        let calls: Vec<_> = (0..n).map(|number| framed(&request(number))).collect();
        let requests = calls.into_iter().map(|bytes| self.request(path, plain::whole(bytes)));
        self.fetch_all(requests.collect()).await
    }

    /// Runs `operation(0)` to `operation(n - 1)` in transactions.
    pub async fn write_each(&self, n: u64, operation: impl Fn(u64) -> Op) -> Done {
        let numbers = |batch: u64| batch * TXN_OPS..n.min((batch + 1) * TXN_OPS);
        let request = |batch| txn(numbers(batch).map(&operation).collect(), Vec::new());
        self.send_each(TXN, n.div_ceil(TXN_OPS), request).await
    }

    /// Sends requests of gRPC or plain HTTP.
    pub async fn fetch_all(&self, requests: Vec<http::Request<Body>>) -> Done {
        let http = self.http.clone();
        let mut replies = stream::iter(requests).map(move |it| http.fetch(it)).buffered(CONCURRENCY).boxed();
        while let Some(reply) = replies.try_next().await.map_err(|error| error.to_string())? {
            if reply.status >= 300 || !["", "0"].contains(&reply.header("grpc-status")) {
                return Err(format!("{} {} {}", reply.status, reply.header("grpc-message"), reply.text()));
            }
        }
        Ok(())
    }

    /// Opens a stream in both directions, and sends `first` on it.
    pub async fn open<M: Message>(&self, path: &str, first: Vec<M>) -> Done<Duplex> {
        let (sender, mut receiver) = mpsc::channel(2);
        sender.try_send(concatenate(&first)).expect("room in a new channel");
        let body = plain::streamed(stream::poll_fn(move |cx| receiver.poll_recv(cx)));
        let response = self.http.send(self.request(path, body)).await.map_err(|error| error.to_string())?;
        Ok(Duplex { sender, responses: response.into_body(), unread: BytesMut::new() })
    }
}

/// A stream in both directions. Dropping it resets it.
pub struct Duplex {
    sender: mpsc::Sender<Bytes>,
    responses: Incoming,
    unread: BytesMut,
}

impl Duplex {
    pub fn send<M: Message>(&self, requests: &[M]) -> Done {
        self.sender.try_send(concatenate(requests)).map_err(|_| "the stream takes no requests".to_owned())
    }

    pub async fn receive<M: Message + Default>(&mut self) -> Done<M> {
        loop {
            let length = self.unread.get(1..PREFIX_BYTES).map(|mut prefix| prefix.get_u32() as usize);
            if let Some(length) = length.filter(|length| self.unread.len() >= PREFIX_BYTES + length) {
                return decode(self.unread.split_to(PREFIX_BYTES + length).freeze().slice(PREFIX_BYTES..));
            }
            let frame = self.responses.frame().await.ok_or("the stream has ended")?;
            let data = frame.map_err(|error| error.to_string())?.into_data();
            self.unread.extend(data.map_err(|trailers| format!("the stream has ended: {trailers:?}"))?);
        }
    }
}

fn concatenate<M: Message>(messages: &[M]) -> Bytes {
    messages.iter().flat_map(framed).collect()
}

fn decode<M: Message + Default>(bytes: Bytes) -> Done<M> {
    M::decode(bytes).map_err(|error| error.to_string())
}
