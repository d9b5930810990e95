//! Fuzz target `manifest`; see `sim/src/fuzz/manifest.rs`.
#![no_main]

etched_fuzz::fuzz!("manifest");
