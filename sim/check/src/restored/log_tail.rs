//! The model's state after the whole log of a stopped member. No member has applied its uncommitted entries, so they are
//! replayed from the lines of `etched util log dump`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use etched::types::{LogPosition, RequestId};
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use etched_testkit::model::Model;
use pb::compare::TargetUnion;
use pb::request_op::Request as Op;
use serde_json::Value;

use super::{Ledger, ModelState};

impl Ledger {
    /// The state after the log `entries` (by index) and a checkpoint that ends at `last` or before. `None` if the outcome
    /// of an uncommitted entry depends on a token, a numbered write or a change of alarms.
    pub fn after_log(
        &self,
        model: &Model,
        entries: &BTreeMap<u64, Value>,
        last: LogPosition,
    ) -> Option<ModelState> {
        let is_in_log = |at: LogPosition| {
            entries.get(&at.index).is_none_or(|entry| at == last || entry["term"] == at.term)
        };
        let committed = self.range(..=last.index).rfind(|moment| is_in_log(moment.position))?.position.index;
        let replay_after = |index: u64| {
            let mut state = ModelState::at(model, self.at(index)?);
            (index + 1..=last.index).try_for_each(|index| self.replay(&mut state, entries.get(&index)?))?;
            let moment = &mut state.moment;
            (moment.revision, moment.compact_revision) =
                (state.store.revision(), state.store.compact_revision());
            moment.position = last;
            Some(state)
        };
        // Where possible, committed entries are replayed too, which checks their dump.
        let is_whole = entries.get(&last.index).is_some_and(|entry| entry["term"] == last.term);
        let first = entries.keys().next().filter(|first| is_whole && **first < committed);
        first.and_then(|first| replay_after(*first)).or_else(|| replay_after(committed))
    }

    fn replay(&self, state: &mut ModelState, entry: &Value) -> Option<()> {
        let Some((kind, body)) = variant(&entry["command"]) else { return Some(()) };
        let leases = Arc::make_mut(&mut state.moment.leases);
        let revoke = |id| Request::LeaseRevoke(pb::LeaseRevokeRequest { id });
        let requests = match kind {
            "publish" | "members" | "raise_level" | "downgrade" | "acknowledged" => return Some(()),
            _ if state.store.alarms().corrupt => return None,
            "lease_tick" => {
                let mut renewed: Vec<i64> = list(&body["renewed"], Value::as_i64)?;
                if let Some(returned) = body.get("returned") {
                    let pair = |it: &Value| Some([it["id"].as_i64()?, it["renewed_ms"].as_i64()?]);
                    renewed.push(0);
                    renewed.extend(list(returned, pair)?.into_iter().flatten());
                }
                let due = leases.tick(body["term"].as_u64()?, body["clock_ms"].as_u64()?, &renewed);
                due.into_iter().map(revoke).collect()
            }
            _ if state.moment.users.is_enabled() || !entry["client"].is_null() => return None,
            "auth" => {
                let change = self.proposed.get(&request_id(&entry["request_id"])?)?;
                // A refused change has no effect.
                let _ = Arc::make_mut(&mut state.moment.users).apply(None, change);
                return Some(());
            }
            "lease_revoke" => vec![revoke(body["id"].as_i64()?)],
            _ => vec![request(kind, body)?],
        };
        for request in requests {
            match (state.store.apply(&request), request) {
                (Ok(_), Request::LeaseGrant(grant)) => leases.grant(grant.id, grant.ttl),
                (Ok(_), Request::LeaseRevoke(revoke)) => drop(leases.by_id.remove(&revoke.id)),
                _ => {}
            }
        }
        Some(())
    }
}

fn request_id(id: &Value) -> Option<RequestId> {
    let member = u64::from_str_radix(id["member"].as_str()?, 16).ok()?;
    Some(RequestId { member, incarnation: id["incarnation"].as_u64()?, sequence: id["sequence"].as_u64()? })
}

/// The request, with the fields that decide its effect.
fn request(kind: &str, body: &Value) -> Option<Request> {
    let (key, range_end) = (dumped_bytes(&body["key"]), dumped_bytes(&body["range_end"]));
    let revision = body["revision"].as_i64().unwrap_or(0);
    Some(match kind {
        "range" => Request::Range(pb::RangeRequest { key, range_end, revision, ..Default::default() }),
        "delete_range" => Request::DeleteRange(pb::DeleteRangeRequest { key, range_end, prev_kv: false }),
        "put" => Request::Put(pb::PutRequest {
            key,
            value: dumped_bytes(&body["value"]),
            lease: body["lease"].as_i64()?,
            prev_kv: false,
            ignore_value: body["ignore_value"] == true,
            ignore_lease: body["ignore_lease"] == true,
        }),
        "txn" => Request::Txn(pb::TxnRequest {
            compare: list(&body["compare"], compare)?,
            success: list(&body["success"], operation)?,
            failure: list(&body["failure"], operation)?,
        }),
        "compaction" => Request::Compact(pb::CompactionRequest { revision, physical: false }),
        "lease_grant" => Request::LeaseGrant(pb::LeaseGrantRequest {
            id: body["id"].as_i64()?,
            ttl: body["ttl"].as_i64()?,
        }),
        _ => return None,
    })
}

fn operation(operation: &Value) -> Option<pb::RequestOp> {
    let (kind, body) = variant(operation)?;
    let request = match request(kind, body)? {
        Request::Range(range) => Op::RequestRange(range),
        Request::Put(put) => Op::RequestPut(put),
        Request::DeleteRange(delete) => Op::RequestDeleteRange(delete),
        Request::Txn(txn) => Op::RequestTxn(txn),
        _ => return None,
    };
    Some(pb::RequestOp { request: Some(request) })
}

fn compare(compare: &Value) -> Option<pb::Compare> {
    const UNKNOWN: i32 = 99;
    let value = &compare["value"];
    let (target, target_union) = match compare["target"].as_str()? {
        "version" => (0, value.as_i64().map(TargetUnion::Version)),
        "create_revision" => (1, value.as_i64().map(TargetUnion::CreateRevision)),
        "mod_revision" => (2, value.as_i64().map(TargetUnion::ModRevision)),
        "value" => (3, Some(TargetUnion::Value(dumped_bytes(value)))),
        "lease" => (4, value.as_i64().map(TargetUnion::Lease)),
        _ => (UNKNOWN, None),
    };
    let result = ["Equal", "Greater", "Less", "NotEqual"].iter().position(|name| compare["result"] == *name);
    let (key, range_end) = (dumped_bytes(&compare["key"]), dumped_bytes(&compare["range_end"]));
    Some(pb::Compare { result: result.map_or(UNKNOWN, |at| at as i32), target, key, range_end, target_union })
}

/// Name and value of an object's only field.
fn variant(object: &Value) -> Option<(&str, &Value)> {
    object.as_object()?.iter().next().map(|(name, value)| (name.as_str(), value))
}

fn list<T>(array: &Value, read: fn(&Value) -> Option<T>) -> Option<Vec<T>> {
    array.as_array()?.iter().map(read).collect()
}

/// Dumps show bytes as text or as `{"hex": ...}`.
pub fn dumped_bytes(value: &Value) -> Bytes {
    let Some(hex) = value["hex"].as_str() else {
        return value.as_str().unwrap_or_default().to_owned().into();
    };
    data_encoding::HEXLOWER.decode(hex.as_bytes()).unwrap_or_default().into()
}
