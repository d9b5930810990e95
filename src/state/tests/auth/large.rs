//! Many users, permissions and leases.

use super::*;
use crate::types::limits::{DELEGATION_LEVEL, SAFEGUARDS_LEVEL};

fn with_large_role(level: u32) -> State {
    let mut state = State::new();
    apply(&mut state, Command::RaiseLevel(level));
    ["large", "shared", "small"].into_iter().for_each(|role| add_role(&mut state, role));
    for n in (0..100).map(|n| n.to_string()) {
        grant(&mut state, "large", Access::Read, &n, "").expect("granted");
        add_user(&mut state, &n);
        grant_role(&mut state, &n, "shared").expect("granted");
    }
    state
}

#[test]
fn the_digest_has_its_released_value_below_level_5_and_the_stored_sum_at_all() {
    let (released, mut state) = (with_large_role(DELEGATION_LEVEL), with_large_role(SAFEGUARDS_LEVEL));
    assert_eq!(state.meta().sum, released.meta().sum);
    let restored = State::restore(state.meta(), [], std::iter::empty()).expect("valid");
    let mut raised = released.clone();
    apply(&mut raised, Command::RaiseLevel(SAFEGUARDS_LEVEL));
    assert_eq!([restored.digest(), raised.digest(), state.recompute_digest()], [state.digest(); 3]);
    let enable = DowngradeStep::Enable(ClusterVersion { major: 3, minor: 6 });
    for step in [enable, DowngradeStep::LowerLevel, DowngradeStep::End] {
        apply(&mut state, Command::Downgrade(step));
    }
    assert_eq!(state.digest(), released.digest());
}

#[test]
fn only_changes_that_visit_many_entries_need_another_thread() {
    let revoke = AuthCommand::RoleRevokePermission { role: "large".into(), range: key("1") };
    let [large, shared, small] =
        ["large", "shared", "small"].map(|name| AuthCommand::RoleDelete { name: name.into() });
    let commands = [revoke, large, shared, small].map(Command::Auth);
    let are_slow = |state: State| commands.each_ref().map(|command| state.may_change_many(command));
    assert_eq!(are_slow(with_large_role(SAFEGUARDS_LEVEL)), [false, true, true, false]);
    assert_eq!(are_slow(with_large_role(DELEGATION_LEVEL)), [true, true, true, false]);
}

#[test]
fn the_first_tick_of_a_leader_with_many_leases_needs_another_thread() {
    let mut state = State::new();
    apply(&mut state, Command::RaiseLevel(SAFEGUARDS_LEVEL));
    let tick = |term, renewed| Command::LeaseTick(LeaseTick { term, clock_ms: 1, renewed });
    for id in 1..=100 {
        apply(&mut state, Command::LeaseGrant { id, ttl: 60 });
        apply(&mut state, tick(1, vec![id, 0]));
    }
    assert!(!state.may_change_many(&tick(1, vec![0])) && state.may_change_many(&tick(2, vec![0])));
}
