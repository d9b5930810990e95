//! `cluster:complete-digest`: states that differ in any one field have different digests. A run has time to exclude one
//! member, so all other differences are tried on copies of that member's state.

use std::collections::BTreeMap;

use etched::state::State;
use etched::types::limits::SAFEGUARDS_LEVEL;
use etched::types::{
    Access, Alarm, AlarmCause, AlarmChange, AlarmKind, AuthCommand, AutoCompaction, BackupEnd, BackupHealth,
    BackupPolicy, ClusterSettings, ClusterVersion, Command, CompactionRequest, DeleteRangeRequest,
    DowngradeStep, Envelope, KeyId, KeyRange, LeaseTick, Member, MemberChange, Permission, PutRequest,
    RequestId, RequestOp, SettingsRecord, TxnRequest,
};

use super::state_difference::difference;
use super::violation::{Checked, violation};

/// The lease that faults put into one member's state. The log has no grant for it, but a leader names it in its ticks.
pub const PLANTED_LEASE: i64 = -9;

/// Applies a command that is in no log.
pub fn apply(state: &mut State, command: Command) {
    state.apply(&Envelope { request_id: RequestId::default(), caller: None, client: None, command });
}

/// Checks the digests of many states that are one small change away from `state`, and from each other.
pub fn check(state: &State) -> Checked {
    let mut base = state.clone();
    let root = [add_user("root", "p"), grant_role("root", "root"), add_role("r"), add_role("s")];
    let others = [put("k", "v", 0), put("l", "v", 0), grant(-1, 60), grant(-2, 60), add_member(1, "u", true)];
    root.into_iter().chain(others).for_each(|command| apply(&mut base, command));
    let changed =
        [keys(&base), leases(&base), users(), cluster(&base)].concat().into_iter().map(|commands| {
            let mut state = base.clone();
            commands.into_iter().for_each(|command| apply(&mut state, command));
            state
        });
    let mut by_digest = BTreeMap::from([(base.digest(), base.view())]);
    for state in changed.chain(numbered_writes(&base)) {
        let twin = by_digest.insert(state.digest(), state.view());
        if let Some(what) = twin.and_then(|twin| difference(&state.view(), &twin)) {
            violation!("cluster:complete-digest", "two states have the same digest, although {what}");
        }
    }
    Ok(())
}

fn keys(base: &State) -> Vec<Vec<Command>> {
    let compact =
        |back| Command::Compaction(CompactionRequest { revision: base.revision() - back, physical: false });
    // Values that differ in a whole word, in the rest after it, and in length.
    let values = ["", "\0", "12345678a", "12345678b", "02345678a"].map(|value| vec![put("k", value, 0)]);
    let others = [
        vec![put("m", "", 0)],
        vec![put("n", "", 0)],
        vec![put("k", "", -1)],
        vec![put("k", "", -2)],
        vec![delete("k")],
        vec![delete("l")],
        // The same keys with another history.
        vec![put("k", "a", 0), put("k", "c", 0)],
        vec![put("k", "b", 0), put("k", "c", 0)],
        vec![delete("k"), put("k", "c", 0)],
        vec![compact(0)],
        vec![compact(1)],
    ];
    values.into_iter().chain(others).collect()
}

fn leases(base: &State) -> Vec<Vec<Command>> {
    let tick = |terms: u64, ms: u64, renewed: &[i64]| {
        let (term, clock_ms) = (base.leases().term() + terms, base.leases().clock() + ms);
        Command::LeaseTick(LeaseTick { term, clock_ms, renewed: renewed.to_vec() })
    };
    let ticks = [tick(0, 2, &[]), tick(0, 3, &[]), tick(1, 2, &[]), tick(0, 2, &[-1])];
    let others = [grant(-3, 60), grant(-3, 61), grant(-4, 60), Command::LeaseRevoke { id: -1 }];
    ticks
        .map(|last| vec![tick(0, 1, &[]), last])
        .into_iter()
        .chain(others.map(|command| vec![command]))
        .collect()
}

fn users() -> Vec<Vec<Command>> {
    let password = |hash: &str| {
        Command::Auth(AuthCommand::UserChangePassword { name: "root".into(), password_hash: hash.into() })
    };
    let delete_role = |name: &str| Command::Auth(AuthCommand::RoleDelete { name: name.into() });
    let singles = [
        add_user("a", "p"),
        add_user("b", "p"),
        add_user("a", ""),
        Command::Auth(AuthCommand::UserAdd {
            name: "a".into(),
            password_hash: Vec::new(),
            no_password: true,
        }),
        Command::Auth(AuthCommand::UserDelete { name: "root".into() }),
        Command::Auth(AuthCommand::Enable),
        password("p"),
        password("q"),
        grant_role("root", "r"),
        grant_role("root", "s"),
        add_role("t"),
        add_role("u"),
        delete_role("r"),
        delete_role("s"),
        permit(Access::Read, "a", "y"),
        permit(Access::Write, "a", "y"),
        permit(Access::ReadWrite, "a", "y"),
        permit(Access::Read, "b", "y"),
        permit(Access::Read, "a", "z"),
    ];
    // These differ in revisions alone.
    let pairs = [
        vec![add_role("t"), delete_role("t")],
        vec![add_role("t"), password("p")],
        vec![password("p"), add_role("t")],
    ];
    singles.map(|command| vec![command]).into_iter().chain(pairs).collect()
}

fn cluster(base: &State) -> Vec<Vec<Command>> {
    let publish = |name: &str, url: &str, directory| {
        Command::Publish(Member {
            id: 1,
            name: name.into(),
            client_urls: vec![url.into()],
            directory,
            ..Member::default()
        })
    };
    let alarm = |kind, member, cause| Command::Alarm(AlarmChange::Raise(Alarm { kind, member, cause }));
    let downgrade = |major, minor| Command::Downgrade(DowngradeStep::Enable(ClusterVersion { major, minor }));
    let causes = [AlarmCause::Operator, AlarmCause::Quota, AlarmCause::Memory, AlarmCause::Disk];
    let singles = [
        add_member(2, "v", true),
        add_member(3, "v", true),
        add_member(2, "w", true),
        add_member(2, "v", false),
        publish("a", "u", 1),
        publish("b", "u", 1),
        publish("a", "v", 1),
        publish("a", "u", 2),
        Command::Acknowledged(vec![(1, 5)]),
        alarm(AlarmKind::CORRUPT, 1, AlarmCause::Operator),
        alarm(AlarmKind::CORRUPT, 2, AlarmCause::Operator),
        downgrade(3, 6),
        downgrade(3, 5),
        downgrade(2, 6),
        Command::RaiseLevel(base.level() + 1),
    ];
    let removed =
        [2, 3].map(|id| vec![add_member(id, "v", true), Command::Members(MemberChange::Remove(id))]);
    let singles = singles.into_iter().chain(causes.map(|cause| alarm(AlarmKind::NO_SPACE, 1, cause)));
    let settings = settings()
        .map(|record| vec![Command::RaiseLevel(SAFEGUARDS_LEVEL), Command::Settings(record.into())]);
    singles.map(|command| vec![command]).chain(removed).chain(settings).collect()
}

/// Records that differ in one field each.
fn settings() -> impl Iterator<Item = SettingsRecord> {
    type Parts = (ClusterSettings, BackupPolicy, BackupHealth, BackupEnd);
    let changes: [fn(&mut Parts); 17] = [
        |_| (),
        |it| it.0.auto_compaction = AutoCompaction::Periodic(1),
        |it| it.0.auto_compaction = AutoCompaction::Revision(1),
        |it| it.0.auto_leader_transfer = false,
        |it| it.0.downgrade_check_ms = 1,
        |it| it.0.max_learners = 2,
        |it| it.0.replace_lost_member = true,
        |it| it.0.strict_reconfig_check = false,
        |it| it.1.url.push('u'),
        |it| it.1.key = Some(KeyId(0)),
        |it| it.1.interval_ms = 1,
        |it| it.1.retention_ms = 1,
        |it| it.2.complete_ms = 1,
        |it| it.2.verified_ms = 1,
        |it| it.3.cluster_id = 1,
        |it| it.3.history = 1,
        |it| it.3.index = 1,
    ];
    changes.into_iter().map(|change| {
        let mut parts = (
            ClusterSettings::default(),
            BackupPolicy { url: String::new(), key: None, interval_ms: 0, retention_ms: 0 },
            BackupHealth { end: None, complete_ms: 0, verified_ms: 0 },
            BackupEnd { cluster_id: 0, history: 0, index: 0 },
        );
        change(&mut parts);
        let (settings, policy, health, end) = parts;
        let settings = ClusterSettings { backup: Some(policy), ..settings };
        SettingsRecord { settings, health: Some(BackupHealth { end: Some(end), ..health }) }
    })
}

/// States that differ in what they remember of a numbered write, which itself changes nothing.
fn numbered_writes(base: &State) -> [State; 4] {
    let range = KeyRange::single("nothing");
    let success = vec![RequestOp::DeleteRange(DeleteRangeRequest { range, prev_kv: false })];
    let (txn, plain) = (Command::Txn(TxnRequest { success, ..TxnRequest::default() }), || delete("nothing"));
    [((901, 1), plain()), ((901, 2), plain()), ((902, 1), plain()), ((901, 1), txn)].map(
        |(client, command)| {
            let mut state = base.clone();
            state.apply(&Envelope {
                request_id: RequestId::default(),
                caller: None,
                client: Some(client),
                command,
            });
            state
        },
    )
}

fn put(key: &'static str, value: &'static str, lease: i64) -> Command {
    Command::Put(PutRequest { key: key.into(), value: value.into(), lease, ..PutRequest::default() })
}

fn delete(key: &'static str) -> Command {
    Command::DeleteRange(DeleteRangeRequest { range: KeyRange::single(key), prev_kv: false })
}

fn grant(id: i64, ttl: i64) -> Command {
    Command::LeaseGrant { id, ttl }
}

pub fn add_user(name: &str, hash: &str) -> Command {
    Command::Auth(AuthCommand::UserAdd { name: name.into(), password_hash: hash.into(), no_password: false })
}

pub fn add_role(name: &str) -> Command {
    Command::Auth(AuthCommand::RoleAdd { name: name.into() })
}

fn grant_role(user: &str, role: &str) -> Command {
    Command::Auth(AuthCommand::UserGrantRole { user: user.into(), role: role.into() })
}

fn permit(access: Access, key: &'static str, end: &'static str) -> Command {
    let permission = Permission { access, range: KeyRange::new(key, end) };
    Command::Auth(AuthCommand::RoleGrantPermission { role: "r".into(), permission })
}

fn add_member(id: u64, url: &str, is_learner: bool) -> Command {
    Command::Members(MemberChange::Add(Member {
        id,
        peer_urls: vec![url.into()],
        is_learner,
        ..Member::default()
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_names_the_key_lease_or_user() {
        let after = |command| {
            let mut state = State::new();
            apply(&mut state, command);
            state.view()
        };
        let named = |found, expected| difference(&after(found), &after(expected)).unwrap_or_default();
        assert_eq!(named(put("k", "a", 0), put("k", "a", 0)), "");
        assert_eq!(
            named(put("k", "a", 0), put("k", "b", 0)),
            "key 'k' at revision 2: the value is 'a' instead of 'b'"
        );
        assert_eq!(named(delete("k"), put("k", "b", 0)), "key 'k' at revision 2 is missing");
        assert_eq!(named(grant(7, 60), delete("k")), "lease 7 is extra");
        assert_eq!(named(add_user("a", "p"), add_user("b", "p")), "user b is missing");
    }

    #[test]
    fn the_digest_of_a_new_state_is_complete() {
        assert_eq!(check(&State::new()), Ok(()));
    }
}
