//! Commands of the log as JSON.

use serde_json::{Value, json};

use super::{alarm, auth, bytes, member};
use crate::types::{
    AlarmChange, AlarmKind, Command, Compare, CompareTarget, DeleteRangeRequest, DowngradeStep, Envelope,
    KeyRange, LeaseTick, MemberChange, PutRequest, RangeRequest, RequestOp, RuleChange, TxnRequest,
};

pub fn request_id(id: crate::types::RequestId) -> Value {
    json!({ "member": format!("{:x}", id.member), "incarnation": id.incarnation, "sequence": id.sequence })
}

/// Adds request id, client and command to the JSON object of an entry.
pub fn envelope(line: &mut Value, envelope: &Envelope) {
    line["request_id"] = request_id(envelope.request_id);
    if let Some(caller) = envelope.caller {
        line["caller"] = json!({ "user": caller.user, "auth_revision": caller.auth_revision });
    }
    if let Some((client, sequence)) = envelope.client {
        line["client"] = json!({ "id": client, "sequence": sequence });
    }
    line["command"] = command(&envelope.command);
}

fn command(command: &Command) -> Value {
    match command {
        Command::Put(request) => json!({ "put": put(request) }),
        Command::DeleteRange(request) => json!({ "delete_range": delete(request) }),
        Command::Txn(request) => json!({ "txn": txn(request) }),
        Command::Compaction(request) => {
            json!({ "compaction": { "revision": request.revision, "physical": request.physical } })
        }
        Command::Publish(published) => json!({ "publish": member(published) }),
        Command::LeaseGrant { id, ttl } => json!({ "lease_grant": { "id": id, "ttl": ttl } }),
        Command::LeaseRevoke { id } => json!({ "lease_revoke": { "id": id } }),
        Command::LeaseTick(tick @ LeaseTick { term, clock_ms, renewed }) => {
            let mut fields = json!({ "term": term, "clock_ms": clock_ms, "renewed": renewed });
            if let Some(delegation) = tick.delegation(crate::types::limits::MAX_LEVEL) {
                fields["renewed"] = delegation.delegated.into();
                fields["returned"] =
                    delegation.returned().map(|(id, ms)| json!({ "id": id, "renewed_ms": ms })).collect();
            }
            json!({ "lease_tick": fields })
        }
        Command::Auth(change) => json!({ "auth": auth::command(change) }),
        Command::Members(change) => json!({ "members": member_change(change) }),
        Command::Settings(record) => {
            let flags = record.settings.flags().map(|(flag, value)| (flag.to_owned(), Value::from(value)));
            json!({ "settings": serde_json::Map::from_iter(flags) })
        }
        Command::Rule(change) => {
            let mut fields = match &**change {
                RuleChange::Quota { prefix, .. } => json!({ "prefix": bytes(prefix) }),
                RuleChange::Limits { user, .. } => json!({ "user": user }),
            };
            change.settings().into_iter().for_each(|(name, value)| fields[name] = value.into());
            json!({ "rule": fields })
        }
        Command::RaiseLevel(level) => json!({ "raise_level": level }),
        Command::RaiseRevision(raise) => {
            json!({ "raise_revision": { "clock_us": raise.clock_us, "by": raise.by } })
        }
        Command::Alarm(change) => json!({ "alarm": alarm_change(change) }),
        Command::Downgrade(step) => json!({ "downgrade": downgrade_step(step) }),
        Command::Acknowledged(indexes) => {
            let indexes =
                indexes.iter().map(|(id, index)| json!({ "member": format!("{id:x}"), "below": index }));
            json!({ "acknowledged": indexes.collect::<Vec<_>>() })
        }
    }
}

fn downgrade_step(step: &DowngradeStep) -> Value {
    match step {
        DowngradeStep::Enable(target) => json!({ "enable": target.to_string() }),
        DowngradeStep::LowerLevel => json!("lower_level"),
        DowngradeStep::End => json!("end"),
    }
}

fn alarm_change(change: &AlarmChange) -> Value {
    let of_member =
        |kind: &AlarmKind, id: &u64| json!({ "alarm": kind.to_string(), "member": format!("{id:x}") });
    match change {
        AlarmChange::Raise(raised) => json!({ "raise": alarm(raised) }),
        AlarmChange::Disarm { kind, member } => json!({ "disarm": of_member(kind, member) }),
        AlarmChange::Clear { kind, member } => json!({ "clear": of_member(kind, member) }),
    }
}

fn member_change(change: &MemberChange) -> Value {
    let id = |id: &u64| format!("{id:x}");
    match change {
        MemberChange::Bootstrap(members) => {
            json!({ "bootstrap": members.iter().map(member).collect::<Vec<_>>() })
        }
        MemberChange::Add(added) => json!({ "add": member(added) }),
        MemberChange::Remove(removed) => json!({ "remove": id(removed) }),
        MemberChange::Promote(promoted) => json!({ "promote": id(promoted) }),
        MemberChange::Update { id: updated, peer_urls } => {
            json!({ "update": id(updated), "peer_urls": peer_urls })
        }
        MemberChange::KeepOnly(kept) => json!({ "keep_only": id(kept) }),
        MemberChange::Replace { lost, member: added } => {
            json!({ "replace": id(lost), "member": member(added) })
        }
    }
}

fn range_of(range: &KeyRange) -> (Value, Value) {
    (bytes(&range.key), bytes(&range.range_end))
}

fn put(request: &PutRequest) -> Value {
    json!({
        "key": bytes(&request.key),
        "value": bytes(&request.value),
        "lease": request.lease,
        "prev_kv": request.prev_kv,
        "ignore_value": request.ignore_value,
        "ignore_lease": request.ignore_lease,
    })
}

fn delete(request: &DeleteRangeRequest) -> Value {
    let (key, range_end) = range_of(&request.range);
    json!({ "key": key, "range_end": range_end, "prev_kv": request.prev_kv })
}

fn range(request: &RangeRequest) -> Value {
    let (key, range_end) = range_of(&request.range);
    json!({
        "key": key,
        "range_end": range_end,
        "limit": request.limit,
        "revision": request.revision,
        "sort_order": format!("{:?}", request.sort_order),
        "sort_target": format!("{:?}", request.sort_target),
        "serializable": request.serializable,
        "keys_only": request.keys_only,
        "count_only": request.count_only,
        "min_mod_revision": request.min_mod_revision,
        "max_mod_revision": request.max_mod_revision,
        "min_create_revision": request.min_create_revision,
        "max_create_revision": request.max_create_revision,
    })
}

fn compare(compare: &Compare) -> Value {
    let (key, range_end) = range_of(&compare.range);
    let (target, value) = match &compare.target {
        CompareTarget::Version(value) => ("version", json!(value)),
        CompareTarget::CreateRevision(value) => ("create_revision", json!(value)),
        CompareTarget::ModRevision(value) => ("mod_revision", json!(value)),
        CompareTarget::Value(value) => ("value", bytes(value)),
        CompareTarget::Lease(value) => ("lease", json!(value)),
        CompareTarget::Unknown => ("unknown", Value::Null),
    };
    let result = format!("{:?}", compare.result);
    json!({ "key": key, "range_end": range_end, "target": target, "result": result, "value": value })
}

fn txn(request: &TxnRequest) -> Value {
    let ops = |ops: &[RequestOp]| ops.iter().map(op).collect::<Vec<Value>>();
    json!({
        "compare": request.compare.iter().map(compare).collect::<Vec<_>>(),
        "success": ops(&request.success),
        "failure": ops(&request.failure),
    })
}

fn op(op: &RequestOp) -> Value {
    match op {
        RequestOp::Range(request) => json!({ "range": range(request) }),
        RequestOp::Put(request) => json!({ "put": put(request) }),
        RequestOp::DeleteRange(request) => json!({ "delete_range": delete(request) }),
        RequestOp::Txn(request) => json!({ "txn": txn(request) }),
    }
}
