//! The buffer in which a message is put together, whatever its transport and encoding.
//!
//! Nothing is allocated for bytes that a client only announces. The buffer is charged to the request budget before it
//! grows, and the message until it is freed. While it is incomplete, it times out and gives way to other clients.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use tonic::Status;

use super::status::status;
use crate::api::http::door::{REQUEST_BYTES, SMALL_BYTES};
use crate::node::sharing::Origin;
use crate::node::sharing::account::guarded;
use crate::node::sharing::budget::{Permit, Revoked};
use crate::node::sharing::budgets::ClientMemory;

pub struct RequestBuffer {
    memory: ClientMemory,
    origin: Origin,
    bytes: Vec<u8>,
    /// `None` for a small message that has not had to wait.
    charge: Option<Box<(Permit, Revoked)>>,
}

impl RequestBuffer {
    pub fn new(memory: &ClientMemory, origin: Origin) -> Self {
        RequestBuffer { memory: memory.clone(), origin, bytes: Vec::new(), charge: None }
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn bytes_mut(&mut self) -> &mut [u8] {
        &mut self.bytes
    }

    /// Appends to a message of at most `max_bytes`. Errors: TooManyRequests, Timeout.
    pub fn extend(&mut self, data: &[u8], max_bytes: usize) -> Result<(), Status> {
        let needed = self.bytes.len() + data.len();
        assert!(needed <= max_bytes, "the caller enforces the size of a message");
        if needed > self.bytes.capacity() {
            // At most twice what has arrived.
            self.reserve(needed.max(2 * self.bytes.len()).min(max_bytes))?;
        }
        self.bytes.extend_from_slice(data);
        Ok(())
    }

    /// Makes space for `length` bytes in all, which `write` appends. Errors as [`RequestBuffer::extend`].
    pub fn fill(&mut self, length: usize, write: impl FnOnce(&mut Vec<u8>)) -> Result<(), Status> {
        self.reserve(length)?;
        write(&mut self.bytes);
        assert_eq!(self.bytes.len(), length, "what is written was charged");
        Ok(())
    }

    fn reserve(&mut self, capacity: usize) -> Result<(), Status> {
        if capacity > SMALL_BYTES || self.charge.is_some() {
            self.charge(capacity)?;
        }
        self.bytes.reserve_exact(capacity - self.bytes.len());
        Ok(())
    }

    fn charge(&mut self, capacity: usize) -> Result<&mut Revoked, Status> {
        let bytes = REQUEST_BYTES + capacity;
        let (permit, revoked) = match &mut self.charge {
            Some(charge) => &mut **charge,
            none => {
                let charge = self.memory.request_budget().take(self.origin, bytes).map_err(status)?;
                return Ok(&mut none.insert(Box::new(charge)).1);
            }
        };
        permit.grow(bytes).map_err(|error| status(revoked.try_recv().unwrap_or(error)))?;
        Ok(revoked)
    }

    /// For a request that waits for more data and holds `more_bytes` elsewhere. Completes with the refusal if the
    /// budget is exhausted or the time for the request is over.
    pub fn poll_refused(&mut self, more_bytes: usize, cx: &mut Context<'_>) -> Poll<Status> {
        match self.charge(self.bytes.capacity() + more_bytes) {
            Ok(revoked) => {
                Pin::new(revoked).poll(cx).map(|reason| status(reason.expect("the permit is held")))
            }
            Err(refused) => Poll::Ready(refused),
        }
    }

    /// Takes the complete message. Errors: TooManyRequests if it had to give way.
    pub fn finish(&mut self) -> Result<Bytes, Status> {
        let bytes = std::mem::take(&mut self.bytes);
        let Some(charge) = self.charge.take().filter(|_| bytes.capacity() > SMALL_BYTES) else {
            return Ok(bytes.into());
        };
        charge.0.keep().map_err(status)?;
        Ok(guarded(bytes, charge.0))
    }

    /// Frees the buffer for the next message.
    pub fn clear(&mut self) {
        (self.bytes, self.charge) = Default::default();
    }
}
