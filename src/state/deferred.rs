//! The ranges of an applied transaction, which only the member that responds to the client reads.

use super::Applied;
use crate::state::mvcc::DeferredRange;
use crate::types::{
    Error, KeyValue, RangeResponse, Reads, Response, ResponseOp, Steps, TxnResponse, Unread, limits,
};

/// Least length of an encoded record besides its key and value.
const RECORD_BYTES: usize = 8;

impl Applied {
    /// Reads the ranges into the response.
    pub fn read_ranges(&mut self) {
        let read = self.read_ranges_within(usize::MAX, Reads::Blocking, &mut Steps::unlimited());
        read.unwrap_or_else(|unread| panic!("{unread}")).expect("no response has that many records");
    }

    /// The same, but fails if a sort needs a value that `reads` does not get. It can be repeated then, and
    /// if `steps` end. Errors: ReadBudgetExhausted if the response has more than `max_records`.
    pub(crate) fn read_ranges_within(&mut self, max_records: usize, reads: Reads, steps: &mut Steps) -> Read {
        let read = match &mut self.response {
            Ok(Response::Txn(response)) => read_into(response, &self.ranges, max_records, reads, steps)?,
            _ => Ok(()),
        };
        if !steps.is_spent() {
            self.ranges = Vec::new();
        }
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

/// Reads the ranges of a transaction into its response. Stops when no message can hold the response any more, or
/// `steps` end. Errors: ReadBudgetExhausted as soon as it has more than `max_records`.
pub(super) fn read_into(
    response: &mut TxnResponse,
    ranges: &[DeferredRange],
    max_records: usize,
    reads: Reads,
    steps: &mut Steps,
) -> Read {
    let mut left = Room { bytes: limits::MAX_RESPONSE_BYTES, records: max_records };
    let mut responses = Vec::with_capacity(ranges.len());
    collect_ranges(response, &mut responses);
    for (response, range) in responses.into_iter().zip(ranges) {
        *response = range.try_read(reads, steps)?;
        if steps.is_spent() {
            break;
        }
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
