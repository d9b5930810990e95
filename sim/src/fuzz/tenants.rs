//! Users, roles, quotas, limits and leases on the replicated state, which the simple model lacks.
//!
//! After each command, all indexes and sums agree with a recount. A state that is restored from time to time, and removes
//! compacted records at other moments, gives the same results. A failed command changes nothing.

use etched::state::State;
use etched::types::limits::{MAX_LEVEL, MIN_LEVEL};
use etched::types::{
    Access, AuthCommand, Caller, Command, CompactionRequest, DeleteRangeRequest, Envelope, KeyRange,
    LeaseTick, Permission, PutRequest, RequestId, RequestOp, RuleChange, Standing, TxnRequest, UNLIMITED,
};

use super::Input;
use super::commands::through_a_snapshot;

const MAX_STEPS: usize = 300;
const KEYS: [&str; 7] = ["a", "a/", "a/a", "a/a/b", "a/b", "b", "b/a"];
const NAMES: [&str; 3] = ["root", "ann", "bob"];

/// One input: step after step.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let (mut state, mut twin) = (State::new(), State::new());
    let level = if input.below(4) == 0 { MIN_LEVEL } else { MAX_LEVEL };
    for step in 0..MAX_STEPS {
        let command = if step == 0 { Command::RaiseLevel(level) } else { command(&mut input, &state) };
        let (before, caller) = (state.digest(), caller(&mut input, &state));
        let client = (input.below(8) == 0).then(|| (1, 1 + step as u64 / 20));
        let envelope = Envelope { request_id: RequestId::default(), caller, client, command };
        let [applied, again] = [&mut state, &mut twin].map(|it| it.apply(&envelope));
        assert_eq!((&applied.response, state.digest()), (&again.response, twin.digest()), "{envelope:?}");
        assert_eq!(state.digest(), state.recompute_digest(), "{envelope:?}");
        assert!(applied.response.is_ok() || state.digest() == before, "{envelope:?} has failed in part");
        state.view().check_invariants();
        match input.below(16) {
            0 => twin = through_a_snapshot(&state, input.coin()),
            1..=4 => drop(state.remove_compacted(input.below(16))),
            _ if input.is_empty() => return,
            _ => {}
        }
    }
}

/// Mostly `root`, so that changes go on once authentication is enabled.
fn caller(input: &mut Input<'_>, state: &State) -> Option<Caller> {
    let (view, name) = (state.view(), if input.coin() { "root" } else { input.pick(&NAMES) });
    let user = view.auth().user(name).filter(|_| view.auth().is_enabled())?;
    Some(Caller { user: user.id, auth_revision: view.auth().revision() })
}

fn command(input: &mut Input<'_>, state: &State) -> Command {
    let lease = 1 + input.below(3) as i64;
    match input.below(24) {
        0..=4 => Command::Put(put(input)),
        5 => Command::DeleteRange(delete(input)),
        6 | 7 => {
            let operation = |input: &mut Input<'_>| match input.below(3) {
                0 => RequestOp::DeleteRange(delete(input)),
                _ => RequestOp::Put(put(input)),
            };
            let success = (0..1 + input.below(3)).map(|_| operation(input)).collect();
            Command::Txn(TxnRequest { success, ..TxnRequest::default() })
        }
        8 => {
            let revision = state.revision() - input.below(4) as i64;
            Command::Compaction(CompactionRequest { revision, physical: false })
        }
        9 | 10 => Command::LeaseGrant { id: lease, ttl: 1 + input.below(5) as i64 },
        11 => Command::LeaseRevoke { id: lease },
        12 => {
            let (clock_ms, term) = (state.meta().lease_clock, state.meta().lease_term.max(1));
            let (clock_ms, term) =
                (clock_ms + input.below(3000) as u64, term + u64::from(input.below(8) == 0));
            Command::LeaseTick(LeaseTick { term, clock_ms, renewed: vec![lease] })
        }
        13..=15 => Command::Rule(Box::new(rule(input))),
        16 if input.below(8) == 0 => Command::RaiseLevel(MAX_LEVEL),
        _ => Command::Auth(change_of_users(input)),
    }
}

fn put(input: &mut Input<'_>) -> PutRequest {
    let (key, value) = (input.pick(&KEYS).into(), vec![b'v'; input.below(200)].into());
    PutRequest { key, value, lease: input.pick(&[0, 0, 0, 1, 2, 3]), ..PutRequest::default() }
}

fn range(input: &mut Input<'_>) -> KeyRange {
    KeyRange::new(input.pick(&KEYS), input.pick(&["", "", "a0", "c", "\0"]))
}

fn delete(input: &mut Input<'_>) -> DeleteRangeRequest {
    DeleteRangeRequest { range: range(input), prev_kv: false }
}

fn rule(input: &mut Input<'_>) -> RuleChange {
    let limit = |input: &mut Input<'_>, bound| match input.below(4) {
        0 => None,
        1 => Some(UNLIMITED),
        _ => Some(input.below(bound) as u64),
    };
    if input.coin() {
        let prefix = input.pick(&KEYS).into();
        return RuleChange::Quota { prefix, bytes: limit(input, 4000), keys: limit(input, 6) };
    }
    RuleChange::Limits {
        user: input.pick(&NAMES).into(),
        requests: limit(input, 9),
        bytes: None,
        leases: limit(input, 3),
        watchers: None,
        standing: input.pick(&[
            None,
            Some(Standing::Full),
            Some(Standing::ReadOnly),
            Some(Standing::Suspended),
        ]),
    }
}

fn change_of_users(input: &mut Input<'_>) -> AuthCommand {
    let (user, role) = (input.pick(&NAMES).to_owned(), input.pick(&NAMES).to_owned());
    match input.below(20) {
        0 | 1 => AuthCommand::Enable,
        2 => AuthCommand::Disable,
        3..=5 => AuthCommand::UserAdd { name: user, password_hash: vec![1], no_password: false },
        6 => AuthCommand::UserDelete { name: user },
        7 => AuthCommand::UserChangePassword { name: user, password_hash: vec![input.byte()] },
        8..=10 => AuthCommand::UserGrantRole { user, role },
        11 => AuthCommand::UserRevokeRole { user, role },
        12 | 13 => AuthCommand::RoleAdd { name: role },
        14 => AuthCommand::RoleDelete { name: role },
        15 => AuthCommand::RoleRevokePermission { role, range: range(input) },
        _ => {
            let access = input.pick(&[Access::Read, Access::Write, Access::ReadWrite]);
            AuthCommand::RoleGrantPermission { role, permission: Permission { access, range: range(input) } }
        }
    }
}

/// Patterns that go through all kinds of commands.
pub fn seeds() -> Vec<Vec<u8>> {
    (1..9_u8).map(|seed| (0..=255_u8).map(|at| at.wrapping_mul(at | seed)).collect()).collect()
}
