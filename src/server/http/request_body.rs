//! The body of a request over HTTP/1.1 or HTTP/2.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::RecvStream;
use http_body::{Body, Frame};
use http_body_util::combinators::BoxBody;
use hyper::body::Incoming;

pub type BodyError = Box<dyn Error + Send + Sync>;

/// The body, with the number of its connection. Returns an error if the client cancels the request or disconnects.
/// HTTP/2 trailers are ignored.
pub enum RequestBody {
    Http1(Incoming, u64),
    Http2(RecvStream, u64),
    /// Made from the body of another request.
    Converted(BoxBody<Bytes, BodyError>, u64),
}

impl RequestBody {
    /// The number of the connection.
    pub fn connection(&self) -> u64 {
        match self {
            RequestBody::Http1(_, connection)
            | RequestBody::Http2(_, connection)
            | RequestBody::Converted(_, connection) => *connection,
        }
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let stream = match self.get_mut() {
            RequestBody::Http1(body, _) => return Pin::new(body).poll_frame(cx).map_err(Into::into),
            RequestBody::Converted(body, _) => return Pin::new(body).poll_frame(cx),
            RequestBody::Http2(stream, _) => stream,
        };
        Poll::Ready(match ready!(stream.poll_data(cx)) {
            Some(Ok(data)) => {
                // The client may send more at once, because readers charge what they hold.
                let _ = stream.flow_control().release_capacity(data.len());
                Some(Ok(Frame::data(data)))
            }
            Some(Err(error)) => Some(Err(error.into())),
            None => None,
        })
    }
}
