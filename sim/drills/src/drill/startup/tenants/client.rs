//! One user's connection to one member.

use std::time::Duration;

use bytes::{Buf, Bytes};
use etched::api::client::GrpcChannel;
use etched::runtime::channel::oneshot;
use etched::runtime::timeout;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use futures_util::FutureExt;
use futures_util::stream::{self, StreamExt};
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use prost::Message;
use sim_workloads::clients::session::Metadata;
use sim_workloads::clients::transport::plain::{self, HttpClient};
use sim_world::SimRuntime;
use tonic::body::Body;
use tonic::{Code, Status, Streaming};

use super::model::{Outcome, end_of};
use crate::drill::examiner::{Examined, Examiner, Headers, message, pause};
use crate::drill::startup::program::Program;

pub const DENIED: &str = "etcdserver: permission denied";

#[derive(Clone)]
pub struct Client {
    channel: GrpcChannel,
    token: Option<String>,
}

impl Client {
    /// A user's password is its name.
    pub async fn connect(it: &Examiner, program: &Program, user: Option<&str>) -> Examined<Client> {
        let mut client = Client { channel: program.channel(it).await?, token: None };
        if let Some(user) = user {
            let login = pb::AuthenticateRequest { name: user.to_owned(), password: user.to_owned() };
            let response: pb::AuthenticateResponse = client.ask(it, "Auth/Authenticate", &login).await?;
            client.token = Some(response.token);
        }
        Ok(client)
    }

    /// The messages of the response to a method of etcd, such as `KV/Put`.
    pub async fn fetch(&self, method: &str, headers: Headers<'_>, body: Body) -> Result<Vec<Bytes>, Status> {
        let mut headers = headers.to_vec();
        headers.extend(self.token.as_deref().map(|token| ("token", token)));
        let request = plain::grpc(&format!("/etcdserverpb.{method}"), &headers, body);
        let reply = HttpClient::Two(self.channel.clone()).fetch(request).await?;
        let (status, mut rest, mut messages) = (reply.grpc_status(), reply.body, Vec::new());
        while rest.try_get_u8().is_ok() {
            let length = rest.get_u32() as usize;
            messages.push(rest.split_to(length));
        }
        if status.code() == Code::Ok { Ok(messages) } else { Err(status) }
    }

    /// A call that must succeed.
    pub async fn ask<M: Message + Default>(
        &self,
        it: &Examiner,
        method: &str,
        request: &impl Message,
    ) -> Examined<M> {
        Ok(decode(&it.wait(method, self.fetch(method, &[], message(request))).await?))
    }

    pub async fn send(&self, request: &Request) -> Outcome {
        let (method, body) = encode(request);
        outcome(self.fetch(method, &[], body).await)
    }

    /// Repeats a write of keys, with an idempotency key, until its outcome is known.
    pub async fn insist(&self, request: &Request, id: u64) -> Outcome {
        let id = id.to_string();
        let headers = [("etched-client-id", id.as_str()), ("etched-client-sequence", "1")];
        loop {
            let (method, body) = encode(request);
            match timeout::<SimRuntime, _>(Duration::from_millis(700), self.fetch(method, &headers, body))
                .await
            {
                Some(Err(status)) if status.code() == Code::Unavailable => pause(50).await,
                Some(result) => return outcome(result),
                None => {}
            }
        }
    }

    /// Watches `prefix` in a new stream.
    pub async fn watch(&self, it: &Examiner, prefix: &str, start_revision: i64) -> Examined<Watcher> {
        let (key, range_end) = (prefix.to_owned().into(), end_of(prefix));
        let create = pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        let [create, cancel] =
            [RequestUnion::CreateRequest(create), RequestUnion::CancelRequest(Default::default())]
                .map(|request| pb::WatchRequest { request_union: Some(request) });
        let (_alive, dropped) = oneshot::channel();
        let requests = stream::iter([create]).chain(stream::once(dropped.map(move |_| cancel)));
        let requests = Metadata::new(0).token(self.token.as_deref()).request(requests);
        let mut watches = WatchClient::new(self.channel.clone());
        let responses = it.wait("a watch", watches.watch(requests)).await?.into_inner();
        let mut watcher = Watcher { responses, refusal: String::new(), _alive };
        watcher.refusal = watcher.next(it).await?.cancel_reason;
        Ok(watcher)
    }
}

/// Dropping it cancels it.
pub struct Watcher {
    responses: Streaming<pb::WatchResponse>,
    /// Empty if it was created.
    pub refusal: String,
    _alive: oneshot::Sender<()>,
}

impl Watcher {
    pub async fn next(&mut self, it: &Examiner) -> Examined<pb::WatchResponse> {
        let response = it.wait("a response to a watcher", self.responses.message()).await?;
        response.ok_or_else(|| it.failure("a watch stream has ended".to_owned()))
    }
}

fn encode(request: &Request) -> (&'static str, Body) {
    match request {
        Request::Range(range) => ("KV/Range", message(range)),
        Request::Put(put) => ("KV/Put", message(put)),
        Request::DeleteRange(delete) => ("KV/DeleteRange", message(delete)),
        Request::Txn(txn) => ("KV/Txn", message(txn)),
        Request::Compact(compaction) => ("KV/Compact", message(compaction)),
        Request::LeaseGrant(grant) => ("Lease/LeaseGrant", message(grant)),
        Request::LeaseRevoke(revocation) => ("Lease/LeaseRevoke", message(revocation)),
    }
}

fn decode<M: Message + Default>(messages: &[Bytes]) -> M {
    messages.first().and_then(|first| M::decode(first.clone()).ok()).unwrap_or_default()
}

fn outcome(result: Result<Vec<Bytes>, Status>) -> Outcome {
    // All responses begin with the header, and this one has nothing else.
    let response: pb::CompactionResponse = decode(&result.map_err(|status| status.message().to_owned())?);
    Ok(response.header.unwrap_or_default().revision)
}
