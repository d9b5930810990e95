//! The replay under the rules of each etcd, the comparison with etcd's hash, and the read of a running etcd.

use etched_proto::etcdserverpb as pb;
use etched_proto::{authpb, mvccpb};
use pb::request_op::Request as Op;
use prost::Message;
use prost::encoding::bytes::encode as encode_field;

use super::*;
use crate::backup::bbolt::Writer;
use crate::etcd::files::RequestHeader;
use crate::os::OsHost;
use crate::types::{AlarmKind, ClusterVersion, KeyRange, KeyValue};

const MEMBER: u64 = 0xabcd;
const AUTH_REVISION: u64 = 10;
const ALL: [Release; 4] = [Release::V3_4, Release::AtLeast(5), Release::AtLeast(6), Release::AtLeast(7)];

type Records = Vec<(Vec<u8>, Vec<u8>)>;

fn file_of(buckets: &[(&str, Records)]) -> Vec<u8> {
    let write = |writer: &mut Writer| {
        for (name, records) in buckets {
            records.iter().for_each(|(key, value)| writer.put(key, value.len(), |into| into.extend(value)));
            writer.end_bucket(name.as_bytes());
        }
        writer.finish()
    };
    let mut writer = Writer::new(write(&mut Writer::measuring()));
    write(&mut writer);
    writer.take()
}

fn revision(main: i64, sub: i64) -> Vec<u8> {
    [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes()].concat()
}

/// Version 0 is a tombstone.
fn record(
    (main, sub): (i64, i64),
    key: &str,
    value: &str,
    [created, version, lease]: [i64; 3],
) -> (Vec<u8>, Vec<u8>) {
    let (key, value, mod_revision) =
        (key.to_owned().into(), value.to_owned().into(), main * version.signum());
    let message = mvccpb::KeyValue { key, value, create_revision: created, mod_revision, version, lease };
    let mark = if version == 0 { &b"t"[..] } else { b"" };
    ([&revision(main, sub), mark].concat(), message.encode_to_vec())
}

fn permission(perm_type: i32, key: &str, end: &str) -> authpb::Permission {
    authpb::Permission { perm_type, key: key.to_owned().into(), range_end: end.to_owned().into() }
}

/// The keys `k` and `secret`, and the lease 1 of `k`. The user `app` has `k..l`, `k..m` and an inert permission.
fn stored() -> State {
    let user = |name: &'static str| {
        let user = authpb::User { name: name.into(), roles: vec![name.into()], ..Default::default() };
        (name.into(), user.encode_to_vec())
    };
    let key_permission = vec![permission(2, "", "\0"), permission(2, "k", "l"), permission(0, "k", "m")];
    let role = authpb::Role { name: "app".into(), key_permission };
    let auth = [("authEnabled", vec![1]), ("authRevision", AUTH_REVISION.to_be_bytes().to_vec())];
    let file = file_of(&[
        ("auth", auth.map(|(key, value)| (key.into(), value)).into()),
        ("authRoles", vec![("app".into(), role.encode_to_vec())]),
        ("authUsers", vec![user("app"), user("root")]),
        ("key", vec![record((2, 0), "k", "", [2, 1, 1]), record((3, 0), "secret", "", [3, 1, 0])]),
        ("lease", vec![(1_i64.to_be_bytes().to_vec(), vec![8, 1, 16, 60])]),
    ]);
    Content::read(&file[..]).expect("valid").into_state(Vec::new()).expect("valid")
}

#[derive(Clone)]
struct Logged(RequestHeader, u32, Vec<u8>);

impl Logged {
    fn new(kind: u32, body: impl Message) -> Logged {
        let header =
            RequestHeader { id: MEMBER << 48, user: "root".to_owned(), auth_revision: AUTH_REVISION };
        Logged(header, kind, body.encode_to_vec())
    }

    fn by_app(mut self) -> Logged {
        self.0.user = "app".to_owned();
        self
    }

    fn at_auth_revision(mut self, auth_revision: u64) -> Logged {
        self.0.auth_revision = auth_revision;
        self
    }

    fn through_another_member(mut self) -> Logged {
        self.0.id = 1 << 48;
        self
    }

    fn entry(&self) -> EtcdEntry {
        let mut data = Vec::new();
        encode_field(self.1, &self.2, &mut data);
        encode_field(100, &self.0.encode_to_vec(), &mut data);
        EtcdEntry { kind: 0, term: 2, index: 1, data: data.into() }
    }
}

fn put(key: &str, lease: i64) -> pb::PutRequest {
    pb::PutRequest { key: key.to_owned().into(), lease, ..Default::default() }
}

fn delete(key: &str) -> Logged {
    Logged::new(5, pb::DeleteRangeRequest { key: key.to_owned().into(), ..Default::default() })
}

fn txn(ops: impl IntoIterator<Item = Op>) -> pb::TxnRequest {
    let success = ops.into_iter().map(|op| pb::RequestOp { request: Some(op) }).collect();
    pb::TxnRequest { success, ..Default::default() }
}

fn nested_put(key: &str) -> Logged {
    Logged::new(6, txn([Op::RequestTxn(txn([Op::RequestPut(put(key, 0))]))]))
}

fn alarm(is_raised: bool, kind: AlarmKind) -> Logged {
    Logged::new(10, pb::AlarmRequest { action: if is_raised { 1 } else { 2 }, member_id: 1, alarm: kind.0 })
}

fn grant(perm: authpb::Permission) -> Logged {
    Logged::new(1203, pb::AuthRoleGrantPermissionRequest { name: "app".to_owned(), perm: Some(perm) })
}

fn replay(release: Release, log: &[Logged]) -> Result<State, String> {
    let config = NodeConfig { bcrypt_cost: 4, ..NodeConfig::new("a", Vec::new()) };
    let entries: Vec<EtcdEntry> = log.iter().map(Logged::entry).collect();
    let mut replay = Replay::new(stored(), &config, release, MEMBER);
    (0..entries.len()).try_for_each(|at| replay.apply(&entries[at], &entries[at + 1..]))?;
    Ok(replay.state)
}

/// For 3.4 to 3.7: the number of writes that `log` makes, or `?` if the replay refuses it.
fn writes(log: &[Logged]) -> String {
    let writes = |state: State| (state.revision() - stored().revision()).to_string();
    ALL.map(|release| replay(release, log).map_or("?".to_owned(), writes)).concat()
}

#[test]
fn a_permission_with_an_empty_key_grants_nothing() {
    let view = stored().view();
    let ranges: Vec<_> = view.auth().role("app").expect("imported").ranges().collect();
    assert_eq!(ranges, [&KeyRange::new("k", "l"), &KeyRange::new("k", "m")]);
    assert_eq!(writes(&[delete("secret").by_app(), delete("k").by_app()]), "1111");
    let granted = [grant(permission(2, "", "\0")), delete("secret").by_app().at_auth_revision(99)];
    assert_eq!(writes(&granted), "0000");
}

#[test]
fn alarms_are_enforced_as_the_release_does() {
    let (full, corrupt) = (alarm(true, AlarmKind::NO_SPACE), alarm(true, AlarmKind::CORRUPT));
    let plain = Logged::new(4, put("new", 0));
    assert_eq!(writes(&[full.clone(), nested_put("new")]), "1???");
    assert_eq!(writes(&[full.clone(), plain.clone()]), "0000");
    assert_eq!(writes(&[full.clone(), Logged::new(6, txn([Op::RequestPut(put("new", 0))]))]), "0000");
    assert_eq!(writes(&[corrupt.clone(), nested_put("new")]), "0000");
    assert_eq!(writes(&[full.clone(), delete("secret").by_app()]), "??00");
    assert_eq!(writes(&[full.clone(), delete("missing").by_app()]), "0000");
    assert_eq!(writes(&[full.clone(), corrupt, alarm(false, AlarmKind::CORRUPT), plain]), "??00");
    let state = replay(Release::V3_4, &[full, nested_put("new")]).expect("accepted");
    assert!(state.alarms().has(AlarmKind::NO_SPACE));
}

#[test]
fn permissions_are_checked_as_the_release_does() {
    assert_eq!(writes(&[nested_put("secret").by_app()]), "???0");
    assert_eq!(writes(&[nested_put("k").by_app()]), "1111");
    let revoke = Logged::new(9, pb::LeaseRevokeRequest { id: 1 });
    assert_eq!(writes(&[revoke.at_auth_revision(AUTH_REVISION - 1)]), "??11");
    // Whether the grant has counted decides whether the token is outdated.
    let inverted = grant(permission(2, "z", "a"));
    assert_eq!(writes(&[inverted.clone(), delete("k")]), "??11");
    assert_eq!(writes(&[inverted, delete("k").at_auth_revision(AUTH_REVISION + 1)]), "1111");
    assert_eq!(writes(&[grant(permission(2, "k", "m"))]), "????");
}

#[test]
fn only_the_member_that_answers_checks_the_ranges_of_a_transaction() {
    let future = pb::RangeRequest { key: "k".into(), revision: 99, ..Default::default() };
    let request = Logged::new(6, txn([Op::RequestRange(future), Op::RequestPut(put("new", 0))]));
    assert_eq!(writes(std::slice::from_ref(&request)), "0000");
    assert_eq!(writes(&[request.through_another_member()]), "???0");
}

#[test]
fn the_database_of_3_4_may_be_ahead_of_its_index() {
    let [raise, disarm] = [true, false].map(|is_raised| alarm(is_raised, AlarmKind::NO_SPACE));
    let (plain, leased) = (Logged::new(4, put("new", 0)), Logged::new(4, put("new", 1)));
    let lease = Logged::new(8, pb::LeaseGrantRequest { id: 1, ttl: 60 });
    let revoke = Logged::new(9, pb::LeaseRevokeRequest { id: 1 });
    assert_eq!(writes(&[plain.clone(), disarm.clone()]), "?111");
    assert_eq!(writes(&[plain.clone(), raise, disarm]), "1111");
    assert_eq!(writes(&[leased.clone(), lease.clone()]), "?111");
    assert_eq!(writes(&[leased, revoke, lease]), "2222");
    assert_eq!(writes(&[grant(permission(0, "x", "")), plain]), "?000");
}

#[test]
fn a_request_that_only_etched_rejects_is_not_skipped() {
    let user = |name: &str, password: &str| {
        let (name, password) = (name.to_owned(), password.to_owned());
        Logged::new(1100, pb::AuthUserAddRequest { name, password, ..Default::default() })
    };
    let long = "x".repeat(5000);
    for request in [
        user(&long, "p"),
        user("new", &long),
        grant(permission(0, &long, "")),
        grant(permission(3, "k", "l")),
    ] {
        assert_eq!(writes(&[request]), "????");
    }
    assert_eq!(writes(&[user("app", "p")]), "0000");
    let state = replay(Release::V3_4, &[user("new", "")]).expect("accepted");
    assert!(state.view().auth().user("new").is_some_and(|user| user.password_hash.starts_with(b"$2")));
}

#[test]
fn the_release_follows_from_the_database_and_the_log() {
    let set_by_v2 = |version: &str| {
        let mut data = vec![8, 1];
        for (field, text) in [(2, "PUT"), (3, "/0/version"), (4, version)] {
            encode_field(field, &text.as_bytes().to_vec(), &mut data);
        }
        EtcdEntry { kind: 0, term: 2, index: 1, data: data.into() }
    };
    let set_by_v3 = |version: &str| Logged::new(1300, version.to_owned()).entry();
    for (term, stored, tail, release) in [
        (0, None, vec![set_by_v2("3.0.0"), set_by_v2("3.4.0")], Release::V3_4),
        (0, None, vec![set_by_v2("3.5.0")], Release::AtLeast(5)),
        (0, None, vec![set_by_v3("3.7.0")], Release::AtLeast(7)),
        (0, None, vec![set_by_v2("3.0.0")], Release::AtLeast(4)),
        (0, Some("3.4.0"), Vec::new(), Release::V3_4),
        (2, Some("3.4.0"), Vec::new(), Release::AtLeast(4)),
        (2, Some("3.7.0"), vec![set_by_v3("3.6.0")], Release::AtLeast(6)),
    ] {
        let versions = stored.and_then(ClusterVersion::parse).into_iter().collect();
        assert_eq!(Release::of(&EtcdDatabase { term, versions, ..EtcdDatabase::default() }, &tail), release);
    }
}

impl RecordSink for Option<Vec<KeyValue>> {
    fn add(&mut self, record: &KeyValue, value: &[u8]) {
        self.iter_mut().for_each(|added| added.push(KeyValue::new(record.fields(), record.key(), value)));
    }

    fn discard(&mut self) {
        *self = None;
    }
}

#[test]
fn a_sink_gets_the_imported_records_unless_they_change() {
    let read = |lease| {
        let records = vec![record((2, 1), "a", "1", [2, 1, lease]), record((5, 0), "b", "", [0, 0, 0])];
        let file =
            file_of(&[("key", records), ("meta", vec![("scheduledCompactRev".into(), revision(4, 0))])]);
        let mut sink = Some(Vec::new());
        let (content, _) = Content::read_into(&file[..], None, Some(&mut sink)).expect("valid");
        (content.records, sink)
    };
    let (records, added) = read(0);
    assert_eq!((records.len(), added), (3, Some(records)), "with the marker at the compact revision");
    assert_eq!(read(9).1, None, "the key is taken off a lease that has ended");
}

/// The hashes are those of etcd 3.4.23 and 3.7.1 after: a transaction that puts `a`, `b` and `c`; `put a 2`; `del b`;
/// `put d 1`; `put c 2`; `del d`; `compact 4`. The last one follows a restore with `--bump-revision=10`.
#[test]
fn an_import_has_etcds_hash() {
    let mut records = vec![
        record((2, 2), "c", "1", [2, 1, 0]),
        record((3, 0), "a", "2", [2, 2, 0]),
        record((4, 0), "b", "", [0, 0, 0]),
        record((5, 0), "d", "1", [5, 1, 0]),
        record((6, 0), "c", "2", [2, 2, 0]),
        record((7, 0), "d", "", [0, 0, 0]),
    ];
    let trial = |records: &Records, compacted| {
        let meta = vec![("scheduledCompactRev".into(), revision(compacted, 0))];
        let file = file_of(&[("key", records.clone()), ("meta", meta)]);
        let (content, originals) = Content::read_into(&file[..], None, None).expect("valid");
        let view = content.into_state(Vec::new()).expect("valid").view();
        Trial { committed_revision: view.revision(), view, originals }
    };
    let compacted = trial(&records, 4);
    assert_eq!(
        [5, 7].map(|revision| compacted.etcd_hash(4, revision)),
        [Some(636_830_572), Some(4_203_883_008)]
    );
    assert_eq!(
        [(3, 7), (6, 5), (4, 8)].map(|(since, revision)| compacted.etcd_hash(since, revision)),
        [None; 3]
    );
    records.push((revision(17, 0), Vec::new()));
    assert_eq!(trial(&records, 17).etcd_hash(17, 17), Some(4_159_848_409));
    // The import takes a key off a lease that has ended, but etcd hashes it.
    let orphan = record((2, 0), "a", "1", [2, 1, 9]);
    let hash = crc32c::crc32c(&[b"key", &orphan.0[..], &orphan.1].concat());
    assert_eq!(trial(&vec![orphan], 0).etcd_hash(0, 2), Some(hash));
}

#[test]
fn data_that_fills_the_quota_is_refused() {
    let (view, mut config) = (stored().view(), NodeConfig::new("a", Vec::new()));
    let size = view.size_bytes().cast_signed();
    let full = replay(Release::V3_4, &[alarm(true, AlarmKind::NO_SPACE)]).expect("accepted").view();
    let mut check = |view, quota_bytes| {
        config.quota_bytes = quota_bytes;
        trial::check_quota(view, &config).map(|warning| warning.is_some()).ok()
    };
    let found = [-1, 2 * size, size + 1, size].map(|quota| check(&view, quota));
    assert_eq!(found, [Some(false), Some(false), Some(true), None]);
    assert_eq!(check(&full, size), Some(true));
}

#[test]
fn a_frozen_database_outlasts_the_reuse_of_its_newest_pages() {
    let records = (2..100).map(|main| record((main, 0), "k", &"x".repeat(1000), [2, main - 1, 0])).collect();
    let mut file = file_of(&[("key", records)]);
    let path = std::env::temp_dir().join(format!("etched-frozen-{}", std::process::id()));
    std::fs::write(&path, &file).expect("written");
    let frozen = with_database(&OsHost, &path, InputFile::freeze).expect("valid").expect("unchanged");
    let expected = Content::read(&file[..]).expect("valid");
    // The meta pages; then the last leaf, its branch page and the list of buckets.
    let length = file.len();
    [0..2 * 4096, length - 3 * 4096..length].into_iter().for_each(|pages| file[pages].fill(0));
    std::fs::write(&path, &file).expect("written");
    assert!(with_database(&OsHost, &path, Content::read).is_err());
    assert_eq!(with_frozen(&OsHost, &path, &frozen, Content::read), Ok(expected));
    std::fs::remove_file(&path).expect("removed");
}
