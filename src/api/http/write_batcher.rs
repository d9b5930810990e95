//! Batches the small writes of many connections.
//!
//! One committed log entry may complete requests on a hundred connections. Each connection's task would make
//! its system call between the work of other tasks, which costs more than the same calls in a row.
//! So a small write stays in its connection's buffer until the tasks that are ready
//! have run, or until [`BATCH_CONNECTIONS`] connections have buffered writes. Then all buffers are written
//! one after the other.
//!
//! Backpressure applies as usual, and the next call returns any write error. Large writes are not buffered.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::runtime::channel::Notify;
use crate::runtime::lock;
use crate::runtime::sync::Mutex;

/// Number of connections with buffered writes at which a batch is written at once.
const BATCH_CONNECTIONS: usize = 50;
/// Largest buffer of a connection.
const MAX_BUFFER_BYTES: usize = 4096;
/// Largest capacity that an empty buffer keeps.
const MAX_IDLE_BYTES: usize = 512;

/// Writes the buffers of its connections in batches. [`WriteBatcher::run`] must run as a task.
pub struct WriteBatcher<S> {
    /// The connections with buffered writes, in the order of their first write.
    batch: Mutex<Vec<SharedConnection<S>>>,
    /// Notified when the batch gets its first connection.
    batch_started: Notify,
}

type SharedConnection<S> = Arc<Mutex<Connection<S>>>;

struct Connection<S> {
    stream: S,
    /// Written by the connection's task, and not yet accepted by the socket.
    buffer: Vec<u8>,
    /// Whether the connection is in the current batch.
    is_in_batch: bool,
    /// A write error of the last batch, for the next call.
    error: Option<io::Error>,
    /// The task that wrote last. Only one task writes, flushes and shuts down at a time.
    writer: Option<Waker>,
}

/// A stream whose small writes go through a [`WriteBatcher`].
pub struct BatchedStream<S> {
    connection: SharedConnection<S>,
    batcher: Arc<WriteBatcher<S>>,
}

impl<S: AsyncWrite + Unpin> WriteBatcher<S> {
    pub fn new() -> Arc<Self> {
        Arc::new(WriteBatcher { batch: Mutex::default(), batch_started: Notify::new() })
    }

    /// Wraps `stream` so that its small writes are batched.
    pub fn stream(self: &Arc<Self>, stream: S) -> BatchedStream<S> {
        let connection =
            Connection { stream, buffer: Vec::new(), is_in_batch: false, error: None, writer: None };
        BatchedStream { connection: Arc::new(Mutex::new(connection)), batcher: Arc::clone(self) }
    }

    /// Writes each batch after the tasks that were ready when it started.
    pub async fn run(&self) -> Infallible {
        loop {
            self.batch_started.notified().await;
            self.write_batch();
        }
    }

    fn add_to_batch(&self, connection: SharedConnection<S>) {
        let mut batch = lock(&self.batch);
        batch.push(connection);
        let count = batch.len();
        drop(batch);
        match count {
            1 => self.batch_started.notify_one(),
            BATCH_CONNECTIONS.. => self.write_batch(),
            _ => {}
        }
    }

    fn write_batch(&self) {
        for connection in lock(&self.batch).drain(..) {
            lock(&connection).write_in_batch();
        }
    }
}

impl<S: AsyncWrite + Unpin> Connection<S> {
    /// Returns a write error of the last batch, once.
    fn check(&mut self) -> io::Result<()> {
        self.error.take().map_or(Ok(()), Err)
    }

    /// Whether `length` more bytes may be buffered. Not while the socket has accepted only a part of a batch:
    /// the connection then waits for the socket.
    fn can_buffer(&self, length: usize) -> bool {
        (self.is_in_batch || self.buffer.is_empty()) && self.buffer.len() + length <= MAX_BUFFER_BYTES
    }

    /// Remembers the task that writes. Returns true if the connection has to be added to the batch.
    fn join_batch(&mut self, writer: &Waker) -> bool {
        match &mut self.writer {
            Some(known) => known.clone_from(writer),
            none => *none = Some(writer.clone()),
        }
        !std::mem::replace(&mut self.is_in_batch, true)
    }

    /// Writes the buffer to the socket.
    fn poll_write_buffer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut written = 0;
        let result = loop {
            if written == self.buffer.len() {
                break Poll::Ready(Ok(()));
            }
            match Pin::new(&mut self.stream).poll_write(cx, &self.buffer[written..]) {
                Poll::Ready(Ok(0)) => break Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Poll::Ready(Ok(count)) => written += count,
                Poll::Ready(Err(error)) => break Poll::Ready(Err(error)),
                Poll::Pending => break Poll::Pending,
            }
        };
        self.buffer.drain(..written);
        if self.buffer.is_empty() && self.buffer.capacity() > MAX_IDLE_BYTES {
            self.buffer = Vec::new();
        }
        result
    }

    /// Writes the buffer on behalf of the connection's task: the socket wakes that task when it accepts more.
    fn write_in_batch(&mut self) {
        self.is_in_batch = false;
        let Some(writer) = self.writer.take() else { return };
        let mut cx = Context::from_waker(&writer);
        let written = match self.poll_write_buffer(&mut cx) {
            // An encrypted stream may hold back what the socket did not accept.
            Poll::Ready(Ok(())) => Pin::new(&mut self.stream).poll_flush(&mut cx),
            other => other,
        };
        if let Poll::Ready(Err(error)) = written {
            self.buffer = Vec::new();
            self.error = Some(error);
            writer.wake_by_ref();
        }
        self.writer = Some(writer);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for BatchedStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.connection).stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for BatchedStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut connection = lock(&self.connection);
        connection.check()?;
        let length = buffers.iter().map(|buffer| buffer.len()).sum();
        if !connection.can_buffer(length) {
            ready!(connection.poll_write_buffer(cx))?;
            return Pin::new(&mut connection.stream).poll_write_vectored(cx, buffers);
        }
        buffers.iter().for_each(|buffer| connection.buffer.extend_from_slice(buffer));
        let is_new = connection.join_batch(cx.waker());
        drop(connection);
        if is_new {
            self.batcher.add_to_batch(Arc::clone(&self.connection));
        }
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        lock(&self.connection).stream.is_write_vectored()
    }

    /// A connection in a batch counts as flushed, because the batcher writes its buffer.
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut connection = lock(&self.connection);
        connection.check()?;
        if connection.is_in_batch {
            return Poll::Ready(Ok(()));
        }
        ready!(connection.poll_write_buffer(cx))?;
        Pin::new(&mut connection.stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut connection = lock(&self.connection);
        connection.check()?;
        ready!(connection.poll_write_buffer(cx))?;
        Pin::new(&mut connection.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests;
