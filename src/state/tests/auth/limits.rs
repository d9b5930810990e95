//! What apply decides about limited users, and the roles of operators.

use super::*;
use crate::types::limits::MAX_LEVEL;

fn limit(user: &str, leases: Option<u64>, standing: Option<Standing>) -> Command {
    let (user, requests, bytes, watchers) = (user.to_owned(), None, None, None);
    Command::Rule(Box::new(RuleChange::Limits { user, requests, bytes, leases, watchers, standing }))
}

fn with_newest_level() -> (State, Option<Caller>, Option<Caller>) {
    let (mut state, root, ann) = enabled();
    state.raise_level(MAX_LEVEL);
    (state, Some(root), Some(ann))
}

fn restored(state: &State) -> State {
    let view = state.view();
    let restored =
        State::restore(view.meta(), view.lease_records(), view.physical_records(0)).expect("valid");
    assert_eq!([restored.digest(), state.recompute_digest()], [state.digest(); 2]);
    restored
}

#[test]
fn only_root_sets_limits_and_not_its_own() {
    let (mut state, root, ann) = with_newest_level();
    let digest = state.digest();
    for (caller, user, error) in [
        (ann, "ann", Error::PermissionDenied),
        (None, "ann", Error::UserEmpty),
        (root, "root", Error::InvalidAuthMgmt),
        (root, "bob", Error::UserNotFound),
    ] {
        assert_eq!(
            (by(&mut state, caller, limit(user, Some(1), None)), state.digest()),
            (Err(error), digest)
        );
    }
}

#[test]
fn leases_count_until_they_end() {
    let (mut state, root, ann) = with_newest_level();
    by(&mut state, root, limit("ann", Some(2), None)).expect("set");
    let grant = |state: &mut State, caller, id| by(state, caller, Command::LeaseGrant { id, ttl: id }).err();
    assert_eq!([1, 50, 3].map(|id| grant(&mut state, ann, id)), [None, None, Some(Error::TooManyRequests)]);
    let mut state = restored(&state);
    assert_eq!(
        [(root, 60), (ann, 4)].map(|(caller, id)| grant(&mut state, caller, id)),
        [None, Some(Error::TooManyRequests)]
    );
    for clock_ms in [1, 2000] {
        apply(&mut state, Command::LeaseTick(LeaseTick { term: 1, clock_ms, renewed: Vec::new() }));
    }
    by(&mut state, root, Command::LeaseRevoke { id: 50 }).expect("revoked");
    assert_eq!([5, 6, 7].map(|id| grant(&mut state, ann, id)), [None, None, Some(Error::TooManyRequests)]);
    by(&mut state, root, Command::Auth(AuthCommand::UserDelete { name: "ann".into() })).expect("deleted");
    assert!(!restored(&state).view().has_rules());
}

#[test]
fn a_standing_restricts_even_the_role_root() {
    let (mut state, root, ann) = with_newest_level();
    by(
        &mut state,
        root,
        Command::Auth(AuthCommand::UserGrantRole { user: "ann".into(), role: "root".into() }),
    )
    .expect("granted");
    let [root, ann] = [root, ann].map(|it| it.map(|it| Caller { auth_revision: it.auth_revision + 1, ..it }));
    for (standing, reads, writes) in
        [(Standing::Suspended, false, false), (Standing::ReadOnly, true, false), (Standing::Full, true, true)]
    {
        by(&mut state, root, limit("ann", None, Some(standing))).expect("set");
        let (mut state, login) = (restored(&state), ann.and_then(login));
        let nested = RequestOp::Txn(txn(Vec::new(), Vec::new(), vec![RequestOp::Put(put("b", "v"))]));
        for command in [
            Command::Put(put("b", "v")),
            Command::DeleteRange(delete_range("b", "c")),
            Command::Txn(txn(Vec::new(), vec![nested], Vec::new())),
            Command::LeaseGrant { id: 1, ttl: 9 },
            Command::LeaseRevoke { id: 1 },
            limit("ann", None, Some(Standing::Full)),
        ] {
            assert_eq!(by(&mut state, ann, command.clone()).is_ok(), writes, "{standing:?} {command:?}");
        }
        let view = state.view();
        let checks = [view.permit_range(login, &key("b")), view.permit_lease(login, 1, Access::Write)];
        assert_eq!(checks.map(|it| it.is_ok()), [reads; 2], "{standing:?}");
    }
}

#[test]
fn the_role_of_a_duty_grants_only_that_and_only_from_level_5_on() {
    let (mut state, mut root, ann) = enabled();
    let role = || Duty::Compact.role().to_owned();
    for change in [
        AuthCommand::RoleAdd { name: role() },
        AuthCommand::UserGrantRole { user: "ann".into(), role: role() },
    ] {
        by(&mut state, Some(root), Command::Auth(change)).expect("changed");
        root.auth_revision += 1;
    }
    let compaction = Command::Compaction(CompactionRequest { revision: 1, physical: false });
    assert_eq!(by(&mut state, Some(ann), compaction.clone()), Err(Error::PermissionDenied));
    state.raise_level(MAX_LEVEL);
    assert_eq!(by(&mut state, Some(ann), compaction), Ok(Response::Done));
    let disarm = Command::Alarm(AlarmChange::Disarm { kind: AlarmKind::NO_SPACE, member: 1 });
    assert_eq!(by(&mut state, Some(ann), disarm), Err(Error::PermissionDenied));
}
