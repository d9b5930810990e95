//! The processes of the other members, as handshakes in either direction show them. After a power cut or a change of
//! address nothing reports the end of a connection to an earlier process.

use std::collections::BTreeMap;

use crate::runtime::channel::watch;

/// The incarnation of each member at its last handshake.
pub(super) struct Incarnations(watch::Sender<BTreeMap<u64, u64>>);

impl Default for Incarnations {
    fn default() -> Self {
        Incarnations(watch::channel(BTreeMap::new()).0)
    }
}

impl Incarnations {
    /// Notes a handshake with `member`.
    pub fn note(&self, member: u64, incarnation: u64) {
        self.0.send_if_modified(|known| known.insert(member, incarnation) != Some(incarnation));
    }

    /// The incarnation of `member`; 0 before the first handshake.
    pub fn of(&self, member: u64) -> u64 {
        self.0.borrow().get(&member).copied().unwrap_or(0)
    }

    /// Waits for a handshake with a process of `member` that is later than `incarnation`.
    pub async fn restarted(&self, member: u64, incarnation: u64) {
        let mut known = self.0.subscribe();
        // Waiting cannot fail: `self` holds the sender.
        let _ = known.wait_for(|known| known.get(&member).is_some_and(|last| *last > incarnation)).await;
    }

    /// Forgets removed members.
    pub fn forget(&self, is_removed: impl Fn(u64) -> bool) {
        self.0.send_if_modified(|known| {
            known.retain(|member, _| !is_removed(*member));
            false
        });
    }
}
