//! Modules of earlier releases whose contents are now in the lower layers.

pub mod check;
pub mod world;
