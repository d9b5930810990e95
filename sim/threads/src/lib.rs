//! The structures that the product's threads share, with the locks and atomics of shuttle instead of std's
//! (`src/runtime/sync.rs`). The simulator runs all tasks on one thread and cannot interleave their steps. The
//! tests of this crate can.
//!
//! | structure | shared by |
//! |---|---|
//! | `runtime/channel/watch`, `runtime/channel/batch_queue` | all tasks |
//! | `runtime/wake_queue` | the main thread and the threads of client connections |
//! | `store/wal` | the log's writer, the consensus, replication |
//! | `store/applied_index` | apply and reads |
//! | `node/published`, `node/pending` | apply, watch streams, proposals, the stop of a member |
//! | `node/sharing` | all requests and responses, and the threads for slow work |
//! | `api/http/write_batcher` | all client connections |
//!
//! The other shared structures hold a single lock for each operation (leadership, links between members), or
//! have one user at a time (the checkpoint, behind an asynchronous lock; the files of `os/disk`, on their
//! directory's thread).
#![allow(
    dead_code,
    unused_imports,
    clippy::len_without_is_empty,
    reason = "each module is a part of the product without its users"
)]

#[macro_use]
#[path = "../product/mutants/mod.rs"]
pub mod mutants;

#[path = "../product/metrics/mod.rs"]
pub mod metrics;
#[path = "../product/runtime/mod.rs"]
pub mod runtime;
#[path = "../product/state/mod.rs"]
pub mod state;
#[path = "../product/types/mod.rs"]
pub mod types;

#[path = "../product/node"]
pub mod node {
    pub mod pending;
    pub mod published;
    pub mod sharing;
}

#[path = "../product/store"]
pub mod store {
    pub mod applied_index;
    pub mod codec;
    pub mod placeholders;
    pub mod wal;
}

#[path = "../product/api"]
pub mod api {
    pub mod http {
        pub mod write_batcher;
    }
}

/// `runtime/channel/watch` with a bug: a receiver may miss a change.
pub mod lost_change {
    include!(concat!(env!("OUT_DIR"), "/lost_change.rs"));
}

/// `runtime/wake_queue` with a bug: a task may stay asleep.
pub mod lost_wake_up {
    include!(concat!(env!("OUT_DIR"), "/lost_wake_up.rs"));
}

mod shuttle_runtime;

pub use shuttle_runtime::{ShuttleRuntime, explore};
