//! States are written as files and read again, and files have what only etcd does.

use proptest::prelude::*;
use prost::Message;

use super::buckets::{ALARM, KEY, LEASE, META, Records, SCHEDULED_COMPACTION};
use super::*;
use crate::backup::bbolt::{Reader, Writer};
use crate::state::State;
use crate::types::{
    Alarm, AlarmCause, AlarmChange, AlarmKind, AuthCommand, Command, CompactionRequest, DeleteRangeRequest,
    Envelope, Error, KeyRange, KeyValue, LeaseTick, Member, PutRequest, Raise, RangeRequest, RequestId,
    Revision,
};

fn apply(state: &mut State, command: Command) {
    let envelope = Envelope { request_id: RequestId::default(), caller: None, client: None, command };
    // Commands that the state refuses change nothing.
    let _ = state.apply(&envelope).response;
}

fn put(state: &mut State, key: &str, value: &str, lease: i64) {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    apply(state, Command::Put(PutRequest { key, value, lease, ..PutRequest::default() }));
}

fn delete(state: &mut State, range: KeyRange) {
    apply(state, Command::DeleteRange(DeleteRangeRequest { range, prev_kv: false }));
}

/// The whole file, as a client saves it.
fn file_of(state: &State) -> Vec<u8> {
    let origin = Origin { applied_index: 7, term: 2 };
    let mut stream = SnapshotStream::new(state.view(), &origin);
    let (mut file, total) = (Vec::new(), stream.remaining_bytes());
    loop {
        match stream.step() {
            StreamStep::Working => {}
            StreamStep::End => return file,
            StreamStep::Chunk { data, remaining } => {
                let is_hash = file.len() as u64 == total;
                assert!(data.len() == if is_hash { 32 } else { 32_768.min(total as usize - file.len()) });
                file.extend(data);
                assert_eq!(remaining, total.saturating_sub(file.len() as u64));
            }
        }
    }
}

fn read(file: &[u8]) -> Content {
    let data = Data::of(file);
    data.check_hash().expect("the hash of the data");
    Content::read(&data).expect("a valid file")
}

#[test]
fn quotas_and_limits_survive_a_restore() {
    use crate::types::{AuthCommand, RuleChange, Standing};
    let mut state = State::new();
    state.raise_level(crate::types::limits::MAX_LEVEL);
    put(&mut state, "a/1", "v", 0);
    let add = AuthCommand::UserAdd { name: "ann".into(), password_hash: Vec::new(), no_password: true };
    apply(&mut state, Command::Auth(add));
    let (requests, standing) = (Some(5), Some(Standing::ReadOnly));
    let limits = RuleChange::Limits {
        user: "ann".into(),
        requests,
        bytes: None,
        leases: None,
        watchers: None,
        standing,
    };
    for change in [limits, RuleChange::Quota { prefix: b"a/".to_vec(), bytes: None, keys: Some(1) }] {
        apply(&mut state, Command::Rule(Box::new(change)));
    }
    let mut restored = read(&file_of(&state)).into_state(members()).expect("a valid state");
    let rules = restored.meta().rules;
    assert_eq!((rules.quotas.len(), rules.users.len(), &rules), (1, 1, &state.meta().rules));
    put(&mut restored, "a/2", "v", 0);
    assert_eq!(restored.revision(), 2, "the quota is full");
}

#[test]
fn alarms_are_in_the_file_and_end_with_a_restore() {
    let mut state = State::new();
    let alarm = Alarm { kind: AlarmKind::CORRUPT, member: 300, cause: AlarmCause::Operator };
    apply(&mut state, Command::Alarm(AlarmChange::Raise(alarm)));
    let file = file_of(&state);
    let data = Data::of(&file[..]);
    let reader = Reader::open(&data).expect("a valid file");
    let buckets = reader.buckets().expect("valid buckets");
    let (_, alarms) = buckets.into_iter().find(|(name, _)| name == ALARM.as_bytes()).expect("the bucket");
    let mut keys = Vec::new();
    let visit = |key: &[u8], _: &[u8]| {
        keys.push(key.to_vec());
        Ok(())
    };
    reader.for_each(&alarms, visit).expect("valid records");
    // The message AlarmMember: member 300, alarm CORRUPT.
    assert_eq!(keys, [[0x08, 0xac, 0x02, 0x10, 0x02]]);
    let restored = read(&file).into_state(members()).expect("a valid state");
    assert!(restored.meta().alarms.is_empty());
}

fn members() -> Vec<Member> {
    vec![Member { id: 9, peer_urls: vec!["http://new:2380".to_owned()], ..Member::default() }]
}

fn all_at(revision: i64) -> RangeRequest {
    let range = KeyRange::new(&b"\0"[..], &b"\0"[..]);
    RangeRequest { revision, ..RangeRequest::newest(range) }
}

/// Key, value, and the numbers that clients see.
type Shown = (Vec<u8>, Vec<u8>, [i64; 4]);

/// Records at a revision, without the fields that clients do not see.
fn shown(state: &State, revision: i64) -> Result<Vec<Shown>, Error> {
    let shown = |record: &KeyValue| {
        let fields = record.fields();
        let numbers = [fields.create_revision, fields.mod_revision, fields.version, fields.lease];
        (record.key().to_vec(), record.value().to_vec(), numbers)
    };
    state.view().range(&all_at(revision)).map(|response| response.kvs.iter().map(shown).collect())
}

fn assert_same_history(restored: &State, state: &State) {
    assert_eq!(
        (restored.revision(), restored.compact_revision()),
        (state.revision(), state.compact_revision())
    );
    for revision in state.compact_revision().max(1)..=state.revision() {
        assert_eq!(shown(restored, revision), shown(state, revision), "at {revision}");
    }
    assert_eq!(restored.view().hash_records(), state.view().hash_records());
    assert_eq!(restored.recompute_digest(), restored.digest());
}

#[test]
fn leases_users_and_members() {
    let mut state = State::new();
    for (id, ttl) in [(5, 60), (-5, 60), (6, 60)] {
        apply(&mut state, Command::LeaseGrant { id, ttl });
    }
    apply(&mut state, Command::LeaseTick(LeaseTick { term: 1, clock_ms: 100, renewed: vec![] }));
    apply(&mut state, Command::LeaseTick(LeaseTick { term: 1, clock_ms: 20_400, renewed: vec![6] }));
    apply(&mut state, Command::LeaseGrant { id: 7, ttl: 30 });
    put(&mut state, "a", "1", -5);
    let user = |name: &str| AuthCommand::UserAdd {
        name: name.to_owned(),
        password_hash: b"hash".to_vec(),
        no_password: name == "root",
    };
    let role = || "root".to_owned();
    for command in [
        user("root"),
        AuthCommand::RoleAdd { name: role() },
        AuthCommand::UserGrantRole { user: role(), role: role() },
        user("ann"),
        AuthCommand::Enable,
    ] {
        apply(&mut state, Command::Auth(command));
    }
    let file = file_of(&state);
    let content = read(&file);
    assert_eq!(content.applied_index, 7);
    let left: Vec<_> = content.leases.iter().map(|lease| (lease.id, lease.ttl, lease.deadline)).collect();
    assert_eq!(left, [(-5, 60, Some(40_050)), (5, 60, Some(40_050)), (6, 60, None), (7, 30, None)]);
    let names: Vec<_> =
        content.auth.users.iter().map(|user| (user.id, &user.name, user.no_password)).collect();
    assert_eq!(names, [(2, &"ann".to_owned(), false), (3, &"root".to_owned(), true)]);
    assert_eq!((content.auth.enabled, content.auth.revision), (true, 5));
    assert_eq!(content.auth.roles.len(), 1);
    let status = status(&Data::of(&file[..])).expect("valid");
    assert_eq!((status.revision, status.keys, status.version.as_str()), (2, 1, "3.7.0"));
    assert_eq!(status.bytes as usize + 32, file.len());
    let restored = content.into_state(members()).expect("valid");
    assert_same_history(&restored, &state);
    assert_eq!(restored.meta().members, members());
    assert_eq!(restored.leases().get(-5).map(|lease| lease.keys().count()), Some(1));
}

const RAISE: Raise = Raise { clock_us: 1_800_000_000_000_000, by: 0 };

/// Clients must neither see old revisions again nor use old tokens.
#[test]
fn a_raised_revision_compacts_all_history() {
    let mut state = State::new();
    put(&mut state, "a", "1", 0);
    put(&mut state, "b", "1", 0);
    put(&mut state, "a", "2", 0);
    delete(&mut state, KeyRange::single("b"));
    apply(&mut state, Command::Auth(AuthCommand::RoleAdd { name: "r".to_owned() }));
    let mut restored = read(&file_of(&state)).into_state(members()).expect("valid");
    apply(&mut restored, Command::RaiseRevision(RAISE));
    let (view, raised) = (restored.view(), RAISE.clock_us.cast_signed());
    assert_eq!((view.revision(), view.compact_revision(), view.records().count()), (raised, raised, 2));
    assert_eq!([view.auth().revision(), view.auth().enabled_revision()], [RAISE.clock_us; 2]);
    assert_eq!(restored.digest(), restored.recompute_digest());
    assert_eq!(shown(&restored, 0), shown(&state, 0));
    assert_eq!(shown(&restored, 5), Err(Error::Compacted));
    put(&mut restored, "b", "3", 0);
    assert_eq!(restored.revision(), raised + 1);
    // The file of the new cluster has the mark at the raised revision, too.
    assert_same_history(&read(&file_of(&restored)).into_state(members()).expect("valid"), &restored);
}

/// A file with these records in the bucket `key`.
fn etcd_file(records: &[(i64, i64, &str, i64)], compacted: i64) -> Vec<u8> {
    let record = |(main, sub, key, version): &(i64, i64, &str, i64)| {
        let mark = if *version == 0 && !key.is_empty() { &b"t"[..] } else { b"" };
        let revision = [&main.to_be_bytes()[..], b"_", &sub.to_be_bytes(), mark].concat();
        let value = etched_proto::mvccpb::KeyValue {
            key: key.as_bytes().to_vec().into(),
            create_revision: if *version == 0 { 0 } else { main + 1 - version },
            mod_revision: if *version == 0 { 0 } else { *main },
            version: *version,
            value: Default::default(),
            lease: if *key == "leased" { 77 } else { 0 },
        };
        (revision, value.encode_to_vec())
    };
    let compaction = record::key(Revision { main: compacted, sub: 0 }, false);
    let buckets: [(&str, Records); 3] = [
        (KEY, records.iter().map(record).collect()),
        (LEASE, vec![]),
        (META, vec![(SCHEDULED_COMPACTION.into(), compaction)]),
    ];
    let fill = |mut writer: Writer| {
        for (name, records) in &buckets {
            for (key, value) in records {
                writer.put(key, value.len(), |into| into.extend_from_slice(value));
            }
            writer.end_bucket(name.as_bytes());
        }
        (writer.finish(), writer.take())
    };
    let (layout, _) = fill(Writer::measuring());
    fill(Writer::new(layout)).1
}

#[test]
fn files_of_etcd_have_gaps_before_their_compact_revision() {
    let cases: [(&[_], i64, [i64; 2], &[&str]); 6] = [
        // An empty cluster.
        (&[], 0, [1, 0], &[]),
        // A tombstone at the compact revision is gone, and everything before it.
        (&[], 5, [5, 5], &[]),
        (&[(3, 0, "a", 1), (7, 0, "b", 1)], 6, [7, 6], &["a", "b"]),
        // One of two changes at the compact revision is gone.
        (&[(4, 1, "a", 2), (5, 0, "a", 3), (5, 1, "b", 1)], 4, [5, 4], &["a", "b"]),
        // A raised revision has a mark without a key.
        (&[(4, 0, "a", 1), (1004, 0, "", 0), (1005, 0, "b", 1)], 1004, [1005, 1004], &["a", "b"]),
        // The end of a lease was interrupted.
        (&[(2, 0, "leased", 1), (3, 0, "x", 1), (4, 0, "x", 0)], 0, [4, 0], &["leased"]),
    ];
    for (records, compacted, [revision, compact_revision], keys) in cases {
        let content = Content::read(&etcd_file(records, compacted)[..]).expect("valid");
        let state = content.into_state(members()).expect("a history");
        assert_eq!((state.revision(), state.compact_revision()), (revision, compact_revision));
        let found = shown(&state, 0).expect("readable");
        assert!(found.iter().map(|(key, ..)| key.as_slice()).eq(keys.iter().map(|key| key.as_bytes())));
        assert!(found.iter().all(|(.., [_, _, _, lease])| *lease == 0));
    }
    let gap = Content::read(&etcd_file(&[(2, 0, "a", 1), (4, 0, "a", 2)], 0)[..]).expect("readable");
    let error = gap.into_state(members()).expect_err("revision 3 is missing").to_string();
    assert!(error.contains("3.0 is missing"), "{error}");
}

#[test]
fn damaged_files_are_refused() {
    let mut state = State::new();
    put(&mut state, "a", "1", 0);
    let file = file_of(&state);
    let error = |change: fn(&mut Vec<u8>)| {
        let mut file = file.clone();
        change(&mut file);
        let data = Data::of(&file[..]);
        data.check_hash().and_then(|()| Content::read(&data).map(drop)).expect_err("damaged").to_string()
    };
    assert!(error(|file| *file.last_mut().expect("long") ^= 1).contains("hash"));
    assert!(error(|file| file.truncate(file.len() - 32)).contains("no trailing hash"));
    assert!(error(|file| file.truncate(9 * 512 + 32)).contains("hash"));
    assert!(Content::read(&[7_u8; 9000][..]).expect_err("no file").to_string().contains("meta page"));
}

#[derive(Clone, Debug)]
enum Step {
    Put(u8, usize),
    Delete(u8, u8),
    Compact(i64),
    Remove(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0..6u8, prop_oneof![9 => 0..40usize, 1 => 0..9000usize]).prop_map(|(key, length)| Step::Put(key, length)),
        2 => (0..6u8, 0..6u8).prop_map(|(from, to)| Step::Delete(from, to)),
        1 => (0..40i64).prop_map(Step::Compact),
        1 => (0..9usize).prop_map(Step::Remove),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn random_histories_come_back(steps in prop::collection::vec(step(), 0..60)) {
        let mut state = State::new();
        let key = |key: u8| format!("key{key}");
        for step in steps {
            match step {
                Step::Put(number, length) => put(&mut state, &key(number), &"v".repeat(length), 0),
                Step::Delete(from, to) => delete(&mut state, KeyRange::new(key(from), key(to))),
                Step::Compact(revision) => apply(&mut state, Command::Compaction(CompactionRequest {
                    revision,
                    physical: false,
                })),
                // The file may be made at any moment of the removal.
                Step::Remove(records) => drop(state.remove_compacted(records)),
            }
        }
        let content = read(&file_of(&state));
        assert_same_history(&content.clone().into_state(members()).expect("valid"), &state);
        let mut raised = state.clone();
        for clock_us in [RAISE.clock_us, RAISE.clock_us + 7] {
            apply(&mut raised, Command::RaiseRevision(Raise { clock_us, by: 0 }));
            prop_assert_eq!(shown(&raised, 0), shown(&state, 0));
            let loaded = State::restore(raised.meta(), [], raised.view().physical_records(0)).expect("valid");
            prop_assert_eq!(loaded.view().size_bytes(), raised.view().size_bytes());
            raised.remove_compacted(usize::MAX);
            assert_same_history(&loaded, &raised);
        }
    }
}
