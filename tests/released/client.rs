//! A blocking gRPC client. Format 1 has no JSON gateway.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use bytes::Bytes;
use etched::internals::GrpcChannel;
use etched::os::{OsNet, OsRuntime};
use etched_proto::etcdserverpb as pb;
use futures_util::{StreamExt, stream};
use prost::Message;
use tonic::{Code, Request, Status};
use tonic_prost::ProstCodec;

/// Long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The password of all users.
pub const PASSWORD: &str = "secret";

/// Repeats `attempt` until it succeeds.
pub fn eventually<T, E: Debug>(goal: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "timed out: {goal}: {error:?}"),
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

pub fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub fn put(key: &str, value: &str) -> pb::PutRequest {
    pb::PutRequest { key: bytes(key), value: bytes(value), ..Default::default() }
}

pub struct Client {
    channel: GrpcChannel,
    metadata: Vec<(&'static str, String)>,
    runtime: tokio::runtime::Runtime,
}

fn unavailable(error: impl ToString) -> Status {
    Status::unavailable(error.to_string())
}

impl Client {
    /// Connects, logs in if authentication is enabled, and makes a linearizable read.
    pub fn login(address: &str, user: &str) -> Result<Client, Status> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let channel =
            runtime.block_on(GrpcChannel::connect::<OsRuntime>(&OsNet, address)).map_err(unavailable)?;
        let mut client = Client { channel, metadata: Vec::new(), runtime };
        let login = pb::AuthenticateRequest { name: user.into(), password: PASSWORD.into() };
        match client.call("Auth/Authenticate", login) {
            Ok(pb::AuthenticateResponse { token, .. }) => client.metadata.push(("token", token)),
            Err(error) if error.code() == Code::FailedPrecondition => {}
            Err(error) => return Err(error),
        }
        client.call::<()>("KV/Range", pb::RangeRequest { key: bytes("app/"), ..Default::default() })?;
        Ok(client)
    }

    /// Sends one message and passes the responses to `take`, until they end or it returns false.
    pub fn stream<T: Message + Default + 'static>(
        &self,
        method: &str,
        message: impl Message + 'static,
        mut take: impl FnMut(T) -> bool,
    ) -> Result<(), Status> {
        let stays_open = stream::pending().take(usize::from(method == "Watch/Watch"));
        let mut request = Request::new(stream::iter([message]).chain(stays_open));
        for (name, value) in &self.metadata {
            request.metadata_mut().insert(*name, value.parse().expect("ASCII"));
        }
        let path = format!("/etcdserverpb.{method}").parse().expect("a path");
        let mut grpc = tonic::client::Grpc::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        let call = async {
            grpc.ready().await.map_err(unavailable)?;
            let mut responses = grpc.streaming(request, path, ProstCodec::default()).await?.into_inner();
            while responses.message().await?.is_some_and(&mut take) {}
            Ok(())
        };
        self.runtime.block_on(async { tokio::time::timeout(TIMEOUT, call).await.map_err(unavailable)? })
    }

    pub fn call<T: Message + Default + 'static>(
        &self,
        method: &str,
        message: impl Message + 'static,
    ) -> Result<T, Status> {
        let mut response = None;
        self.stream(method, message, |message| response.replace(message).is_none())?;
        response.ok_or_else(|| unavailable("no response"))
    }

    /// A call that must succeed.
    pub fn send(&self, method: &str, message: impl Message + 'static) {
        self.call::<()>(method, message).expect(method);
    }

    /// A call with a client id and a sequence number.
    pub fn numbered<T: Message + Default + 'static>(
        &mut self,
        (client, sequence): (u64, u64),
        method: &str,
        message: impl Message + 'static,
    ) -> Result<T, Status> {
        self.metadata.extend([
            ("etched-client-id", client.to_string()),
            ("etched-client-sequence", sequence.to_string()),
        ]);
        let response = self.call(method, message);
        self.metadata.truncate(self.metadata.len() - 2);
        response
    }

    /// Returns the revision.
    pub fn put(&self, key: &str, value: &str, lease: i64) -> Result<i64, Status> {
        let response: pb::PutResponse = self.call("KV/Put", pb::PutRequest { lease, ..put(key, value) })?;
        Ok(response.header.expect("a header").revision)
    }

    /// All keys at a revision; 0 is the newest.
    pub fn keys(&self, revision: i64) -> Result<pb::RangeResponse, Status> {
        self.call(
            "KV/Range",
            pb::RangeRequest { key: bytes("\0"), range_end: bytes("\0"), revision, ..Default::default() },
        )
    }

    /// The member's id, and whether it leads.
    pub fn role(&self) -> (u64, bool) {
        let status: pb::StatusResponse = self.call("Maintenance/Status", ()).expect("a status");
        let id = status.header.expect("a header").member_id;
        (id, id == status.leader)
    }
}
