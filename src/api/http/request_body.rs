//! The body of a request over any transport, and through it the memory of its connection.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body, Frame};
use http_body_util::BodyExt;
use http_body_util::combinators::BoxBody;

use super::h1_unread::Lent;
use super::inbox::Inbox;
use crate::node::sharing::budgets::ClientMemory;

pub type BodyError = Box<dyn Error + Send + Sync>;

/// Returns an error if the client cancels the request or disconnects. HTTP/2 trailers are ignored. Data that is
/// larger than a read buffer stays charged until it is freed.
pub struct RequestBody {
    source: Source,
    memory: ClientMemory,
}

pub(super) enum Source {
    Http1(Lent),
    Http2(Inbox),
    Converted(BoxBody<Bytes, BodyError>),
}

impl RequestBody {
    pub(super) fn new(source: Source, memory: ClientMemory) -> Self {
        RequestBody { source, memory }
    }

    /// A body that is made from another one of the same connection.
    pub fn converted(
        body: impl Body<Data = Bytes, Error = BodyError> + Send + Sync + 'static,
        memory: ClientMemory,
    ) -> Self {
        RequestBody { source: Source::Converted(body.boxed()), memory }
    }

    pub fn memory(&self) -> &ClientMemory {
        &self.memory
    }

    /// The number of the connection.
    pub fn connection(&self) -> u64 {
        self.memory.origin().connection
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = self.get_mut();
        match &mut this.source {
            Source::Http1(body) => body.poll_frame(cx).map_err(Into::into),
            Source::Http2(inbox) => inbox.poll_data(&this.memory, cx).map_ok(Frame::data).map_err(Into::into),
            Source::Converted(body) => Pin::new(body).poll_frame(cx),
        }
    }
}
