//! Alarms, and the writes that they refuse (etcd:MA1–MA5).

use super::{apply, compact, delete, put, put_request};
use crate::state::State;
use crate::types::limits::MAX_ALARMS;
use crate::types::{
    Alarm, AlarmCause, AlarmChange, AlarmKind, Command, Error, Member, MemberChange, RequestOp, Response,
    TxnRequest,
};

const NO_SPACE: AlarmKind = AlarmKind::NO_SPACE;

fn with_members(count: u64) -> State {
    let mut state = State::new();
    let members = (1..=count).map(|id| Member { id, ..Member::default() }).collect();
    apply(&mut state, Command::Members(MemberChange::Bootstrap(members)));
    state
}

fn change(state: &mut State, change: AlarmChange) -> Vec<Alarm> {
    match apply(state, Command::Alarm(change)).response {
        Ok(Response::Alarms(alarms)) => {
            assert_eq!(state.digest(), state.recompute_digest());
            alarms
        }
        other => panic!("{other:?}"),
    }
}

fn alarm(kind: AlarmKind, member: u64, cause: AlarmCause) -> Alarm {
    Alarm { kind, member, cause }
}

fn raise(state: &mut State, kind: AlarmKind, member: u64, cause: AlarmCause) {
    let raised = alarm(kind, member, cause);
    assert_eq!(change(state, AlarmChange::Raise(raised)), [raised]);
}

fn txn(success: Vec<RequestOp>) -> Command {
    Command::Txn(TxnRequest { success, ..TxnRequest::default() })
}

/// etcd:MA4.
#[test]
fn no_space_refuses_writes_that_need_some() {
    let mut state = with_members(3);
    put(&mut state, "a", "1");
    apply(&mut state, Command::LeaseGrant { id: 7, ttl: 60 });
    raise(&mut state, NO_SPACE, 2, AlarmCause::Quota);
    let nested = txn(vec![RequestOp::Put(put_request("b", ""))]);
    let Command::Txn(inner) = nested.clone() else { unreachable!() };
    for refused in [
        Command::Put(put_request("b", "")),
        Command::LeaseGrant { id: 8, ttl: 60 },
        nested,
        txn(vec![RequestOp::Txn(inner)]),
    ] {
        assert_eq!(apply(&mut state, refused).response, Err(Error::NoSpace));
    }
    assert_eq!(state.revision(), 2);
    assert!(apply(&mut state, Command::LeaseRevoke { id: 7 }).response.is_ok());
    assert!(delete(&mut state, "a", "").response.is_ok());
    assert_eq!(compact(&mut state, 3), Ok(Response::Done));
    change(&mut state, AlarmChange::Clear { kind: NO_SPACE, member: 2 });
    assert!(put(&mut state, "b", "").response.is_ok());
}

/// etcd:MA5.
#[test]
fn corruption_refuses_all_writes() {
    let mut state = with_members(1);
    put(&mut state, "a", "1");
    raise(&mut state, AlarmKind::CORRUPT, 1, AlarmCause::Operator);
    assert_eq!(put(&mut state, "a", "2").response, Err(Error::Corrupt));
    assert_eq!(delete(&mut state, "a", "").response, Err(Error::Corrupt));
    assert_eq!(compact(&mut state, 2), Err(Error::Corrupt));
    let member = Member { id: 2, ..Member::default() };
    assert!(apply(&mut state, Command::Members(MemberChange::Add(member))).response.is_ok());
}

#[test]
fn full_disks_stop_writes_once_the_others_are_no_quorum() {
    for (members, enough) in [(1, 1), (2, 1), (3, 2), (4, 2), (5, 3)] {
        let mut state = with_members(members);
        for member in 1..=enough {
            assert!(!state.is_out_of_space(), "{members} members, {} full disks", member - 1);
            raise(&mut state, NO_SPACE, member, AlarmCause::Disk);
        }
        assert!(state.is_out_of_space(), "{members} members, {enough} full disks");
    }
}

/// etcd:MA2, etcd:MA3.
#[test]
fn an_operators_alarm_is_ended_by_an_operator() {
    let mut state = with_members(1);
    raise(&mut state, NO_SPACE, 1, AlarmCause::Quota);
    raise(&mut state, NO_SPACE, 1, AlarmCause::Operator);
    let own = alarm(NO_SPACE, 1, AlarmCause::Memory);
    assert_eq!(change(&mut state, AlarmChange::Raise(own)), [alarm(NO_SPACE, 1, AlarmCause::Operator)]);
    assert_eq!(change(&mut state, AlarmChange::Clear { kind: NO_SPACE, member: 1 }), []);
    assert!(state.is_out_of_space());
    assert_eq!(change(&mut state, AlarmChange::Disarm { kind: NO_SPACE, member: 1 }).len(), 1);
    assert_eq!(change(&mut state, AlarmChange::Disarm { kind: NO_SPACE, member: 1 }), []);
    assert_eq!(change(&mut state, AlarmChange::Raise(alarm(AlarmKind::NONE, 1, AlarmCause::Operator))), []);
    assert_eq!(state.alarms().iter().count(), 0);
}

#[test]
fn a_removed_member_leaves_no_alarm_of_its_own() {
    let mut state = with_members(3);
    raise(&mut state, NO_SPACE, 3, AlarmCause::Quota);
    raise(&mut state, AlarmKind(9), 3, AlarmCause::Operator);
    apply(&mut state, Command::Members(MemberChange::Remove(3)));
    assert_eq!(state.digest(), state.recompute_digest());
    assert!(state.alarms().iter().eq([&alarm(AlarmKind(9), 3, AlarmCause::Operator)]));
}

#[test]
fn the_number_of_alarms_is_bounded() {
    let mut state = with_members(1);
    for member in 0..MAX_ALARMS as u64 {
        raise(&mut state, AlarmKind(3), member, AlarmCause::Operator);
    }
    let more = AlarmChange::Raise(alarm(AlarmKind(3), u64::MAX, AlarmCause::Operator));
    assert_eq!(apply(&mut state, Command::Alarm(more)).response, Err(Error::TooManyRequests));
    raise(&mut state, AlarmKind(4), 1, AlarmCause::Operator);
    apply(&mut state, Command::RaiseLevel(crate::types::limits::SAFEGUARDS_LEVEL));
    let other = AlarmChange::Raise(alarm(AlarmKind(5), 1, AlarmCause::Operator));
    assert_eq!(apply(&mut state, Command::Alarm(other)).response, Err(Error::TooManyRequests));
    raise(&mut state, NO_SPACE, 1, AlarmCause::Quota);
}

#[test]
fn alarms_are_restored() {
    let mut state = with_members(3);
    raise(&mut state, NO_SPACE, 3, AlarmCause::Memory);
    raise(&mut state, AlarmKind::CORRUPT, 9, AlarmCause::Operator);
    let restored = State::restore(state.meta(), [], std::iter::empty()).expect("own parts");
    assert_eq!((restored.digest(), restored.meta()), (state.digest(), state.meta()));
}
