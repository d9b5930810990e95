//! The one way from a connection to its handler and back. A handler needs a [`RequestBody`], and the first one of a
//! request is made here, so no transport can skip these charges.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::FutureExt;
use http::{HeaderMap, Request, Response};
use http_body::{Body, Frame, SizeHint};

use super::handler::Handler;
pub use super::inbox::SMALL_BYTES;
use super::paid::Prepaid;
use super::request_body::{RequestBody, Source};
use crate::node::sharing::account::{Charge, guarded};
use crate::node::sharing::budgets::ClientMemory;
use crate::types::Error;

/// Largest size of all headers of a request.
pub const MAX_HEAD_BYTES: usize = 16 * 1024;
/// Approximate memory of a request with a small head, message and response: its task and its stream.
pub const REQUEST_BYTES: usize = 8 * 1024;
/// A head up to this size in memory is a part of [`REQUEST_BYTES`].
const SMALL_HEAD_BYTES: usize = 4096;
/// Approximate memory of a header besides its name and value.
const HEADER_BYTES: usize = 128;
/// Approximate memory of a queued frame besides its data.
pub const FRAME_OVERHEAD_BYTES: usize = 256;

/// An extension of a response whose charge also covers the gateway's copies, as a message and as JSON.
#[derive(Clone, Copy, Default)]
pub struct PrepaidJson {
    /// A message whose charge would exceed this comes in parts, which pay only for themselves.
    pub max_bytes: usize,
}

impl PrepaidJson {
    /// The charge, as a multiple of the message.
    pub const FACTOR: usize = 3;

    /// The part of a message's charge that is left for the copies.
    pub fn credit(self, message_bytes: usize) -> usize {
        if message_bytes * Self::FACTOR <= self.max_bytes { message_bytes * (Self::FACTOR - 1) } else { 0 }
    }
}

/// The memory of headers, with the copy of a token that a handler keeps.
pub fn head_bytes(headers: &HeaderMap) -> usize {
    headers.iter().map(|(name, value)| HEADER_BYTES + name.as_str().len() + 2 * value.len()).sum()
}

/// Passes a request to `handler`. Errors: TooManyRequests if its connection must begin no further work.
pub(super) fn enter<H: Handler>(
    handler: H,
    memory: &ClientMemory,
    request: Request<Source>,
) -> Result<impl Future<Output = Response<ChargedBody<H::ResponseBody>>> + Send + use<H>, Error> {
    memory.note_request();
    let path = request.uri().path_and_query().map_or(0, |path| path.as_str().len());
    let head = memory.reserve((2 * path + head_bytes(request.headers())).saturating_sub(SMALL_HEAD_BYTES))?;
    let memory = memory.clone();
    let response = handler.handle(request.map(|source| RequestBody::new(source, memory.clone())));
    Ok(response.map(move |mut response| {
        let memory = response.extensions_mut().remove::<Prepaid>().is_none().then_some(memory);
        response.map(|body| ChargedBody { body, memory, is_first: true, is_refused: false, _head: head })
    }))
}

/// A response whose data is charged until the socket has accepted it.
pub struct ChargedBody<B> {
    body: B,
    /// `None` if it is [`Prepaid`].
    memory: Option<ClientMemory>,
    is_first: bool,
    is_refused: bool,
    _head: Charge,
}

impl<B: Body<Data = Bytes> + Unpin> Body for ChargedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let this = self.get_mut();
        if this.is_refused {
            return Poll::Pending;
        }
        let frame = ready!(Pin::new(&mut this.body).poll_frame(cx));
        let (Some(memory), Some(Ok(next))) = (&this.memory, &frame) else { return Poll::Ready(frame) };
        let length = next.data_ref().map_or(0, Bytes::len);
        if std::mem::take(&mut this.is_first) && length <= SMALL_BYTES || length == 0 {
            return Poll::Ready(frame);
        }
        let Some(charge) = memory.grant(length + FRAME_OVERHEAD_BYTES) else {
            // The connection is closing. Other responses would be made before it has, so the data goes now.
            this.is_refused = true;
            return Poll::Pending;
        };
        Poll::Ready(frame).map_ok(|frame| frame.map_data(|data| guarded(data, charge)))
    }

    fn is_end_stream(&self) -> bool {
        !self.is_refused && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
