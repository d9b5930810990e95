//! The ranges of an applied transaction, which only the member that responds to the client reads.

use super::Applied;
use crate::mvcc::DeferredRange;
use crate::types::{Error, KeyValue, RangeResponse, Response, ResponseOp, TxnResponse, limits};

/// Least length of an encoded record besides its key and value.
const RECORD_BYTES: usize = 8;

impl Applied {
    /// Number of keys in the ranges that are not read yet, at most `max_keys`.
    pub fn count_unread_keys(&self, max_keys: usize) -> usize {
        self.ranges.iter().fold(0, |count, range| count + range.count_keys(max_keys - count))
    }

    /// Reads the ranges into the response.
    pub fn read_ranges(&mut self) {
        self.read_ranges_within(usize::MAX).expect("no response has that many records");
    }

    /// The same. Errors: ReadBudgetExhausted if the response has more than `max_records`.
    pub(crate) fn read_ranges_within(&mut self, max_records: usize) -> Result<(), Error> {
        let ranges = std::mem::take(&mut self.ranges);
        match &mut self.response {
            Ok(Response::Txn(response)) => read_into(response, ranges, max_records),
            _ => Ok(()),
        }
    }
}

/// What a response may still take.
struct Room {
    bytes: usize,
    records: usize,
}

/// Reads the ranges of a transaction into its response. Stops when no message can hold the response any more.
/// Errors: ReadBudgetExhausted as soon as it has more than `max_records`.
pub(super) fn read_into(
    response: &mut TxnResponse,
    ranges: Vec<DeferredRange>,
    max_records: usize,
) -> Result<(), Error> {
    let mut left = Room { bytes: limits::MAX_RESPONSE_BYTES, records: max_records };
    fill(response, &mut ranges.into_iter(), &mut left)
}

fn fill(
    response: &mut TxnResponse,
    ranges: &mut impl Iterator<Item = DeferredRange>,
    left: &mut Room,
) -> Result<(), Error> {
    for op in &mut response.responses {
        match op {
            ResponseOp::Range(_, response) => {
                let Some(range) = ranges.next() else { break };
                *response = range.read();
                left.records =
                    left.records.checked_sub(response.kvs.len()).ok_or(Error::ReadBudgetExhausted)?;
                let Some(bytes) = left.bytes.checked_sub(least_bytes(response)) else {
                    ranges.for_each(drop);
                    break;
                };
                left.bytes = bytes;
            }
            ResponseOp::Txn(_, nested) => fill(nested, ranges, left)?,
            ResponseOp::Put(..) | ResponseOp::DeleteRange(..) => {}
        }
    }
    Ok(())
}

/// A lower bound of the encoded length.
fn least_bytes(response: &RangeResponse) -> usize {
    let value_bytes = |record: &KeyValue| if response.keys_only { 0 } else { record.value().len() };
    response.kvs.iter().map(|record| RECORD_BYTES + record.key().len() + value_bytes(record)).sum()
}
