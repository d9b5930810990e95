//! Commands that delete few keys, but visit too many users, permissions or leases for the Raft thread.

use super::State;
use crate::types::{Command, DowngradeStep, LeaseTick};

/// Few in tests and simulations, whose stores are small.
const MANY_AUTH_ENTRIES: usize = if cfg!(any(test, mutants)) { 8 } else { 512 };
const MANY_LEASES: usize = if cfg!(any(test, mutants)) { 64 } else { 2048 };

impl State {
    /// Whether `command` should be applied on another thread. A preview would take as long for it.
    pub(crate) fn changes_many_users_or_leases(&self, command: &Command) -> bool {
        match command {
            Command::Auth(command) => self.auth.visits_many(command, MANY_AUTH_ENTRIES),
            Command::LeaseTick(tick) => self.leases_changed_by(tick) >= MANY_LEASES,
            Command::RaiseLevel(_) | Command::Downgrade(DowngradeStep::LowerLevel) => {
                self.auth.entries() >= MANY_AUTH_ENTRIES as u64 || self.leases.len() >= MANY_LEASES
            }
            _ => false,
        }
    }

    /// The leases whose deadlines `tick` may set. Counts no further than necessary.
    fn leases_changed_by(&self, tick: &LeaseTick) -> usize {
        let delegated = || self.leases.delegated().take(MANY_LEASES).count();
        match tick.delegation(self.level) {
            Some(it) if tick.term == self.leases.term() => it.delegated.len() + it.returned().count(),
            Some(_) => tick.renewed.len() + delegated(),
            None => tick.renewed.len() + delegated() + self.leases.pending().take(MANY_LEASES).count(),
        }
    }
}
