//! Scripted workloads: drills, which test documented limits, and disasters, after which an operator follows a runbook.
//!
//! This crate is a layer of `etched-sim`. Its API is internal and may change in any release.

pub mod disaster;
pub mod drill;
