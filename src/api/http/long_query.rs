//! Long queries of HTTP/1.1 requests, which hyper does not get to see. Clients of the v2 API put the expected value of a
//! compare-and-swap there. Go accepts 1 MiB of it, but a `Uri` holds only 64 KiB, and hyper's buffer is not charged.

use bytes::Bytes;

use crate::node::sharing::account::{Charge, guarded};
use crate::node::sharing::budgets::ClientMemory;
use crate::types::Error;

/// How the requests begin that can have one.
const STARTS: [&[u8]; 2] = [b"PUT /v2/keys/", b"DELETE /v2/keys/"];
/// The length of the longest of them.
pub(super) const START_BYTES: usize = STARTS[1].len();
const MAX_BYTES: usize = 1 << 20;
/// A query that ends within this many bytes of one read stays in its request.
const SHORT_BYTES: usize = 1024;
/// The query in its growing buffer, decoded, and in the command and its encoding.
const COPIES: usize = 6;

/// The extension of a request whose own query is left empty. Errors: RequestTooLarge, TooManyRequests.
#[derive(Clone)]
pub struct LongQuery(pub Result<Bytes, Error>);

/// A long query that is still arriving.
pub(super) struct Arriving(Result<(Vec<u8>, Charge), Error>);

impl Arriving {
    /// `None` if the query at the start of `received` stays in the request that began with `start`.
    pub fn begin(start: &[u8], received: &[u8], memory: &ClientMemory) -> Option<Arriving> {
        let is_long = || query_length(received).is_none_or(|length| length >= knob!(SHORT_BYTES, 20));
        (STARTS.iter().any(|it| start.starts_with(it)) && is_long())
            .then(|| Arriving(Ok((Vec::new(), memory.require(0)))))
    }

    /// Takes the part of `received` that belongs to the query, and returns its length.
    pub fn extend(&mut self, received: &[u8], memory: &ClientMemory) -> usize {
        let more = &received[..query_length(received).unwrap_or(received.len())];
        let Ok((query, charge)) = &mut self.0 else { return more.len() };
        let fits = query.len() + more.len() <= MAX_BYTES;
        match if fits { memory.reserve(COPIES * more.len()) } else { Err(Error::RequestTooLarge) } {
            Ok(reserved) => {
                charge.merge(reserved);
                query.extend_from_slice(more);
            }
            Err(error) => self.0 = Err(error),
        }
        more.len()
    }

    pub fn finish(self) -> LongQuery {
        LongQuery(self.0.map(|(query, charge)| guarded(query, charge)))
    }
}

fn query_length(bytes: &[u8]) -> Option<usize> {
    bytes.iter().position(|byte| *byte <= b' ')
}
