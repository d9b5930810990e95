//! A stream whose first bytes were read to detect the protocol, and are read again.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::forward_writes::forward_writes;

/// Returns `first_bytes` before the rest of `stream`.
pub struct Rewind<S> {
    stream: S,
    first_bytes: Bytes,
}

impl<S> Rewind<S> {
    pub fn new(stream: S, first_bytes: Bytes) -> Self {
        Rewind { stream, first_bytes }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Rewind<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.first_bytes.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buffer);
        }
        let length = self.first_bytes.len().min(buffer.remaining());
        buffer.put_slice(&self.first_bytes[..length]);
        self.first_bytes.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Rewind<S> {
    forward_writes!(stream);
}
