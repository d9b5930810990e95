//! Implementations of openraft's traits by this project's log, state machine, peer links and runtime.

pub(super) mod apply_times;
mod channels;
mod commit_notices;
pub(super) mod election_pause;
mod execute;
mod execute_v2;
pub(super) mod inbox;
pub(super) mod log_store;
mod logged_value;
pub(super) mod memory_wait;
pub(super) mod network;
mod observe;
pub(super) mod pipeline;
mod preview;
pub(super) mod replica;
mod rewrite;
pub(super) mod runtime;
mod saver;
mod scrub;
pub(super) mod snapshot;
pub(super) mod snapshot_chunks;
mod snapshot_sender;
pub(super) mod snapshot_transfers;
pub(super) mod state_machine;
pub(super) mod tie_break;
pub(super) mod type_config;
pub(super) mod v2_sink;
