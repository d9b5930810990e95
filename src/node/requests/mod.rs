//! Who has asked for what: the request log, and the load that `etched util top` shows.
//!
//! The API layer serves each request with a `Node` handle of its own, which `Node::track` makes. Every layer notes
//! what it learns on that handle. When the [`Tracked`] request is dropped, it is counted, and logged if it was slow,
//! rejected or administrative. An administrative change is also logged by each member that applies it.

mod activity;
mod applied;
mod log;
mod notes;
mod record;
mod throttle;
mod tracked;
mod windows;

pub(super) use applied::{log_change, log_large_delete, log_v2_change};
pub(super) use record::Scope;
pub(crate) use record::{Kind, Outcome, Subject};
pub(super) use throttle::Throttle;
pub(crate) use tracked::Tracked;
pub(super) use windows::{Listed, Windows};
