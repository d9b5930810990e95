//! Scripted workloads: drills, which test documented limits, disasters, after which an operator follows a runbook, and
//! a careless operator, who does not.
//!
//! This crate is a layer of `etched-sim`. Its API is internal and may change in any release.

pub mod careless;
pub mod disaster;
pub mod drill;
mod readable;
