//! The requests and compares that fit on one line.

use etched_proto::etcdserverpb as pb;
use pb::compare::TargetUnion;

use super::words::{Word, Words, split};
use crate::Request;

/// The request of a line. A transaction is still empty.
pub(super) fn request(words: &mut Words) -> Result<Request, String> {
    Ok(match words.verb.as_str() {
        "get" => Request::Range(get(words)?),
        "put" => Request::Put(put(words)?),
        "del" => Request::DeleteRange(del(words)?),
        "compact" | "compaction" => Request::Compact(pb::CompactionRequest {
            revision: words.operand("a revision")?.number()?,
            physical: words.flag("physical")?,
        }),
        "grant" => {
            let (id, ttl) = (lease_operand(words)?, words.number("ttl")?);
            let ttl = ttl.or((!words.is_strict).then_some(0));
            let ttl = ttl.ok_or("`grant` needs a TTL; write `grant ID ttl=SECONDS`")?;
            Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl })
        }
        "lease grant" => Request::LeaseGrant(pb::LeaseGrantRequest {
            ttl: words.operand("a TTL")?.number()?,
            id: lease_option(words, "id")?,
        }),
        "revoke" | "lease revoke" => {
            Request::LeaseRevoke(pb::LeaseRevokeRequest { id: lease_operand(words)? })
        }
        "txn" => Request::Txn(pb::TxnRequest::default()),
        verb => {
            let advice = "; write get, put, del, txn, compact, grant, renew or revoke";
            return Err(format!("`{verb}` is no request{}", if words.is_strict { advice } else { "" }));
        }
    })
}

/// The lease of a keep-alive.
pub(super) fn renewal(words: &mut Words) -> Result<i64, String> {
    if words.verb != "renew" && !words.flag("once")? {
        return Err("`lease keep-alive` needs --once; to repeat it, give the step `holds_ms`".to_owned());
    }
    lease_operand(words)
}

fn get(words: &mut Words) -> Result<pb::RangeRequest, String> {
    let (key, range_end) = bounds(words)?;
    let mut choice = |names, choices: &[&str]| {
        words.option(names)?.map(|(_, word)| words.choice(&word, choices)).transpose()
    };
    let sort_order = choice("order", &["none", "ascend", "descend"])?.unwrap_or(0);
    let sort_target = choice("sort_by target", &["key", "version", "create", "mod modify", "value"])?;
    let serializable = match (choice("consistency", &["l", "s"])?, words.flag("serializable")?) {
        (None, serializable) => serializable,
        (Some(level @ 0..=1), false) => level == 1,
        _ => return Err("write one of --consistency=l, --consistency=s and serializable".to_owned()),
    };
    Ok(pb::RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        limit: words.number("limit")?.unwrap_or(0),
        revision: words.number("rev")?.unwrap_or(0),
        sort_order,
        sort_target: sort_target.unwrap_or(0),
        serializable,
        keys_only: words.flag("keys_only")?,
        count_only: words.flag("count_only")?,
        min_mod_revision: words.number("min_mod_rev min_mod")?.unwrap_or(0),
        max_mod_revision: words.number("max_mod_rev max_mod")?.unwrap_or(0),
        min_create_revision: words.number("min_create_rev min_create")?.unwrap_or(0),
        max_create_revision: words.number("max_create_rev max_create")?.unwrap_or(0),
    })
}

fn put(words: &mut Words) -> Result<pb::PutRequest, String> {
    Ok(pb::PutRequest {
        key: words.operand("a key")?.bytes.into(),
        value: words.operands.pop_front().map(|word| word.bytes).unwrap_or_default().into(),
        lease: lease_option(words, "lease")?,
        prev_kv: words.flag("prev_kv")?,
        ignore_value: words.flag("ignore_value")?,
        ignore_lease: words.flag("ignore_lease")?,
    })
}

fn del(words: &mut Words) -> Result<pb::DeleteRangeRequest, String> {
    let (key, range_end) = bounds(words)?;
    if words.flag("range")? && range_end.is_empty() {
        return Err("`--range` needs the end of the range after the key".to_owned());
    }
    Ok(pb::DeleteRangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        prev_kv: words.flag("prev_kv")?,
    })
}

fn bounds(words: &mut Words) -> Result<(Vec<u8>, Vec<u8>), String> {
    let (key, end) = (words.operand("a key")?, words.operands.pop_front());
    range(words, key.bytes, end)
}

/// The key and the range end, with `--prefix` and `--from-key` applied.
fn range(words: &mut Words, key: Vec<u8>, end: Option<Word>) -> Result<(Vec<u8>, Vec<u8>), String> {
    match (end, words.flag("prefix")?, words.flag("from_key")?) {
        (Some(end), ..) if words.is_strict && end.resembles_option() => {
            Err(format!("`{0}` would be the end of the range; write --{0}, or put it in quotes", end.text()))
        }
        (end, false, false) => Ok((key, end.map(|end| end.bytes).unwrap_or_default())),
        (Some(_), ..) | (_, true, true) => {
            Err("write only one of a range end, --prefix and --from-key".to_owned())
        }
        _ if key.is_empty() => Ok((vec![0], vec![0])),
        (None, is_prefix, _) => {
            let last = key.iter().rposition(|byte| *byte < 0xff).filter(|_| is_prefix);
            let end = last.map_or(vec![0], |last| [&key[..last], &[key[last] + 1]].concat());
            Ok((key, end))
        }
    }
}

fn lease_operand(words: &mut Words) -> Result<i64, String> {
    lease_id(&words.operand("a lease ID")?.text(), words.verb.starts_with("lease "))
}

fn lease_option(words: &mut Words, name: &str) -> Result<i64, String> {
    words.option(name)?.map_or(Ok(0), |(spelling, id)| lease_id(&id, spelling.starts_with('-')))
}

/// etcdctl reads IDs as hexadecimal, so `grant 10` and `--lease=10` would silently be different leases.
fn lease_id(word: &str, is_of_etcdctl: bool) -> Result<i64, String> {
    let (decimal, hexadecimal) = (word.parse().ok(), i64::from_str_radix(word, 16).ok());
    let id = match (word.strip_prefix("0x"), decimal) {
        (Some(digits), _) => i64::from_str_radix(digits, 16).ok(),
        _ if !is_of_etcdctl => decimal,
        (_, Some(id)) if decimal != hexadecimal => {
            return Err(format!(
                "etcdctl reads the lease ID `{word}` as hexadecimal; write 0x{word} for that, or {id:#x} for {id}"
            ));
        }
        _ => hexadecimal,
    };
    id.ok_or_else(|| format!("`{word}` is no number"))
}

/// `if TARGET KEY [END] RELATION VALUE`, or etcdctl's `if TARGET("KEY") RELATION VALUE`.
pub(super) fn compare(words: &mut Words) -> Result<pb::Compare, String> {
    const RELATIONS: [&str; 4] = ["=", ">", "<", "!="];
    let first = words.operand("a target")?.text();
    let (target, key) = match first.strip_suffix(')').and_then(|call| call.split_once('(')) {
        Some((target, key)) => (target, split(key)?.pop().ok_or("a compare needs a key")?),
        None => (first.as_str(), words.operand("a key")?),
    };
    let target = words.choice(target, &["version ver", "create c", "mod m", "value val", "lease"])?;
    let is_relation = |word: &Word| !word.is_literal && word.bytes.iter().all(|sign| b"=<>!?".contains(sign));
    let position = words.operands.iter().take(2).position(is_relation);
    let has_end = position.ok_or("a compare needs =, >, < or != after its key, with spaces around it")? == 1;
    let end = if has_end { words.operands.pop_front() } else { None };
    let (key, range_end) = range(words, key.bytes, end)?;
    let relation = words.operand("a relation")?.text();
    let (result, value) = (words.choice(&relation, &RELATIONS)?, words.operand("a value")?);
    let number = value.number().or_else(|error| if words.is_strict { Err(error) } else { Ok(0) });
    let target_union = match target {
        _ if words.flag("no_arm")? => None,
        0 => Some(TargetUnion::Version(number?)),
        1 => Some(TargetUnion::CreateRevision(number?)),
        2 => Some(TargetUnion::ModRevision(number?)),
        3 => Some(TargetUnion::Value(value.bytes.into())),
        4 => Some(TargetUnion::Lease(lease_id(&value.text(), first.ends_with(')'))?)),
        _ => None,
    };
    Ok(pb::Compare { result, target, key: key.into(), range_end: range_end.into(), target_union })
}
