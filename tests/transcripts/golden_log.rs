//! Logs of older builds. Each level of the replicated state machine has one, and must always lead to the same state:
//! members of different builds apply the same log.

use std::fmt::Write;
use std::path::Path;

use etched::internals::State;
use etched::internals::envelope;
use etched::types::{
    Access, Alarm, AlarmCause, AlarmChange, AlarmKind, AuthCommand, Caller, ClusterSettings, ClusterVersion,
    Command, CompactionRequest, DeleteRangeRequest, DowngradeStep, Envelope, Error, KeyRange, LeaseTick,
    Member, MemberChange, Permission, PutRequest, Raise, RequestId, RequestOp, RuleChange, SettingsRecord,
    Standing, TxnRequest,
};

#[test]
fn the_log_of_level_1_leads_to_the_same_state() {
    check("level-1.log", level_1);
}

#[test]
fn the_log_of_level_2_leads_to_the_same_state() {
    check("level-2.log", level_2);
}

#[test]
fn the_log_of_level_4_leads_to_the_same_state() {
    check("level-4.log", level_4);
}

#[test]
fn the_log_of_level_5_leads_to_the_same_state() {
    check("level-5.log", level_5);
}

#[test]
fn the_log_with_rules_leads_to_the_same_state() {
    check("level-5-rules.log", rules);
}

/// Applies the log in `tests/data`. Its last line is the digest of the state. A missing log is written; a log that
/// exists is never changed.
fn check(name: &str, commands: impl FnOnce() -> Vec<Command>) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name);
    if !path.exists() && std::env::var_os("ETCHED_UPDATE").is_some() {
        std::fs::write(&path, encode(commands())).expect("the log can be written");
    }
    let log = std::fs::read_to_string(&path).expect("the log exists");
    let mut lines: Vec<&str> = log.lines().collect();
    let expected = lines.pop().expect("a digest");
    let mut state = State::new();
    for line in lines {
        let byte = |at| u8::from_str_radix(&line[at..at + 2], 16).expect("a byte");
        let bytes: Vec<u8> = (0..line.len()).step_by(2).map(byte).collect();
        state.apply(&envelope::decode(&bytes.into()).expect("a command"));
    }
    assert_eq!(format!("{:?}", state.digest()), expected);
}

fn encode(commands: Vec<Command>) -> String {
    let (mut log, mut state) = (String::new(), State::new());
    for (number, command) in (1..).zip(commands) {
        let request_id = RequestId { member: 1, incarnation: 1, sequence: number };
        // Every seventh write is numbered by its client, so that it can be repeated.
        let client = (number % 7 == 0).then_some((3, number));
        let caller: Option<Caller> = None;
        let envelope = Envelope { request_id, caller, client, command };
        let applied = state.apply(&envelope);
        let is_right = matches!(applied.response, Ok(_) | Err(Error::NoSpace | Error::Corrupt));
        assert!(is_right, "{envelope:?}: {:?}", applied.response);
        envelope::encode(&envelope).iter().for_each(|byte| write!(log, "{byte:02x}").expect("a string"));
        log.push('\n');
    }
    writeln!(log, "{:?}", state.digest()).expect("a string");
    log
}

fn level_1() -> Vec<Command> {
    let key = |number: i64| format!("key/{:02}", number % 20).into_bytes();
    let member = |id| Member { id, peer_urls: vec![format!("http://m{id}:2380")], ..Member::default() };
    let range = |from: i64, to: i64| KeyRange::new(key(from), key(to));
    let put = |number: i64, lease| PutRequest {
        key: key(number).into(),
        value: vec![b'v'; number as usize].into(),
        lease,
        ..PutRequest::default()
    };
    let role = || "reader".to_owned();
    let mut commands = vec![
        Command::Members(MemberChange::Bootstrap(vec![member(1), member(2)])),
        Command::Publish(Member { name: "one".into(), directory: 5, ..member(1) }),
        Command::LeaseGrant { id: 7, ttl: 60 },
        Command::LeaseGrant { id: 8, ttl: 1 },
    ];
    commands.extend((0..50).map(|number| Command::Put(put(number, [0, 7, 8][number as usize % 3]))));
    commands.extend([
        Command::DeleteRange(DeleteRangeRequest { range: range(3, 6), prev_kv: true }),
        Command::Txn(TxnRequest {
            compare: Vec::new(),
            success: vec![
                RequestOp::Put(put(61, 7)),
                RequestOp::DeleteRange(DeleteRangeRequest { range: range(8, 10), prev_kv: false }),
            ],
            failure: Vec::new(),
        }),
        Command::Compaction(CompactionRequest { revision: 30, physical: false }),
        Command::LeaseTick(LeaseTick { term: 1, clock_ms: 30_000, renewed: vec![7] }),
        Command::LeaseRevoke { id: 7 },
        Command::Members(MemberChange::Add(member(3))),
        Command::Members(MemberChange::Remove(2)),
        Command::Acknowledged(vec![(1, 40), (3, 20)]),
        Command::Auth(AuthCommand::RoleAdd { name: role() }),
        Command::Auth(AuthCommand::RoleGrantPermission {
            role: role(),
            permission: Permission { access: Access::Read, range: range(1, 5) },
        }),
        Command::Put(put(90, 0)),
    ]);
    commands
}

/// Alarms and the writes that they refuse, and downgrades.
fn level_2() -> Vec<Command> {
    let member = |id| Member { id, peer_urls: vec![format!("http://m{id}:2380")], ..Member::default() };
    let put = |key: &str| Command::Put(PutRequest { key: key.to_owned().into(), ..PutRequest::default() });
    let delete = |key: &str| {
        Command::DeleteRange(DeleteRangeRequest { range: KeyRange::single(key.to_owned()), prev_kv: false })
    };
    let (no_space, corrupt) = (AlarmKind::NO_SPACE, AlarmKind::CORRUPT);
    let alarm = Command::Alarm;
    let target = ClusterVersion { major: 3, minor: 6 };
    let raise = |kind, member, cause| alarm(AlarmChange::Raise(Alarm { kind, member, cause }));
    vec![
        Command::Members(MemberChange::Bootstrap(vec![member(1), member(2), member(3)])),
        Command::RaiseLevel(2),
        raise(no_space, 2, AlarmCause::Disk),
        put("one full disk of three"),
        raise(no_space, 3, AlarmCause::Disk),
        put("refused: two full disks of three"),
        delete("one full disk of three"),
        alarm(AlarmChange::Clear { kind: no_space, member: 3 }),
        raise(no_space, 1, AlarmCause::Quota),
        Command::LeaseGrant { id: 7, ttl: 60 },
        Command::Compaction(CompactionRequest { revision: 2, physical: false }),
        Command::Members(MemberChange::Remove(1)),
        put("the alarm of a removed member ends"),
        raise(no_space, 2, AlarmCause::Memory),
        put("refused: no memory"),
        alarm(AlarmChange::Disarm { kind: no_space, member: 2 }),
        raise(corrupt, 2, AlarmCause::Operator),
        alarm(AlarmChange::Clear { kind: corrupt, member: 2 }),
        delete("refused: corrupt"),
        alarm(AlarmChange::Disarm { kind: corrupt, member: 2 }),
        raise(AlarmKind(7), 9, AlarmCause::Operator),
        put("an alarm without a meaning"),
        Command::Downgrade(DowngradeStep::Enable(target)),
        Command::RaiseLevel(3),
        put("a level that is not raised during a downgrade"),
        Command::Downgrade(DowngradeStep::LowerLevel),
        Command::Downgrade(DowngradeStep::End),
        Command::Downgrade(DowngradeStep::Enable(target)),
    ]
}

fn level_4() -> Vec<Command> {
    let grant = |id| Command::LeaseGrant { id, ttl: 10 };
    let tick = |term, clock_ms, renewed: &[i64]| {
        Command::LeaseTick(LeaseTick { term, clock_ms, renewed: renewed.to_vec() })
    };
    let mut commands = vec![Command::RaiseLevel(4)];
    commands.extend((1..=6).map(grant));
    commands.extend([
        tick(1, 100, &[1, 2, 3, 4, 5, 6, 0]),
        tick(1, 20_000, &[0, 1, 100, 2, 19_000]),
        tick(2, 20_100, &[3, 4, 5, 0]),
        tick(2, 21_000, &[]),
        tick(2, 22_000, &[4, 5, 0]),
        Command::LeaseRevoke { id: 5 },
        grant(5),
        tick(2, 23_000, &[0, 5, 22_000]),
    ]);
    commands
}

/// The cluster's settings, raises with a right and a wrong clock, and a numbered write with its fingerprint.
fn level_5() -> Vec<Command> {
    let put = |key: &str| Command::Put(PutRequest { key: key.to_owned().into(), ..PutRequest::default() });
    let settings = ClusterSettings { replace_lost_member: true, ..ClusterSettings::default() };
    vec![
        Command::RaiseLevel(5),
        Command::Settings(Box::new(SettingsRecord { settings, health: None })),
        put("before the raises"),
        Command::RaiseRevision(Raise { clock_us: 1_800_000_000_000_000, by: 1 }),
        put("between the raises"),
        Command::RaiseRevision(Raise { clock_us: 12_345, by: 1 }),
        put("numbered"),
    ]
}

/// Nested quotas that refuse some puts, before and after a compaction, and the limits of a user.
fn rules() -> Vec<Command> {
    let put = |number: u8| {
        Command::Put(PutRequest {
            key: vec![b'a', b'a' + number % 2, number % 3].into(),
            ..PutRequest::default()
        })
    };
    let rule = |change| Command::Rule(Box::new(change));
    let (user, standing) = ("ann".to_owned(), Some(Standing::ReadOnly));
    let mut commands = vec![
        Command::RaiseLevel(5),
        put(0),
        rule(RuleChange::Quota { prefix: b"a".to_vec(), bytes: Some(1000), keys: None }),
        rule(RuleChange::Quota { prefix: b"ab".to_vec(), bytes: None, keys: Some(1) }),
        Command::Auth(AuthCommand::UserAdd {
            name: user.clone(),
            password_hash: Vec::new(),
            no_password: true,
        }),
        rule(RuleChange::Limits {
            user,
            requests: Some(1),
            bytes: Some(2),
            leases: Some(3),
            watchers: Some(4),
            standing,
        }),
    ];
    commands.extend((0..12).map(put));
    commands.push(Command::Compaction(CompactionRequest { revision: 7, physical: false }));
    commands.extend((0..12).map(put));
    commands
}
