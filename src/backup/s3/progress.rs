//! A request times out when no bytes move, however long it takes.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use object_store::client::{HttpError, HttpErrorKind, HttpRequestBody};

use crate::runtime::{Runtime, timeout};

/// Time without progress after which a request fails.
const STALL: Duration = Duration::from_secs(60);
/// Time between two looks at an upload.
const LOOK: Duration = Duration::from_secs(5);
/// The steps in which an upload's progress shows.
const STEP_BYTES: usize = 16 * 1024;
/// Sockets and proxies take up to this much of an upload at once. Their progress cannot be seen from here, so they get
/// the time that it takes at one step per second.
const BUFFERED_BYTES: u64 = 8 * 1024 * 1024;

fn stalled() -> HttpError {
    HttpError::new(
        HttpErrorKind::Timeout,
        io::Error::new(io::ErrorKind::TimedOut, "the transfer timed out without progress"),
    )
}

/// The bytes of a request that its connection has taken.
#[derive(Clone, Default)]
pub(super) struct Sent(Arc<AtomicU64>);

impl Sent {
    pub fn count(&self, body: HttpRequestBody) -> Upload {
        Upload { left: body.content_length(), body, rest: Bytes::new(), sent: self.clone() }
    }

    /// Waits for the head of the response as long as the upload advances.
    pub async fn response<R: Runtime, T>(
        &self,
        sending: impl Future<Output = Result<T, HttpError>>,
    ) -> Result<T, HttpError> {
        let (mut sending, mut seen, mut since) = (pin!(sending), 0, R::now());
        loop {
            if let Some(response) = timeout::<R, _>(LOOK, sending.as_mut()).await {
                return response;
            }
            let sent = self.0.load(Ordering::Relaxed);
            if std::mem::replace(&mut seen, sent) != sent {
                since = R::now();
            }
            if R::now() - since >= STALL + Duration::from_secs(sent.min(BUFFERED_BYTES) / STEP_BYTES as u64) {
                return Err(stalled());
            }
        }
    }
}

/// The body of a request, in small frames.
pub(super) struct Upload {
    body: HttpRequestBody,
    /// The part of the body's last frame that was not sent yet.
    rest: Bytes,
    left: usize,
    sent: Sent,
}

impl Body for Upload {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        let upload = self.get_mut();
        while upload.rest.is_empty() {
            match ready!(Pin::new(&mut upload.body).poll_frame(context)) {
                Some(Ok(frame)) => upload.rest = frame.into_data().unwrap_or_default(),
                end => return Poll::Ready(end),
            }
        }
        let step = upload.rest.split_to(upload.rest.len().min(STEP_BYTES));
        upload.left -= step.len();
        upload.sent.0.fetch_add(step.len() as u64, Ordering::Relaxed);
        Poll::Ready(Some(Ok(Frame::data(step))))
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left as u64)
    }
}

/// Reads the body of a response, which may have `limit` bytes, as long as it advances.
pub(super) async fn download<R: Runtime, B>(mut body: B, limit: usize) -> Result<Vec<u8>, HttpError>
where
    B: Body<Data = Bytes, Error: std::error::Error + Send + Sync + 'static> + Unpin,
{
    let mut content = Vec::new();
    while let Some(frame) = timeout::<R, _>(STALL, body.frame()).await.ok_or_else(stalled)? {
        let frame = frame.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error))?;
        let data = frame.into_data().unwrap_or_default();
        if content.len() + data.len() > limit {
            let reason = format!("the answer is longer than {limit} bytes");
            return Err(HttpError::new(HttpErrorKind::Decode, io::Error::other(reason)));
        }
        content.extend_from_slice(&data);
    }
    Ok(content)
}

#[cfg(test)]
mod tests {
    use futures_util::{StreamExt, stream};
    use http_body_util::StreamBody;

    use super::*;
    use crate::tests::{TestRuntime, block_on};

    #[test]
    fn a_download_may_be_slow_but_not_stand_still() {
        let with_pauses = |seconds: u64| {
            let frames = stream::iter(0..4).then(move |_| async move {
                TestRuntime::sleep(Duration::from_secs(seconds)).await;
                io::Result::Ok(Frame::data(Bytes::from_static(b"x")))
            });
            let body = StreamBody::new(Box::pin(frames));
            block_on(download::<TestRuntime, _>(body, 4)).map(|it| it.len()).map_err(|error| error.kind())
        };
        assert_eq!([with_pauses(59), with_pauses(61)], [Ok(4), Err(HttpErrorKind::Timeout)]);
    }

    #[test]
    fn an_upload_may_be_slow_but_not_stand_still() {
        let with_pauses = |seconds: u64| {
            let sent = Sent::default();
            let mut upload = sent.count(vec![0; 4 * STEP_BYTES].into());
            let sending = async {
                while upload.frame().await.is_some() {
                    TestRuntime::sleep(Duration::from_secs(seconds)).await;
                }
                Ok(upload.is_end_stream())
            };
            block_on(sent.response::<TestRuntime, _>(sending)).map_err(|error| error.kind())
        };
        assert_eq!([with_pauses(59), with_pauses(90)], [Ok(true), Err(HttpErrorKind::Timeout)]);
    }
}
