//! Structures that threads share, under many interleavings.

mod channels;
mod log;
mod member;
