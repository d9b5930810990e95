//! The product's source, as `build/` has copied it with a counter in each block. Errors and panics name the lines of
//! that copy, which are those of the same file in `src/`.

// These lints object to the counters. They still judge the product itself.
#![allow(
    dropping_copy_types,
    dropping_references,
    clippy::non_canonical_partial_ord_impl,
    clippy::unused_unit
)]

include!(concat!(env!("OUT_DIR"), "/src/lib.rs"));
