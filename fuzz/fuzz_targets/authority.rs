//! Fuzz target `authority`; see `sim/src/fuzz/authority.rs`.
#![no_main]

etched_fuzz::fuzz!("authority");
