//! Writes a member of the model as etcd's data directory.

use std::collections::BTreeMap;

use etched::backup::bbolt::Writer;
use etched_proto::{authpb, etcdserverpb as pb, mvccpb};
use prost::Message;
use prost::encoding::uint64;
use serde_json::{Value, json};
use sim_workloads::cluster::{CLIENT_PORT, PEER_PORT};
use sim_world::rng::RandomStream;
use sim_world::{Files, NodeId};

use super::etcd::{Entry, Payload, Replica, members_after, store_after};
use super::store::{APP_KEYS, Change, Record, Request, Store, TTL};
use crate::disaster::etcd_log::{
    CHECKSUM, ENTRY, Log, METADATA, SNAPSHOT, STATE, message, numbers, revision_key,
};

pub const CLUSTER_ID: u64 = 0xe7cd_0000_0000_0001;
pub const LAST_LOG_FILE: &str = "member/wal/0000000000000001-0000000000000001.wal";

pub fn member_id(node: NodeId) -> u64 {
    0xe7cd_0100 + u64::from(node.0)
}

pub fn member_json(node: NodeId, is_learner: bool) -> Value {
    let url = |port| [format!("http://{}", node.address(port))];
    json!({ "id": member_id(node), "name": node.to_string(), "peerURLs": url(PEER_PORT), "clientURLs": url(CLIENT_PORT), "isLearner": is_learner })
}

fn permission() -> authpb::Permission {
    authpb::Permission { perm_type: 2, key: APP_KEYS.0.into(), range_end: APP_KEYS.1.into() }
}

fn request(Request { is_root, auth_revision, change }: &Request, id: u64) -> Vec<u8> {
    let role = "app".to_owned();
    let body = match change.clone() {
        Change::Put { key, value, lease, in_txn } => {
            let put = pb::PutRequest { key: key.into(), value: value.into(), lease, ..Default::default() }
                .encode_to_vec();
            if in_txn { (6, message(&[], (2, message(&[], (2, put))))) } else { (4, put) }
        }
        Change::Delete { key } => (5, message(&[], (1, key.into()))),
        Change::Grant(id) => (8, pb::LeaseGrantRequest { id, ttl: TTL }.encode_to_vec()),
        Change::Revoke(id) => (9, pb::LeaseRevokeRequest { id }.encode_to_vec()),
        Change::Alarm(is_raised) => (10, numbers(&[(1, if is_raised { 1 } else { 2 }), (2, 5), (3, 1)])),
        Change::Permit(true) => (
            1203,
            pb::AuthRoleGrantPermissionRequest { name: role, perm: Some(permission()) }.encode_to_vec(),
        ),
        Change::Permit(false) => {
            let authpb::Permission { key, range_end, .. } = permission();
            (1204, pb::AuthRoleRevokePermissionRequest { role, key, range_end }.encode_to_vec())
        }
    };
    let header = message(&[(1, id), (3, *auth_revision)], (2, if *is_root { "root" } else { "app" }.into()));
    [message(&[], body), message(&[], (100, header))].concat()
}

fn entry(Entry { term, payload }: &Entry, index: usize, history: u64) -> Vec<u8> {
    let change = |kind, node, json: Value| {
        (1, message(&[(2, kind), (3, member_id(node))], (4, json.to_string().into())))
    };
    let (kind, data) = match payload {
        Payload::Blank => (0, Vec::new()),
        Payload::Request(logged) => (0, request(logged, 77 + history)),
        Payload::Add { node, is_learner } => {
            change(if *is_learner { 3 } else { 0 }, *node, member_json(*node, *is_learner))
        }
        Payload::Promote(node) => {
            change(0, *node, json!({ "id": member_id(*node), "peerURLs": null, "isPromote": true }))
        }
        Payload::Remove(node) => change(1, *node, Value::Null),
    };
    message(&[(1, kind), (2, *term), (3, index as u64)], (4, data))
}

type Records = BTreeMap<Vec<u8>, Vec<u8>>;

pub fn stored(
    Record { revision: (main, sub), key, value, created, version, lease }: Record,
) -> (Vec<u8>, Vec<u8>) {
    let mod_revision = if version == 0 { 0 } else { main };
    let message = mvccpb::KeyValue {
        key: key.into(),
        value: value.into(),
        create_revision: created,
        mod_revision,
        version,
        lease,
    };
    (revision_key((main, sub), version == 0), message.encode_to_vec())
}

/// The database after `log`.
fn database(first: &Store, log: &[Entry]) -> Vec<u8> {
    let (store, names) = (store_after(first, log), ["app", "root"]);
    let number = |name: &str, number: u64| (name.into(), number.to_be_bytes().to_vec());
    let user = |name: &'static str| authpb::User {
        name: name.into(),
        roles: vec![name.into()],
        ..Default::default()
    };
    let role = |name: &'static str| {
        let key_permission = (name == "app" && store.is_permitted).then(permission).into_iter().collect();
        authpb::Role { name: name.into(), key_permission }
    };
    let hex = |node| format!("{:x}", member_id(node)).into_bytes();
    let lease =
        |id: &i64| (id.to_be_bytes().to_vec(), numbers(&[(1, id.cast_unsigned()), (2, TTL.cast_unsigned())]));
    let member = |(node, is_learner)| (hex(node), member_json(node, is_learner).to_string().into_bytes());
    let removed = |entry: &Entry| {
        if let Payload::Remove(node) = entry.payload { Some((hex(node), Vec::new())) } else { None }
    };
    let term = log.last().map_or(0, |last| last.term);
    let version = ("storageVersion".into(), "3.6.0".into());
    let buckets: [(&str, Records); 9] = [
        ("alarm", store.has_alarm.then(|| (numbers(&[(1, 5), (2, 1)]), Vec::new())).into_iter().collect()),
        ("auth", [("authEnabled".into(), vec![1]), number("authRevision", store.auth_revision)].into()),
        ("authRoles", names.map(|name| (name.into(), role(name).encode_to_vec())).into()),
        ("authUsers", names.map(|name| (name.into(), user(name).encode_to_vec())).into()),
        ("key", store.history.iter().cloned().map(stored).collect()),
        ("lease", store.leases.iter().map(lease).collect()),
        ("members", members_after(log).into_iter().map(member).collect()),
        ("members_removed", log.iter().filter_map(removed).collect()),
        ("meta", [number("consistent_index", log.len() as u64), number("term", term), version].into()),
    ];
    let write = |writer: &mut Writer| {
        for (name, records) in &buckets {
            records.iter().for_each(|(key, value)| writer.put(key, value.len(), |into| into.extend(value)));
            writer.end_bucket(name.as_bytes());
        }
        writer.finish()
    };
    let mut writer = Writer::new(write(&mut Writer::measuring()));
    write(&mut writer);
    writer.take()
}

fn snapshot(log: &[Entry]) -> Vec<u8> {
    let mut state = Vec::new();
    for (node, is_learner) in members_after(log) {
        uint64::encode(if is_learner { 2 } else { 1 }, &member_id(node), &mut state);
    }
    message(&[(1, log.len() as u64), (2, log.last().map_or(0, |last| last.term))], (3, state))
}

/// The directory of a member that was killed at a random moment, and a record that could follow its log. `first` is the
/// store before the log.
pub fn directory(
    node: NodeId,
    replica: &Replica,
    first: &Store,
    history: u64,
    random: &mut RandomStream,
) -> (Files, Vec<u8>) {
    let Replica { term, log: entries, commit, .. } = replica;
    // A crash may tear the commit index off the entries that came with it.
    let founding = entries.iter().take_while(|entry| entry.term == 1).count().min(*commit);
    let commit = &random.pick(&[founding, *commit, *commit]).copied().unwrap_or(founding);
    let applied = commit - random.below(*commit as u64 + 1).min(random.below(12)) as usize;
    let (mut files, mut log) = (Files::new(), Log::default());
    let state = |commit: usize| numbers(&[(1, *term), (3, commit as u64)]);
    let owner = numbers(&[(1, member_id(node)), (2, CLUSTER_ID)]);
    let begin = |log: &mut Log| {
        [(CHECKSUM, Vec::new()), (METADATA, owner.clone())].map(|(kind, data)| log.record(kind, data))
    };
    begin(&mut log);
    log.record(SNAPSHOT, snapshot(&[]));
    // Entries of a deposed leader, which a snapshot or the true entries replace.
    let (mut next, mut in_database) = (0, applied);
    for index in 1..=entries.len().min(1) * (entries.len() + 2) {
        let payload = Payload::Request(Store::new().draw(random));
        log.record(ENTRY, entry(&Entry { term: term + 1, payload }, index, history));
    }
    if applied > 0 && random.below(3) == 0 {
        log.record(SNAPSHOT, snapshot(&entries[..applied]));
        log.record(STATE, state(applied));
        next = applied;
        if random.coin() {
            in_database = 0;
            files.insert(format!("member/snap/{applied:016x}.snap.db"), database(first, &entries[..applied]));
        }
    }
    files.insert("member/snap/db".to_owned(), database(first, &entries[..in_database]));
    files
        .insert("member/wal/0000000000000000-0000000000000000.wal".to_owned(), std::mem::take(&mut log.file));
    begin(&mut log);
    (next..entries.len()).for_each(|at| log.record(ENTRY, entry(&entries[at], at + 1, history)));
    log.record(STATE, state(*commit));
    if next == 0 && applied > 0 && random.coin() {
        log.record(SNAPSHOT, snapshot(&entries[..random.between(1, applied as u64) as usize]));
    }
    files.insert(LAST_LOG_FILE.to_owned(), std::mem::take(&mut log.file));
    log.record(ENTRY, entry(&Entry { term: *term, payload: Payload::Blank }, entries.len() + 1, history));
    (files, log.file)
}
