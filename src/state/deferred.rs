//! The ranges of an applied transaction, which only the member that responds to the client reads.

use super::Applied;
use crate::mvcc::DeferredRange;
use crate::types::{
    Error, KeyValue, RangeResponse, Reads, Response, ResponseOp, TxnResponse, Unread, limits,
};

/// Least length of an encoded record besides its key and value.
const RECORD_BYTES: usize = 8;

impl Applied {
    /// Number of keys in the ranges that are not read yet, at most `max_keys`.
    pub fn count_unread_keys(&self, max_keys: usize) -> usize {
        self.ranges.iter().fold(0, |count, range| count + range.count_keys(max_keys - count))
    }

    /// Reads the ranges into the response.
    pub fn read_ranges(&mut self) {
        let read = self.read_ranges_within(usize::MAX, Reads::Blocking);
        read.unwrap_or_else(|unread| panic!("{unread}")).expect("no response has that many records");
    }

    /// The same, but fails if a sort needs a value that `reads` does not get, and can then be repeated. Errors:
    /// ReadBudgetExhausted if the response has more than `max_records`.
    pub(crate) fn read_ranges_within(&mut self, max_records: usize, reads: Reads) -> Read {
        let read = match &mut self.response {
            Ok(Response::Txn(response)) => read_into(response, &self.ranges, max_records, reads)?,
            _ => Ok(()),
        };
        self.ranges = Vec::new();
        Ok(read)
    }
}

/// The outcome for the client, unless a value is missing.
type Read = Result<Result<(), Error>, Unread>;

/// What a response may still take.
struct Room {
    bytes: usize,
    records: usize,
}

/// Reads the ranges of a transaction into its response. Stops when no message can hold the response any more.
/// Errors: ReadBudgetExhausted as soon as it has more than `max_records`.
pub(super) fn read_into(
    response: &mut TxnResponse,
    ranges: &[DeferredRange],
    max_records: usize,
    reads: Reads,
) -> Read {
    let mut left = Room { bytes: limits::MAX_RESPONSE_BYTES, records: max_records };
    let mut responses = Vec::with_capacity(ranges.len());
    collect_ranges(response, &mut responses);
    for (response, range) in responses.into_iter().zip(ranges) {
        *response = range.try_read(reads)?;
        let Some(records) = left.records.checked_sub(response.kvs.len()) else {
            return Ok(Err(Error::ReadBudgetExhausted));
        };
        let Some(bytes) = left.bytes.checked_sub(least_bytes(response)) else { break };
        left = Room { bytes, records };
    }
    Ok(Ok(()))
}

/// The responses of all ranges, in the order of execution.
fn collect_ranges<'a>(response: &'a mut TxnResponse, into: &mut Vec<&'a mut RangeResponse>) {
    for op in &mut response.responses {
        match op {
            ResponseOp::Range(_, response) => into.push(response),
            ResponseOp::Txn(_, nested) => collect_ranges(nested, into),
            ResponseOp::Put(..) | ResponseOp::DeleteRange(..) => {}
        }
    }
}

/// A lower bound of the encoded length.
fn least_bytes(response: &RangeResponse) -> usize {
    let value_bytes = |record: &KeyValue| if response.keys_only { 0 } else { record.value_len() };
    response.kvs.iter().map(|record| RECORD_BYTES + record.key().len() + value_bytes(record)).sum()
}
