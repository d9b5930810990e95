//! The store of the workspace's tests, compiled here with the mutants.

#[path = "../../repository/store.rs"]
mod shared;

pub use shared::{Store, check_history, command, event, failure};
