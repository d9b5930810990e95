//! The store of the v2 API as a part of the state: behind its version and its alarms, and on its lease clock.

use std::sync::Arc;

use super::cost::MANY_KEYS;
use super::{State, View};
use crate::state::v2::{Change, Command, Outcome, Refusal, Store};
use crate::types::limits::V2_LEVEL;
use crate::types::{AlarmKind, Envelope, Error, RequestId};

/// A command in the log. The types of the v3 API are public and closed, so those of the v2 API stand beside them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Logged {
    V3(Envelope),
    V2(RequestId, Command),
}

impl Logged {
    pub fn v3(self) -> Option<Envelope> {
        match self {
            Logged::V3(envelope) => Some(envelope),
            Logged::V2(..) => None,
        }
    }
}

impl State {
    pub(crate) fn v2(&self) -> &Arc<Store> {
        &self.v2
    }

    /// Completes a restored or imported state.
    pub(crate) fn with_v2(mut self, store: Store) -> State {
        assert!(self.v2.is_unused(), "no v2 data is replaced");
        if !store.is_unused() {
            (self.level, self.v2) = (self.level.max(V2_LEVEL), Arc::new(store));
        }
        self
    }

    /// Applies one command of the v2 API. A refusal changes no key, user or role.
    pub(crate) fn apply_v2(&mut self, command: &Command) -> Outcome {
        self.v2_changes.clear();
        if self.usable_level() < V2_LEVEL {
            return Err(Refusal::Unsupported);
        } else if matches!(command, Command::Write(..)) && self.alarms.has(AlarmKind::CORRUPT) {
            return Err(Error::Corrupt.into());
        } else if command.space_bytes() > 0 && self.is_out_of_space() && !self.is_essential_v2(command) {
            return Err(Error::NoSpace.into());
        }
        Arc::make_mut(&mut self.v2).apply(command, self.leases.clock(), &mut self.v2_changes)
    }

    /// Whether `command` passes the quota and the alarm NOSPACE.
    fn is_essential_v2(&self, command: &Command) -> bool {
        self.usable_level() > V2_LEVEL
            && matches!(command, Command::Write(_, write) if self.v2.is_essential(write))
    }

    /// Follows a tick of the lease clock.
    pub(super) fn tick_v2(&mut self) {
        self.v2_changes.clear();
        if self.v2.needs_tick(self.leases.clock()) {
            Arc::make_mut(&mut self.v2).tick(self.leases.clock(), &mut self.v2_changes);
        }
    }

    /// The events of the last tick or command of the v2 API.
    pub(crate) fn take_v2_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.v2_changes)
    }

    /// Whether `command` should be applied on another thread.
    pub(crate) fn is_slow_v2(&self, command: &Command) -> bool {
        self.v2.is_slow(command, MANY_KEYS)
    }

    /// Whether the older version of a downgrade that begins now would lose keys, users or roles.
    pub(super) fn downgrade_loses_v2(&self) -> bool {
        self.level == V2_LEVEL && self.v2.summary().is_some()
    }
}

impl View {
    /// See [`State::is_essential_v2`].
    pub(crate) fn is_essential_v2(&self, command: &Command) -> bool {
        self.0.is_essential_v2(command)
    }

    pub(crate) fn v2(&self) -> &Arc<Store> {
        self.0.v2()
    }
}
