//! Discards what a handler has left of an HTTP/1.1 request's body. hyper would close the connection, and a client that is
//! still sending would get a broken pipe in place of its refusal.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use http::{Request, header};
use http_body::{Body, Frame};
use hyper::body::Incoming;

use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock};

/// After this long without data, the connection ends.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Where a connection gets the body of its current request back.
#[derive(Clone, Default)]
pub struct Unread(Arc<Mutex<Option<Incoming>>>);

/// The body of a request while its handler has it.
pub struct Lent {
    /// `None` at its end.
    body: Option<Incoming>,
    /// False while the client waits for `100 Continue`, which the first poll sends.
    is_coming: bool,
    unread: Unread,
}

impl Unread {
    pub fn lend(&self, request: Request<Incoming>) -> Request<Lent> {
        let is_coming = !request.headers().contains_key(header::EXPECT);
        request.map(|body| Lent { body: Some(body), is_coming, unread: self.clone() })
    }

    /// Discards what has arrived, and waits for more until `timer` fires. Then hyper ends the connection.
    pub fn discard<R: Runtime>(&self, timer: &mut Option<Pin<Box<R::Sleep>>>, cx: &mut Context<'_>) {
        let mut unread = lock(&self.0);
        while let Some(body) = &mut *unread {
            match Pin::new(body).poll_frame(cx) {
                Poll::Ready(Some(Ok(_))) => {}
                Poll::Pending
                    if timer
                        .get_or_insert_with(|| Box::pin(R::sleep(MAX_PAUSE)))
                        .poll_unpin(cx)
                        .is_pending() =>
                {
                    return;
                }
                _ => {
                    *unread = None;
                    cx.waker().wake_by_ref();
                }
            }
            *timer = None;
        }
    }
}

impl Lent {
    pub fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        self.is_coming = true;
        let frame = ready!(Pin::new(body).poll_frame(cx));
        self.body.take_if(|_| frame.is_none());
        Poll::Ready(frame)
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        if let Some(body) = self.body.take_if(|body| self.is_coming && !body.is_end_stream()) {
            *lock(&self.unread.0) = Some(body);
        }
    }
}
