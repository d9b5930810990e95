//! A leader's question where a follower's log ends, and its answer. Both travel like a [read](super::read).

use bytes::Bytes;

use super::{decode_exact, encoded};
use crate::types::LogPosition;

/// No read begins with this byte, so a release that does not know the question declines it.
pub const QUESTION: Bytes = Bytes::from_static(&[8]);

/// The last entry may be one that the leader does not have. The applied one is certainly shared.
pub fn encode_answer(applied: Option<LogPosition>, last: Option<LogPosition>) -> Bytes {
    let last = last.filter(|last| Some(last.index) > applied.map(|at| at.index));
    let positions: Vec<_> =
        applied.into_iter().chain(last).map(|at| (at.term, at.leader, at.index)).collect();
    encoded(&positions).into()
}

/// Positions in ascending order, up to the end of the log.
pub fn decode_answer(input: &[u8]) -> Option<Vec<LogPosition>> {
    let positions: Vec<(u64, u64, u64)> = decode_exact("end of a log", input).ok()?;
    let positions: Vec<_> =
        positions.into_iter().map(|(term, leader, index)| LogPosition { term, leader, index }).collect();
    let indexes = positions.iter().map(|at| at.index).chain([u64::MAX]);
    indexes.is_sorted_by(|earlier, later| earlier < later).then_some(positions)
}
