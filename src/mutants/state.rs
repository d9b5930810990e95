//! Mutants of the state machine.

use std::cell::RefCell;

use crate::state::mvcc::Write;
use crate::types::{
    Digest, Envelope, Error, Event, KeyValue, LeaseId, LeaseTick, LeaseTickResponse, Response,
};

use super::{State, View};

/// A fault in a member's state machine. It is called with the log index before each command is applied, and may change
/// the command or apply others first. It ends when it returns true.
pub type Tamper = Box<dyn FnMut(u64, &mut State, &mut Envelope) -> bool + Send + Sync>;

thread_local! {
    static DIGESTED: RefCell<Option<View>> = const { RefCell::new(None) };
}

/// Notes the state whose digest is being read. The checks keep it, so it must hold nothing of the member's.
pub(super) fn digested(state: &State) {
    DIGESTED.set((!crate::types::allocations::is_measured()).then(|| {
        let mut state = state.clone();
        state.store.detach();
        View::new(state)
    }));
}

/// The state behind the digest that a member has just reported in an observation.
pub fn state_behind(digest: Digest) -> Option<View> {
    DIGESTED.take().filter(|view| view.digest() == digest)
}

impl State {
    /// Flips a bit in the value of a live record, as a fault of the memory would.
    pub fn flip_bit(&mut self, choice: u64) {
        self.store.flip_bit(choice);
    }
}

/// `KeysGoBeforeLease`: deletes the keys of the first due lease before renewals. The lease itself may still
/// be renewed in the same tick.
pub(super) fn tick_keys_first(
    state: &mut State,
    tick: &LeaseTick,
    before: u64,
    events: &mut Vec<Event>,
) -> Result<Response, Error> {
    let emptied = delete_keys_of_first_due(state, events);
    let ttls = state.renew(tick, before);
    let mut expired = state.expire(events);
    if let Some(id) = emptied.filter(|id| !expired.contains(id)) {
        expired.push(id);
    }
    Ok(Response::LeaseTick(LeaseTickResponse { ttls, expired }))
}

fn delete_keys_of_first_due(state: &mut State, events: &mut Vec<Event>) -> Option<LeaseId> {
    let id = state.leases.first_due()?;
    let records: Vec<KeyValue> = state.leases.get(id)?.keys().cloned().collect();
    let mut write = Write::default();
    records.iter().for_each(|record| state.store.delete(&mut write, record.key()));
    events.extend(state.commit(write));
    Some(id)
}

/// `FreshLeaseUnknown`: keep-alives of leases granted since the last tick report an unknown lease.
pub(super) fn without_pending(ttls: Vec<i64>, tick: &LeaseTick, pending: &[LeaseId]) -> Vec<i64> {
    let ttl = |(ttl, id)| if pending.contains(id) { 0 } else { ttl };
    ttls.into_iter().zip(&tick.renewed).map(ttl).collect()
}
