//! Response data that a budget has granted. Only a body of such data passes the door without a further charge, so a
//! response cannot merely claim to be paid for.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use http::Response;
use http_body::{Body, Frame};
use http_body_util::BodyExt;

use crate::node::sharing::account::{Charge, guarded};
use crate::node::sharing::budget::{Permit, Urgency};
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::Runtime;

/// Pauses between two attempts to get memory.
const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// The part of the transfer timeout for which a stream waits before others must give way. A burst of large events
/// fills the budget, but clients that read soon free it.
const PATIENCE_PART: u32 = 12;

/// Data that holds its charge until the socket has accepted it.
#[derive(Default)]
pub struct Paid(Bytes);

impl Paid {
    /// Allocates `length` bytes of `charge`, which `write` must not exceed.
    pub fn write(charge: Charge, length: usize, write: impl FnOnce(&mut Vec<u8>)) -> Paid {
        assert!(length <= charge.bytes(), "a buffer is charged before it is allocated");
        let mut buffer = Vec::with_capacity(length);
        write(&mut buffer);
        assert!(buffer.len() <= length, "a buffer does not outgrow its charge");
        Paid(guarded(buffer, charge))
    }

    /// Data that was made after `charge` was granted for it.
    pub fn by_charge(data: impl AsRef<[u8]> + Send + 'static, charge: Charge) -> Paid {
        Paid(guarded(data, charge))
    }

    /// A chunk of a response whose `permit` covers all that its stream can have unsent.
    pub fn by_permit(data: impl AsRef<[u8]> + Send + 'static, permit: Arc<Permit>) -> Paid {
        Paid(guarded(data, permit))
    }

    /// Also keeps `guard` until the data is sent.
    pub fn keeping(self, guard: impl Send + 'static) -> Paid {
        Paid(guarded(self.0, guard))
    }
}

impl Buf for Paid {
    fn remaining(&self) -> usize {
        self.0.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.0
    }

    fn advance(&mut self, count: usize) {
        self.0.advance(count);
    }
}

/// The extension by which the door knows such a response. Nothing outside this file can make one.
#[derive(Clone)]
pub(super) struct Prepaid(());

/// The response that `respond` makes of `body`.
pub fn paid<B: Body<Data = Paid>, T>(
    body: B,
    respond: impl FnOnce(PaidBody<B>) -> Response<T>,
) -> Response<T> {
    let mut response = respond(body.map_frame(|frame| frame.map_data(|paid| paid.0)));
    response.extensions_mut().insert(Prepaid(()));
    response
}

pub type PaidBody<B> = http_body_util::combinators::MapFrame<B, fn(Frame<Paid>) -> Frame<Bytes>>;

/// The same for a body of known length.
pub fn paid_whole<T>(data: Paid, respond: impl FnOnce(Bytes) -> Response<T>) -> Response<T> {
    let mut response = respond(data.0);
    response.extensions_mut().insert(Prepaid(()));
    response
}

/// Waits for `bytes` of the watch budget, for an event that cannot be refused. What `waiting` returns is kept meanwhile.
/// After `timeout` the connection is closed, so that its client resumes elsewhere.
pub async fn wait_for_charge<R: Runtime, G>(
    client: &ClientMemory,
    bytes: usize,
    timeout: Duration,
    waiting: impl FnOnce() -> G,
) -> Charge {
    let mut charge = client.watch_charge();
    if charge.resize(bytes, Urgency::Patient).is_ok() {
        return charge;
    }
    let (_waiting, began, mut pause) = (waiting(), R::now(), FIRST_PAUSE);
    loop {
        R::sleep(pause).await;
        pause = LONGEST_PAUSE.min(2 * pause);
        let waited = R::now() - began;
        let urgency = if waited < timeout / PATIENCE_PART { Urgency::Patient } else { Urgency::Fair };
        if charge.resize(bytes, urgency).is_ok() {
            return charge;
        }
        if waited >= timeout {
            client.evict();
        }
    }
}
