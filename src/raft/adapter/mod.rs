//! Implementations of openraft's traits by this project's log, state machine, peer links and runtime.

pub(super) mod apply_times;
mod channels;
pub(super) mod election_pause;
pub(super) mod inflight_appends;
pub(super) mod log_store;
pub(super) mod memory_wait;
pub(super) mod network;
pub(super) mod pipeline;
pub(super) mod replica;
pub(super) mod runtime;
mod scrub;
pub(super) mod snapshot;
mod snapshot_sender;
pub(super) mod snapshot_transfers;
pub(super) mod state_machine;
pub(super) mod type_config;
