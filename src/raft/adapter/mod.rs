//! Implementations of openraft's traits by this project's log, state machine, peer links and runtime.
//!
//! These faults of the pinned openraft, fixed in 0.10.2, need no workaround:
//!
//! - A purge does not wait for closed replication streams. `network` reads the log only in the stream's own task, which
//!   checks for cancellation first.
//! - A purge by policy can move a requested purge back. Etched's policy never purges.
//! - A start accepts a state machine that is behind the purged log. `node/storage` refuses such a directory first.
//! - A start keeps a snapshot that is behind the purged log. The log is never purged past the checkpoint.
//! - A follower that has lost entries keeps the snapshot in flight. A follower's log may never revert.

pub(super) mod apply_times;
mod channels;
mod commit_notices;
pub(super) mod election_pause;
mod execute;
mod execute_v2;
pub(super) mod inbox;
pub(super) mod inflight_appends;
pub(super) mod log_store;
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
pub(super) mod type_config;
pub(super) mod v2_sink;
