//! The unread data of an HTTP/2 request.
//!
//! h2 queues what a handler does not read, and even a frame of one byte keeps a whole read buffer. So the task of the
//! request moves such data to a buffer of its own, which is charged. Flow control still counts it as unread.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::RecvStream;
use pin_project_lite::pin_project;

use crate::node::sharing::account::{Charge, guarded};
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::lock;
use crate::runtime::sync::Mutex;

/// A message up to this size is a part of the fixed charge of its request.
pub const SMALL_BYTES: usize = 4096;

/// The handler's end.
pub struct Inbox(Arc<Mutex<Shared>>);

/// The end of the task that polls the handler.
pub struct Collector(Weak<Mutex<Shared>>, ClientMemory);

struct Shared {
    stream: RecvStream,
    collected: Option<(Vec<u8>, Charge)>,
    /// The error that follows `collected`.
    failure: Option<h2::Error>,
    /// Whether the handler has read all data since the collector last looked.
    is_drained: bool,
}

pub fn inbox(stream: RecvStream, memory: ClientMemory) -> (Inbox, Collector) {
    let shared = Arc::new(Mutex::new(Shared { stream, collected: None, failure: None, is_drained: false }));
    let collector = Collector(Arc::downgrade(&shared), memory);
    (Inbox(shared), collector)
}

impl Inbox {
    pub fn poll_data(
        &self,
        memory: &ClientMemory,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, h2::Error>>> {
        let shared = &mut *lock(&self.0);
        let data = if let Some((data, charge)) = shared.collected.take() {
            guarded(data, charge)
        } else if let Some(error) = shared.failure.take() {
            return Poll::Ready(Some(Err(error)));
        } else {
            shared.is_drained = true;
            let Some(data) = ready!(shared.stream.poll_data(cx)).transpose()? else {
                return Poll::Ready(None);
            };
            shared.is_drained = false;
            match data.len() {
                ..=SMALL_BYTES => data,
                length => guarded(data, memory.require(length)),
            }
        };
        // The client may send more at once, because this data is charged.
        let _ = shared.stream.flow_control().release_capacity(data.len());
        Poll::Ready(Some(Ok(data)))
    }
}

pin_project! {
    /// The task of a request.
    pub struct Collecting<F> {
        #[pin]
        pub response: F,
        pub collector: Collector,
    }
}

impl<F: Future<Output = ()>> Future for Collecting<F> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = self.project();
        let response = this.response.poll(cx);
        if response.is_pending() {
            this.collector.collect(cx);
        }
        response
    }
}

impl Collector {
    /// Takes what the handler has left. More data wakes the task.
    fn collect(&self, cx: &mut Context<'_>) {
        let Some(shared) = self.0.upgrade() else { return };
        let shared = &mut *lock(&shared);
        if std::mem::take(&mut shared.is_drained) {
            return;
        }
        while shared.failure.is_none()
            && let Poll::Ready(Some(data)) = shared.stream.poll_data(cx)
        {
            match data {
                Ok(data) => {
                    let (buffer, charge) =
                        shared.collected.get_or_insert_with(|| (Vec::new(), self.1.require(0)));
                    let needed = buffer.len() + data.len();
                    if needed > buffer.capacity() {
                        let capacity = needed.next_power_of_two();
                        charge.require(capacity);
                        buffer.reserve_exact(capacity - buffer.len());
                    }
                    buffer.extend_from_slice(&data);
                }
                Err(error) => shared.failure = Some(error),
            }
        }
    }
}
