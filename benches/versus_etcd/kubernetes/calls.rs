//! The calls that an API server makes: compare-and-swap, paged lists and watches.

use bytes::Bytes;
use etched::internals::GrpcChannel;
use etched::internals::SecureNet;
use etched::os::{OsNet, OsRuntime};
use etched_proto::etcdserverpb as pb;
use futures_util::{StreamExt, stream};
use pb::kv_client::KvClient;
use pb::watch_client::WatchClient;
use tonic::{Code, Status, Streaming};

use super::objects::Resource;
use crate::load::any_server;
use crate::servers::Cluster;

const PAGE_KEYS: i64 = 500;

/// Opens `N` connections with TLS to each member.
pub async fn connect<const N: usize>(cluster: &Cluster) -> Vec<[GrpcChannel; N]> {
    let net = SecureNet::<OsRuntime>::new(OsNet, any_server()).expect("no files are read");
    let mut members = Vec::new();
    for member in 0..cluster.size() {
        let mut channels = Vec::new();
        for _ in 0..N {
            let channel = GrpcChannel::connect::<OsRuntime>(&net, cluster.secure_address(member)).await;
            channels.push(channel.expect("a connection"));
        }
        members.push(std::array::from_fn(|at| channels[at].clone()));
    }
    members
}

pub fn get(key: Bytes) -> pb::RangeRequest {
    pb::RangeRequest { key, ..Default::default() }
}

/// Runs `operation` if `key` was last changed at `revision`. Otherwise reads the key, if `reads_back`.
pub fn swap(key: Bytes, revision: i64, operation: pb::RequestOp, reads_back: bool) -> pb::TxnRequest {
    let compare = pb::Compare {
        key: key.clone(),
        target: pb::compare::CompareTarget::Mod.into(),
        target_union: Some(pb::compare::TargetUnion::ModRevision(revision)),
        ..Default::default()
    };
    let read = pb::RequestOp { request: Some(pb::request_op::Request::RequestRange(get(key))) };
    let failure = reads_back.then_some(read).into_iter().collect();
    pb::TxnRequest { compare: vec![compare], success: vec![operation], failure }
}

pub async fn watch(
    channel: GrpcChannel,
    resource: Resource,
    start_revision: i64,
) -> Streaming<pb::WatchResponse> {
    let (key, range_end) = resource.range();
    let create =
        pb::WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() };
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    let requests = stream::iter([pb::WatchRequest { request_union }]).chain(stream::pending());
    let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
    client.watch(requests).await.expect("a watch").into_inner()
}

/// The list of all pods: its next key and its revision. It starts again after its end, and after a compaction.
#[derive(Default)]
pub struct List(tokio::sync::Mutex<Option<(Bytes, i64)>>);

impl List {
    pub async fn read_page(&self, mut kv: KvClient<GrpcChannel>) -> Result<(), Status> {
        let mut next = self.0.lock().await;
        let (first, range_end) = Resource::Pod.range();
        let (key, revision) = next.take().unwrap_or((first, 0));
        let request = pb::RangeRequest { key, range_end, revision, limit: PAGE_KEYS, ..Default::default() };
        let page = match kv.range(request).await {
            Err(status) if status.code() == Code::OutOfRange => return Ok(()),
            page => page?.into_inner(),
        };
        let revision = if revision == 0 { page.header.expect("a header").revision } else { revision };
        let last = page.kvs.last().filter(|_| page.more);
        *next = last.map(|last| ([&last.key[..], &[0]].concat().into(), revision));
        Ok(())
    }
}
