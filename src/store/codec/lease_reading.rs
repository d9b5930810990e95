//! A question about the leader's lease clock and its delegated leases, and its answer. Both travel like a
//! [read](super::read).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{decode_exact, encoded};
use crate::types::LeaseId;

/// No read begins with this byte, so a release that does not know the question declines it.
const QUESTION: u8 = 7;

/// A reading of the leader's clock, for one lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// A member must apply this index before it uses the reading; `None` for an empty log.
    pub index: Option<u64>,
    pub clock_ms: u64,
    /// The time since the last renewal if the lease is delegated, or else 0.
    pub idle_ms: u64,
}

pub fn encode_question(ids: &[LeaseId]) -> Bytes {
    encoded(&(QUESTION, ids)).into()
}

/// `None` if `input` is something else.
pub fn decode_question(input: &[u8]) -> Option<Vec<LeaseId>> {
    decode_exact("question about leases", input.strip_prefix(&[QUESTION])?).ok()
}

pub fn encode_answer(readings: &[Reading]) -> Bytes {
    encoded(&readings).into()
}

pub fn decode_answer(input: &[u8]) -> Option<Vec<Reading>> {
    decode_exact("readings of leases", input).ok()
}
