//! Fuzz target `tables`; see `sim/src/fuzz/tables.rs`.
#![no_main]

etched_fuzz::fuzz!("tables");
