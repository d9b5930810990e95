//! Invariants of the parts that the responses of all services have in common, and of responses that describe
//! a member.

pub mod error_code;
mod header;
mod member_list;
mod status;

pub use header::{HeaderRevision, Headers, Recipient};
