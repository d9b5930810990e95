//! Implementations of openraft's traits by this project's log, state machine, peer links and runtime.

mod channels;
mod cluster;
mod commit_notices;
pub(super) mod election_pause;
pub(super) mod log_store;
pub(super) mod network;
pub(super) mod pipeline;
pub(super) mod runtime;
pub(super) mod snapshot;
pub(super) mod snapshot_chunks;
mod snapshot_sender;
pub(super) mod snapshot_transfers;
pub(super) mod state_machine;
pub(super) mod tie_break;
pub(super) mod type_config;
