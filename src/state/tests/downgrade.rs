//! Downgrades and the level (etcd:MA13).

use super::apply;
use crate::state::State;
use crate::types::limits::{DOWNGRADE_LEVEL, SAFEGUARDS_LEVEL};
use crate::types::{
    Access, ClusterVersion, Command, DowngradeStep, Error, KeyRange, Permission, Response, Role,
};

const TARGET: ClusterVersion = ClusterVersion { major: 3, minor: 6 };

fn step(state: &mut State, step: DowngradeStep) -> Result<Response, Error> {
    let response = apply(state, Command::Downgrade(step)).response;
    assert_eq!(state.recompute_digest(), state.digest());
    let restored = State::restore(state.meta(), [], std::iter::empty()).expect("valid");
    assert_eq!((restored.digest(), restored.meta()), (state.digest(), state.meta()));
    response
}

fn at_level(level: u32) -> State {
    let mut state = State::new();
    apply(&mut state, Command::RaiseLevel(level));
    state
}

#[test]
fn a_downgrade_leads_one_level_back() {
    let mut state = at_level(DOWNGRADE_LEVEL + 1);
    let before = state.digest();
    step(&mut state, DowngradeStep::LowerLevel).expect("without an effect");
    assert_eq!(state.digest(), before);
    step(&mut state, DowngradeStep::Enable(TARGET)).expect("enabled");
    assert_eq!((state.level(), state.usable_level()), (DOWNGRADE_LEVEL + 1, DOWNGRADE_LEVEL));
    assert_eq!(step(&mut state, DowngradeStep::Enable(TARGET)), Err(Error::DowngradeInProgress));
    step(&mut state, DowngradeStep::LowerLevel).expect("lowered");
    apply(&mut state, Command::RaiseLevel(DOWNGRADE_LEVEL + 1));
    assert_eq!(state.level(), DOWNGRADE_LEVEL);
    assert_eq!(state.downgrade().map(|downgrade| downgrade.target), Some(TARGET));
    step(&mut state, DowngradeStep::End).expect("ended");
    apply(&mut state, Command::RaiseLevel(DOWNGRADE_LEVEL + 1));
    assert_eq!((state.downgrade(), state.digest()), (None, before));
}

#[test]
fn no_downgrade_leads_behind_the_first_level_that_knows_them() {
    let mut state = at_level(DOWNGRADE_LEVEL);
    step(&mut state, DowngradeStep::Enable(TARGET)).expect("enabled");
    step(&mut state, DowngradeStep::LowerLevel).expect("without an effect");
    assert_eq!((state.level(), state.usable_level()), (DOWNGRADE_LEVEL, DOWNGRADE_LEVEL));
}

#[test]
fn version_5_revokes_imported_permissions_for_the_empty_key() {
    let reading = |key: &'static str| Permission { access: Access::Read, range: KeyRange::new(key, "z") };
    let mut meta = at_level(SAFEGUARDS_LEVEL - 1).meta();
    meta.auth.roles.push(Role { name: "app".to_owned(), permissions: vec![reading(""), reading("y")] });
    let mut state = State::import(meta, [], std::iter::empty()).expect("valid");
    apply(&mut state, Command::RaiseLevel(SAFEGUARDS_LEVEL));
    assert_eq!(state.meta().auth.roles[0].permissions, [reading("y")]);
    assert_eq!(state.recompute_digest(), state.digest());
}
