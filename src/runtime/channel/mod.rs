//! Deterministic channels, which wake waiting tasks in the order of waiting.
//!
//! `mpsc`, `oneshot` and `Notify` are tokio's. `tokio::sync::watch` wakes tasks in a random order, so
//! [`watch`] replaces it.

pub mod batch_queue;
mod pace;
pub mod watch;

pub use batch_queue::BatchQueue;
pub use tokio::sync::{Notify, mpsc, oneshot};

pub(crate) use pace::Pace;
