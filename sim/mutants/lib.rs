//! The product's source, as `build/` has copied it with its counters. Errors and panics name the lines of that copy,
//! which are those of the same file in `src/`.

// These lints object to the counters. They still judge the product itself.
#![allow(
    dropping_copy_types,
    dropping_references,
    unused_parens,
    clippy::blocks_in_conditions,
    clippy::borrow_deref_ref,
    clippy::double_parens,
    clippy::non_canonical_partial_ord_impl,
    clippy::unused_unit
)]

include!(concat!(env!("OUT_DIR"), "/src/lib.rs"));

#[cfg(sample)]
mod switches;
