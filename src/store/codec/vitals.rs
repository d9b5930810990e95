//! What members tell each other about their speed. The question has the sender's vitals, and the answer the receiver's.
//! Both travel like a [read](super::read). Times are in microseconds.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{decode_exact, encoded};

/// No read begins with this byte.
const QUESTION: u8 = 6;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vitals {
    /// `--leader-priority`.
    pub priority: u32,
    /// Whether it lacks the disk space, the memory or a value that it needs to go on.
    pub is_blocked: bool,
    /// Whether it has recently given up leadership for being slow, so that its priority does not count.
    pub is_resting: bool,
    /// The time of its next fsync.
    pub sync_us: u32,
    /// What its disk and its scheduler add to a commit of any size.
    pub fixed_us: u32,
    /// The members that it reaches.
    pub round_trips: BTreeMap<u64, RoundTrip>,
    /// The latest term whose leader an operator has chosen.
    pub chosen_term: u64,
    /// The cost at which it recently gave up leadership, unless that has proved to help.
    pub futile_us: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoundTrip {
    /// The shortest recent one, which is mostly distance.
    pub least_us: u32,
    /// A long recent one, which includes waits for queues and CPUs.
    pub usual_us: u32,
}

pub fn encode_question(from: u64, vitals: &Vitals) -> Bytes {
    encoded(&(QUESTION, from, vitals)).into()
}

/// The sender and its vitals. `None` if `input` is something else.
pub fn decode_question(input: &[u8]) -> Option<(u64, Vitals)> {
    decode_exact("question about vitals", input.strip_prefix(&[QUESTION])?).ok()
}

pub fn encode_answer(vitals: &Vitals) -> Bytes {
    encoded(vitals).into()
}

pub fn decode_answer(input: &[u8]) -> Option<Vitals> {
    decode_exact("vitals", input).ok()
}
