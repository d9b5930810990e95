//! A question for another member's copies of values, and its answer. Both travel like a [read](super::read).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{CodecError, decode_exact, encoded};
use crate::types::Revision;

/// No read begins with this byte, so a release that does not know the question declines it.
const QUESTION: u8 = 3;

/// What a member has of a value. The order of the variants is part of the peer protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Found<'a> {
    Value(#[serde(serialize_with = "super::blob::serialize")] &'a [u8]),
    /// It may have the value later.
    NotNow,
    /// This copy is corrupt too.
    Corrupt,
    Compacted,
}

pub(crate) fn encode_question(revisions: impl Iterator<Item = Revision>) -> Bytes {
    encoded(&(QUESTION, revisions.map(|at| (at.main, at.sub)).collect::<Vec<_>>())).into()
}

/// `None` if `input` is something else.
pub(crate) fn decode_question(input: &[u8]) -> Option<Vec<Revision>> {
    let revisions: Vec<(i64, u32)> =
        decode_exact("question for values", input.strip_prefix(&[QUESTION])?).ok()?;
    Some(revisions.into_iter().map(|(main, sub)| Revision { main, sub }).collect())
}

/// One item for each revision of the question, or for the first ones.
pub(crate) fn encode_answer<'a>(found: impl Iterator<Item = Found<'a>>) -> Bytes {
    encoded(&found.collect::<Vec<_>>()).into()
}

pub(crate) fn decode_answer(input: &[u8]) -> Result<Vec<Found<'_>>, CodecError> {
    decode_exact("values of another member", input)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::codec::{memory, read};

    #[test]
    fn golden() {
        let revision = Revision { main: 3, sub: 1 };
        let question = encode_question([revision].into_iter());
        assert_eq!(question, [3, 1, 6, 1][..]);
        assert_eq!(decode_question(&question), Some(vec![revision]));
        assert!(read::decode(&question).is_err() && memory::decode_question(&question).is_none());
        let found = [Found::Value(b"v"), Found::NotNow, Found::Corrupt, Found::Compacted];
        let answer = encode_answer(found.into_iter());
        assert_eq!(answer, [4, 0, 1, b'v', 1, 2, 3][..]);
        assert_eq!(decode_answer(&answer), Ok(found.to_vec()));
    }
}
