//! Compares two replicated states part by part, without their digests.

use std::collections::BTreeMap;
use std::fmt::Debug;

use etched::state::{StateMeta, View};
use etched::types::KeyValue;

/// Bytes of a key or value that a message shows.
const SHOWN_BYTES: usize = 40;

/// The first thing that `found` has otherwise than `expected`, in words.
pub fn difference(found: &View, expected: &View) -> Option<String> {
    let leases = |view: &View| {
        let keys = |id| {
            view.leases().get(id).map(|lease| lease.keys().map(|kv| shown(kv.key())).collect::<Vec<_>>())
        };
        view.lease_records().map(|lease| (keys(lease.id).unwrap_or_default(), lease)).collect::<Vec<_>>()
    };
    value("the compact revision", found.compact_revision(), expected.compact_revision())
        .or_else(|| records(found, expected))
        .or_else(|| items(&leases(found), &leases(expected), |(_, lease)| format!("lease {}", lease.id)))
        .or_else(|| rest(&found.meta(), &expected.meta()))
        .or_else(|| value("the size of the store", found.size_bytes(), expected.size_bytes()))
}

fn rest(found: &StateMeta, expected: &StateMeta) -> Option<String> {
    // Without `..`, so that a new part of the state cannot be forgotten here.
    let StateMeta {
        revision,
        compact_revision: _,
        level,
        downgrade,
        lease_clock,
        lease_term,
        members,
        removed_members,
        retries,
        auth,
        alarms,
        safeguards,
        rules,
        sum: _,
        chain: _,
    } = found;
    items(&auth.users, &expected.auth.users, |user| format!("user {}", user.name))
        .or_else(|| items(&auth.roles, &expected.auth.roles, |role| format!("role {}", role.name)))
        .or_else(|| value("auth enabled", auth.enabled, expected.auth.enabled))
        .or_else(|| value("the auth revision", auth.revision, expected.auth.revision))
        .or_else(|| {
            value("the revision that enabled auth", auth.enabled_revision, expected.auth.enabled_revision)
        })
        .or_else(|| items(members, &expected.members, |member| format!("member {:x}", member.id)))
        .or_else(|| items(removed_members, &expected.removed_members, |id| format!("removed member {id:x}")))
        .or_else(|| {
            items(retries, &expected.retries, |it| {
                format!("the last write of client {} of user {}", it.client, it.user)
            })
        })
        .or_else(|| {
            items(alarms, &expected.alarms, |alarm| {
                format!("alarm {} of member {:x}", alarm.kind.0, alarm.member)
            })
        })
        .or_else(|| value("the revision", revision, &expected.revision))
        .or_else(|| value("the state machine version", level, &expected.level))
        .or_else(|| value("the downgrade", downgrade, &expected.downgrade))
        .or_else(|| value("the safeguards", safeguards, &expected.safeguards))
        .or_else(|| value("the quotas and limits", rules, &expected.rules))
        .or_else(|| value("the lease clock", lease_clock, &expected.lease_clock))
        .or_else(|| value("the term of the lease clock", lease_term, &expected.lease_term))
}

fn records(found: &View, expected: &View) -> Option<String> {
    let name = |kv: &KeyValue| format!("key {} at revision {}", shown(kv.key()), kv.revision().main);
    let (mut found, mut expected) = (found.records(), expected.records());
    loop {
        match (found.next(), expected.next()) {
            (None, None) => return None,
            (Some(a), Some(b))
                if a.revision() == b.revision() && (a.key() == b.key() || has_flipped(&a, &b)) =>
            {
                if let Some(what) = record(&a, &b) {
                    return Some(format!("{}: {what}", name(&a)));
                }
            }
            (Some(a), Some(b)) if a.revision() < b.revision() => {
                return Some(format!("{} is extra", name(&a)));
            }
            (Some(a), None) => return Some(format!("{} is extra", name(&a))),
            (_, Some(b)) => return Some(format!("{} is missing", name(&b))),
        }
    }
}

/// A bit that has flipped in memory is the subject of `cluster:damage-found`.
fn has_flipped(one: &KeyValue, other: &KeyValue) -> bool {
    !one.inspect().is_intact() || !other.inspect().is_intact()
}

fn record(found: &KeyValue, expected: &KeyValue) -> Option<String> {
    let (found, expected) = (&found.inspect(), &expected.inspect());
    if !has_flipped(found, expected) && found.value() != expected.value() {
        return Some(format!("the value is {} instead of {}", shown(found.value()), shown(expected.value())));
    }
    let (found, expected) = (found.fields(), expected.fields());
    value("the version", found.version, expected.version)
        .or_else(|| value("the create revision", found.create_revision, expected.create_revision))
        .or_else(|| value("the lease", found.lease, expected.lease))
}

fn items<T: PartialEq + Debug>(found: &[T], expected: &[T], name: impl Fn(&T) -> String) -> Option<String> {
    if found == expected {
        return None;
    }
    let mut unmatched: BTreeMap<String, &T> = found.iter().map(|item| (name(item), item)).collect();
    let changed = expected.iter().find_map(|item| match unmatched.remove(&name(item)) {
        Some(own) => value(&name(item), own, item),
        None => Some(format!("{} is missing", name(item))),
    });
    changed.or_else(|| unmatched.keys().next().map(|name| format!("{name} is extra")))
}

fn value<T: PartialEq + Debug + Copy>(name: &str, found: T, expected: T) -> Option<String> {
    (found != expected).then(|| format!("{name} is {found:?} instead of {expected:?}"))
}

fn shown(bytes: &[u8]) -> String {
    match bytes.len() {
        0..=SHOWN_BYTES => format!("'{}'", bytes.escape_ascii()),
        length => format!("'{}...' ({length} bytes)", bytes[..SHOWN_BYTES].escape_ascii()),
    }
}
