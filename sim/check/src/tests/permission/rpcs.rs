//! RPCs that do not go through the log: each is judged in both directions.

use etched_testkit::users::{AuthContent, Rpc};

use super::*;
use crate::RpcOutcome;

/// `user` sends `rpc`, which ends with `outcome`.
fn ended(script: &mut Script, user: Option<&str>, rpc: Rpc, outcome: &RpcOutcome) -> Checked {
    let caller = script.caller(user);
    let call = script.history.permissions().rpc_called(caller, rpc);
    script.history.rpc_returned(&call, outcome)
}

/// RPCs, and whether `ann` may send them.
fn rpcs() -> Vec<(Rpc, bool)> {
    let range = |key: &str, end: &str| Rpc::Watch((key.into(), end.into()));
    vec![
        (range("a", ""), true),
        (range("a", "\0"), false),
        (range("", ""), false),
        (Rpc::Leader(b"a".to_vec()), false),
        (Rpc::Observe(b"a".to_vec()), false),
        (Rpc::LeaseKeepAlive(1), true),
        (Rpc::LeaseTimeToLive(1, true), true),
        (Rpc::LeaseLeases, true),
        (Rpc::MemberList(true), true),
        (Rpc::MemberAdd, false),
        (Rpc::MemberRemove, false),
        (Rpc::MemberUpdate, false),
        (Rpc::MemberPromote, false),
        (Rpc::Status, true),
        (Rpc::AlarmGet, true),
        (Rpc::AlarmChange, false),
        (Rpc::Defragment, false),
        (Rpc::Hash, false),
        (Rpc::HashKv, false),
        (Rpc::Snapshot, false),
        (Rpc::MoveLeader, false),
        (Rpc::Downgrade, false),
    ]
}

#[test]
fn every_rpc_in_both_directions() {
    for (rpc, is_allowed) in rpcs() {
        let error = |text| {
            let code = if matches!(rpc, Rpc::Leader(_)) { Code::Unknown } else { failure(text).code };
            RpcOutcome::Failure(Failure::new(code, text))
        };
        let end = |user, outcome| ended(&mut Script::new(), user, rpc.clone(), &outcome);
        assert_eq!(end(Some("ann"), RpcOutcome::Done).is_ok(), is_allowed, "{rpc:?}");
        assert_eq!(end(Some("ann"), error(DENIED)).is_ok(), !is_allowed, "{rpc:?}");
        assert!(end(Some("root"), RpcOutcome::Done).is_ok(), "{rpc:?}");
        assert_eq!(violated(end(Some("root"), error(DENIED))), ENFORCED, "{rpc:?}");
        assert!(end(None, error(USER_EMPTY)).is_ok(), "{rpc:?}");
        assert_eq!(violated(end(None, RpcOutcome::Done)), ENFORCED, "{rpc:?}");
        assert_eq!(violated(end(None, error(DENIED))), ENFORCED, "{rpc:?}");
        assert_eq!(violated(end(Some("ann"), error(INVALID_TOKEN))), ENFORCED, "{rpc:?}");
    }
}

/// The next process may receive a request that was sent before it had recovered, and must catch up first.
#[test]
fn a_restart_does_not_take_back_the_end_of_authentication() {
    let refused = |restarts| {
        let mut script = Script::new();
        let enabled = Some(LogPosition { term: 1, leader: 1, index: script.index });
        script.change(Change::Disable);
        let caller = script.caller(Some("root"));
        let call = script.history.permissions().rpc_called(caller, Rpc::RoleList);
        if restarts {
            let recovered = Observation::Recovered {
                member: 1,
                incarnation: 2,
                applied: enabled,
                digest: 0,
                last_log: enabled,
                vote: None,
            };
            script.history.permissions().observe(1, &recovered);
        }
        script.history.rpc_returned(&call, &RpcOutcome::Failure(failure(INVALID_TOKEN)))
    };
    assert_eq!(violated(refused(true)), ENFORCED);
    assert_eq!(violated(refused(false)), ENFORCED);
}

#[test]
fn the_content_of_users_and_roles() {
    let names = |names: &[&str]| {
        RpcOutcome::Content(AuthContent::Names(names.iter().map(|name| (*name).to_string()).collect()))
    };
    let end = |user, rpc, outcome| ended(&mut Script::new(), user, rpc, &outcome);
    let own = || Rpc::UserGet("ann".into());
    end(Some("ann"), own(), names(&["r"])).unwrap();
    assert_eq!(violated(end(Some("ann"), own(), names(&[]))), ENFORCED, "a role is missing");
    assert_eq!(violated(end(Some("ann"), Rpc::UserGet("root".into()), names(&["root"]))), ENFORCED);
    assert_eq!(violated(end(Some("ann"), Rpc::UserList, names(&["ann", "root"]))), ENFORCED);
    end(Some("root"), Rpc::UserList, names(&["ann", "root"])).unwrap();
    let status = |revision| RpcOutcome::Content(AuthContent::Status(true, revision));
    end(None, Rpc::AuthStatus, status(7)).unwrap();
    assert_eq!(violated(end(None, Rpc::AuthStatus, status(6))), ENFORCED, "an old revision");
    let empty = RpcOutcome::Failure(failure(USER_EMPTY));
    assert_eq!(violated(end(None, Rpc::AuthStatus, empty)), ENFORCED, "open to everyone");
}

#[test]
fn a_void_token_is_ignored_only_if_it_arrives_before_auth_is_enabled() {
    let mut script = Script::new();
    let call = |script: &mut Script| {
        let caller = script.caller(Some("root"));
        script.history.permissions().rpc_called(caller, Rpc::AuthStatus)
    };
    script.change(Change::Disable);
    let before = call(&mut script);
    script.change(Change::Enable);
    let after = call(&mut script);
    let status = RpcOutcome::Content(AuthContent::Status(true, 8));
    script.history.rpc_returned(&before, &status).unwrap();
    assert_eq!(violated(script.history.rpc_returned(&after, &status)), ENFORCED);
}

/// Lease 7 has the key `z`, which `ann` may not read.
#[test]
fn keys_of_leases() {
    let leased = || {
        let mut script = Script::new();
        let grant = Request::LeaseGrant(pb::LeaseGrantRequest { id: 7, ttl: 60 });
        script.history.lease_granted(script.index + 1, 7);
        script.written(&grant, Some("root")).unwrap();
        let put = pb::PutRequest { key: "z".into(), lease: 7, ..Default::default() };
        script.written(&Request::Put(put), Some("root")).unwrap();
        script
    };
    let keys = |keys: &[&str]| RpcOutcome::Keys(keys.iter().map(|key| key.as_bytes().to_vec()).collect());
    let end = |rpc, outcome| ended(&mut leased(), Some("ann"), rpc, &outcome);
    let denied = || RpcOutcome::Failure(failure(DENIED));
    end(Rpc::LeaseTimeToLive(7, true), denied()).unwrap();
    assert_eq!(violated(end(Rpc::LeaseTimeToLive(7, true), keys(&["z"]))), ENFORCED);
    end(Rpc::LeaseTimeToLive(7, false), keys(&[])).unwrap();
    assert_eq!(violated(end(Rpc::LeaseTimeToLive(7, false), keys(&["z"]))), ENFORCED);
    end(Rpc::LeaseKeepAlive(7), denied()).unwrap();
    assert_eq!(violated(end(Rpc::LeaseKeepAlive(7), RpcOutcome::Done)), ENFORCED);
    end(Rpc::LeaseLeases, denied()).unwrap();
    assert_eq!(violated(end(Rpc::LeaseLeases, RpcOutcome::Done)), ENFORCED);
}

/// The key of a lock is written through the log. The wait for the lock reads all keys below its name.
#[test]
fn locks() {
    let mut script = Script::new();
    let lock = |script: &mut Script, user: &str, is_logged: bool, outcome: RpcOutcome| {
        script.op += 1;
        let (op, key) = (script.op, b"q/1".to_vec());
        let join = pb::PutRequest { key: key.into(), ..Default::default() };
        let caller = script.caller(Some(user));
        script.history.call(op, 1, Request::Put(join.clone()));
        script.history.authenticate(op, caller);
        if is_logged {
            script.store.apply(&Request::Put(join)).unwrap();
            script.entry(op)?;
        }
        script.history.coordination_returned(op, Some(b"q"), &outcome)
    };
    let denied = || RpcOutcome::Failure(Failure::new(Code::Unknown, DENIED));
    lock(&mut script, "root", true, RpcOutcome::Done).unwrap();
    lock(&mut script, "ann", false, denied()).unwrap();
    assert_eq!(violated(lock(&mut script, "root", true, denied())), ENFORCED);
    assert_eq!(violated(lock(&mut script, "root", false, denied())), ENFORCED);
    assert_eq!(violated(lock(&mut script, "ann", false, RpcOutcome::Done)), ENFORCED);
}
