//! The decision about each `buggify!` site and each `knob!`. The simulator provides it.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

static BUGGIFY: OnceLock<fn(&'static str) -> bool> = OnceLock::new();

/// Sets the function that decides for each `buggify!` site.
pub fn set_buggify(decide: fn(&'static str) -> bool) {
    let _ = BUGGIFY.set(decide);
}

/// Whether unusual but correct behaviour happens at `site` now.
pub fn buggify(site: &'static str) -> bool {
    BUGGIFY.get().is_some_and(|decide| decide(site))
}

static KNOBS: AtomicU64 = AtomicU64::new(0);

/// Each knob follows one of these bits.
pub fn lower_knobs(bits: u64) {
    KNOBS.store(bits, Ordering::Relaxed);
}

pub(crate) fn is_lowered(knob: &str) -> bool {
    KNOBS.load(Ordering::Relaxed) >> (crc32c::crc32c(knob.as_bytes()) % u64::BITS) & 1 == 1
}

static HAS_USUAL_SIZES: AtomicBool = AtomicBool::new(false);

/// Gives each `scaled!` size or interval the value that it has in the product.
pub fn use_usual_sizes() {
    HAS_USUAL_SIZES.store(true, Ordering::Relaxed);
}

pub(crate) fn has_usual_sizes() -> bool {
    HAS_USUAL_SIZES.load(Ordering::Relaxed)
}
