//! Takes long queries out of HTTP/1.1 requests before hyper parses them. Clients of the v2 API put the expected value of a
//! compare-and-swap there. Go accepts 1 MiB of it, but a `Uri` holds only 64 KiB, and hyper's buffer is not charged.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::Request;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::node::sharing::account::{Charge, guarded};
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::lock;
use crate::runtime::sync::Mutex;
use crate::types::Error;

/// How the requests begin that can have one. Their first bytes differ.
const STARTS: [&[u8]; 2] = [b"PUT /v2/keys/", b"DELETE /v2/keys/"];
const MAX_BYTES: usize = 1 << 20;
/// A query that ends within this many bytes of one read stays in its request.
const SHORT_BYTES: usize = 1024;
/// The query in its growing buffer, decoded, and in the command and its encoding.
const COPIES: usize = 6;

/// The extension of a request whose own query is left empty. Errors: RequestTooLarge, TooManyRequests.
#[derive(Clone)]
pub struct LongQuery(pub Result<Bytes, Error>);

enum Stage {
    /// The next byte begins a request.
    Idle,
    /// The request goes on with these bytes, or is of no interest.
    Start(&'static [u8]),
    Path,
    Query(Result<(Vec<u8>, Charge), Error>),
    Taken(LongQuery),
    /// All bytes pass until the response.
    Passing,
}

/// The state of one connection. Clones share it.
#[derive(Clone)]
pub(super) struct Queries(Arc<Mutex<Stage>>, ClientMemory);

impl Queries {
    pub fn new(memory: ClientMemory) -> Queries {
        Queries(Arc::new(Mutex::new(Stage::Idle)), memory)
    }

    /// Call this for each request before its body is read.
    pub fn begin<B>(&self, request: &mut Request<B>) {
        if let Stage::Taken(query) = std::mem::replace(&mut *lock(&self.0), Stage::Passing)
            && request.uri().query() == Some("")
        {
            request.extensions_mut().insert(query);
        }
    }

    /// Call this once the body is read, and no sooner: only then is the next read the start of a request.
    pub fn end(&self) {
        *lock(&self.0) = Stage::Idle;
    }

    /// Removes the part of a query from `bytes`, and returns how many are left.
    fn filter(&self, bytes: &mut [u8]) -> usize {
        let mut stage = lock(&self.0);
        for at in 0..bytes.len() {
            *stage = match (&mut *stage, bytes[at]) {
                (Stage::Taken(_) | Stage::Passing, _) => break,
                (Stage::Idle, byte) => {
                    STARTS.iter().find_map(|it| it.strip_prefix(&[byte])).map_or(Stage::Passing, Stage::Start)
                }
                (Stage::Start([last]), byte) if byte == *last => Stage::Path,
                (Stage::Start([next, rest @ ..]), byte) if byte == *next => Stage::Start(rest),
                (Stage::Start(_), _) | (Stage::Path, ..=b' ') => Stage::Passing,
                (Stage::Path, b'?')
                    if query_length(&bytes[at..]).is_some_and(|it| it <= knob!(SHORT_BYTES, 20)) =>
                {
                    Stage::Passing
                }
                (Stage::Path, b'?') => Stage::Query(Ok((Vec::new(), self.1.require(0)))),
                (Stage::Path, _) => Stage::Path,
                (Stage::Query(query), _) => {
                    let end = query_length(&bytes[at..]).map_or(bytes.len(), |length| at + length);
                    let query = std::mem::replace(query, Err(Error::Stopped))
                        .and_then(|it| self.extended(it, &bytes[at..end]));
                    *stage = match end < bytes.len() {
                        true => Stage::Taken(LongQuery(query.map(|(query, charge)| guarded(query, charge)))),
                        false => Stage::Query(query),
                    };
                    bytes.copy_within(end.., at);
                    return bytes.len() - (end - at);
                }
            };
        }
        bytes.len()
    }

    fn extended(
        &self,
        (mut query, mut charge): (Vec<u8>, Charge),
        more: &[u8],
    ) -> Result<(Vec<u8>, Charge), Error> {
        if query.len() + more.len() > MAX_BYTES {
            return Err(Error::RequestTooLarge);
        }
        charge.merge(self.1.reserve(COPIES * more.len())?);
        query.extend_from_slice(more);
        Ok((query, charge))
    }
}

fn query_length(bytes: &[u8]) -> Option<usize> {
    bytes.iter().position(|byte| *byte <= b' ')
}

/// A stream without the long queries.
pub(super) struct Filtered<S>(pub S, pub Queries);

impl<S: AsyncRead + Unpin> AsyncRead for Filtered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.0).poll_read(cx, buffer))?;
        let (is_end, left) =
            (buffer.filled().len() == before, self.1.filter(&mut buffer.filled_mut()[before..]));
        buffer.set_filled(before + left);
        if left > 0 || is_end {
            return Poll::Ready(Ok(()));
        }
        // An empty read would mean the end, and a loop would keep hyper from noticing its timeout.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Filtered<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
