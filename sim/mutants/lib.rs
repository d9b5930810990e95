//! The product's source, as `build/` has copied it with a counter in each block. Errors and panics name the lines of
//! that copy, which are those of the same file in `src/`.

// These lints accept an expression as a match arm, but not in the block that its counter needs.
#![allow(dropping_copy_types, dropping_references)]

include!(concat!(env!("OUT_DIR"), "/src/lib.rs"));
