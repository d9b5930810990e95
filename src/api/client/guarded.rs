//! Reads keys in pages, and writes them unless they have changed, through etcd's API.

use bytes::Bytes;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::request_op::Request as Op;
use etched_proto::mvccpb;

use super::{CallError, OperatorClient};
use crate::types::{KeyRange, KeyValue, KeyValueFields, LeaseId};

/// The first keys of a range.
pub(crate) struct Page {
    pub records: Vec<KeyValue>,
    pub more: bool,
    /// The store's newest revision.
    pub revision: i64,
}

#[derive(Clone)]
pub(crate) struct GuardedWrite {
    pub key: Bytes,
    /// The revision that the key must have; 0 if it must be missing.
    pub expected: i64,
    /// A value and its lease, or `None` to delete the key.
    pub put: Option<(Bytes, LeaseId)>,
}

fn record(kv: &mvccpb::KeyValue) -> KeyValue {
    let mvccpb::KeyValue { create_revision, mod_revision, version, lease, .. } = *kv;
    let fields =
        KeyValueFields { create_revision, mod_revision, version, lease, ..KeyValueFields::default() };
    KeyValue::new(fields, &kv.key, &kv.value)
}

impl OperatorClient {
    /// At most `limit` keys at `revision`, 0 for the newest.
    pub async fn page(
        self,
        KeyRange { key, range_end }: KeyRange,
        revision: i64,
        limit: i64,
    ) -> Result<Page, CallError> {
        let request =
            self.request(pb::RangeRequest { key, range_end, revision, limit, ..Default::default() });
        let response =
            KvClient::new(self.channel).max_decoding_message_size(usize::MAX).range(request).await?;
        let pb::RangeResponse { header, kvs, more, .. } = response.into_inner();
        Ok(Page {
            records: kvs.iter().map(record).collect(),
            more,
            revision: header.unwrap_or_default().revision,
        })
    }

    /// Makes all `writes` or none. Returns their revision, or `None` if a key is not as expected.
    pub async fn write_guarded(self, writes: Vec<GuardedWrite>) -> Result<Option<i64>, CallError> {
        let guarded = |GuardedWrite { key, expected, put }| {
            let guard = pb::Compare {
                result: CompareResult::Equal.into(),
                target: CompareTarget::Mod.into(),
                key: key.clone(),
                range_end: Bytes::new(),
                target_union: Some(TargetUnion::ModRevision(expected)),
            };
            let op = match put {
                Some((value, lease)) => {
                    Op::RequestPut(pb::PutRequest { key, value, lease, ..Default::default() })
                }
                None => Op::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() }),
            };
            (guard, pb::RequestOp { request: Some(op) })
        };
        let (compare, success) = writes.into_iter().map(guarded).unzip();
        let request = self.request(pb::TxnRequest { compare, success, failure: Vec::new() });
        let response = KvClient::new(self.channel).txn(request).await?.into_inner();
        Ok(response.succeeded.then(|| response.header.unwrap_or_default().revision))
    }

    pub async fn has_lease(self, id: LeaseId) -> Result<bool, CallError> {
        let request = self.request(pb::LeaseTimeToLiveRequest { id, keys: false });
        Ok(LeaseClient::new(self.channel).lease_time_to_live(request).await?.into_inner().granted_ttl > 0)
    }
}
