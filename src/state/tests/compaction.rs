//! Compaction: logical at once; physical compaction changes no result.

use super::{all_at, compact, delete, put, show};
use crate::state::{CompactionStep, State};
use crate::types::limits::{EMPTY_STORE_BYTES, RECORD_OVERHEAD_BYTES};
use crate::types::{Error, Revision};

/// 2: a=1, 3: a=2, 4: a deleted, 5: b=1, 6: b=2.
fn filled() -> State {
    let mut state = State::new();
    put(&mut state, "a", "1");
    put(&mut state, "a", "2");
    delete(&mut state, "a", "");
    put(&mut state, "b", "1");
    put(&mut state, "b", "2");
    state
}

fn revisions(state: &State) -> Vec<i64> {
    state.view().records().map(|record| record.revision().main).collect()
}

fn remove_all(state: &mut State) -> Vec<i64> {
    let mut removed = Vec::new();
    loop {
        let CompactionStep { removed: step, more } = state.remove_compacted(1);
        removed.extend(step.iter().map(|at| at.main));
        if !more {
            removed.sort_unstable();
            return removed;
        }
    }
}

/// etcd:C1.
#[test]
fn valid_compact_revisions() {
    let mut state = filled();
    assert_eq!(compact(&mut state, 7), Err(Error::FutureRevision));
    assert_eq!(compact(&mut state, -1), Err(Error::Compacted));
    assert!(compact(&mut state, 0).is_ok());
    assert_eq!(compact(&mut state, 0), Err(Error::Compacted));
    assert!(compact(&mut state, 6).is_ok());
    assert_eq!((state.revision(), state.compact_revision()), (6, 6));
}

/// etcd:C2.
#[test]
fn remaining_records() {
    for (at, remaining) in [(3, vec![3, 4, 5, 6]), (4, vec![4, 5, 6]), (5, vec![5, 6]), (6, vec![6])] {
        let mut state = filled();
        compact(&mut state, at).expect("a past revision");
        let before = (state.digest(), state.view().hash_records());
        assert_eq!(revisions(&state), remaining, "logical compaction at {at}");
        let removed = remove_all(&mut state);
        assert_eq!(removed, (2..at).filter(|main| !remaining.contains(main)).collect::<Vec<_>>());
        assert_eq!(revisions(&state), remaining, "physical compaction at {at}");
        assert_eq!((state.digest(), state.view().hash_records()), before);
        assert_eq!(state.view().changes(at).map(|record| record.revision().main).next(), Some(at));
    }
}

/// etcd:C2.
#[test]
fn the_next_compaction_removes_a_tombstone() {
    let mut state = filled();
    compact(&mut state, 4).expect("a past revision");
    remove_all(&mut state);
    compact(&mut state, 5).expect("a past revision");
    assert_eq!(state.remove_compacted(100).removed, [Revision { main: 4, sub: 0 }]);
    put(&mut state, "a", "3");
    assert_eq!(show(&state.view().range(&all_at(0)).expect("readable").kvs), "a=3 b=2");
}

/// etcd:W17.
#[test]
fn no_previous_record_from_a_compacted_revision() {
    let mut state = filled();
    let previous = |state: &State| {
        let view = state.view();
        let record = view.changes(6).next().expect("revision 6");
        show(&view.event(&record).prev_kv)
    };
    assert_eq!(previous(&state), "b=1");
    compact(&mut state, 5).expect("a past revision");
    remove_all(&mut state);
    assert_eq!(previous(&state), "b=1");
    compact(&mut state, 6).expect("the newest revision");
    assert_eq!(previous(&state), "");
}

/// The size does not depend on the progress of physical compaction.
#[test]
fn compaction_reduces_the_size_at_once() {
    let mut state = State::new();
    assert_eq!(state.view().size_bytes(), EMPTY_STORE_BYTES);
    for value in 0..100 {
        put(&mut state, "a", &value.to_string());
    }
    assert_eq!(state.view().size_bytes(), EMPTY_STORE_BYTES + 100 * (RECORD_OVERHEAD_BYTES + 3) - 10);
    compact(&mut state, 101).expect("the newest revision");
    let one = EMPTY_STORE_BYTES + RECORD_OVERHEAD_BYTES + 3;
    assert_eq!(state.view().size_bytes(), one);
    remove_all(&mut state);
    assert_eq!(state.view().size_bytes(), one);
}

#[test]
fn physical_compaction_does_not_change_views() {
    let mut state = filled();
    let view = state.view();
    compact(&mut state, 6).expect("the newest revision");
    remove_all(&mut state);
    assert_eq!(show(&view.range(&all_at(3)).expect("readable").kvs), "a=2");
    assert_eq!(view.records().count(), 5);
}
