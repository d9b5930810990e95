//! A question about a member's memory, and its answer. Both travel like a [read](super::read).

use bytes::Bytes;

use super::{CodecError, decode_exact, encoded};

/// No read begins with this byte, so a release that does not know the question declines it.
const QUESTION: u8 = 2;

/// A member's memory, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// What is left.
    pub available: u64,
    /// The level below which the member counts its memory as low.
    pub reserve: u64,
    /// What the deletes that the member is proposing will take.
    pub deleting: u64,
}

/// Asks for a report once the log entry at index `applied` is applied.
pub fn encode_question(applied: u64) -> Bytes {
    encoded(&(QUESTION, applied)).into()
}

/// The index in a question. `None` if `input` is something else.
pub fn decode_question(input: &[u8]) -> Option<u64> {
    decode_exact("question about memory", input.strip_prefix(&[QUESTION])?).ok()
}

pub fn encode_report(report: Report) -> Bytes {
    encoded(&[report.available, report.reserve, report.deleting]).into()
}

pub fn decode_report(input: &[u8]) -> Result<Report, CodecError> {
    let [available, reserve, deleting] = decode_exact::<[u64; 3]>("report of memory", input)?;
    Ok(Report { available, reserve, deleting })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::codec::read;
    use crate::types::{Login, TxnRequest};

    #[test]
    fn questions_and_reads_are_told_apart() {
        assert_eq!(decode_question(&encode_question(300)), Some(300));
        assert!(read::decode(&encode_question(0)).is_err());
        for login in [None, Some(Login { user: 2, since: 2 })] {
            assert_eq!(decode_question(&read::encode(login, &TxnRequest::default())), None);
        }
        let report = Report { available: 1 << 40, reserve: 2, deleting: 3 };
        assert_eq!(decode_report(&encode_report(report)).ok(), Some(report));
    }
}
