//! The unanswered appends of one replication stream, bounded by number and by bytes. So a slow link holds few entries
//! in the leader's memory.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, Stream, StreamExt};

/// Maximum unanswered appends.
const MAX_APPENDS: usize = 64;
/// Size of the unanswered appends after which no more are sent.
const MAX_BYTES: usize = 8 * 1024 * 1024;

/// Waits for the replies to appends, in order. `S` yields each append's size and the future of its reply.
pub struct Pipeline<S, F: Future> {
    /// `None` after its end.
    appends: Option<S>,
    replies: FuturesOrdered<futures_util::future::Map<F, SizedReply<F::Output>>>,
    /// Total size of the appends in `replies`.
    bytes: usize,
}

type SizedReply<T> = Box<dyn FnOnce(T) -> (usize, T) + Send>;

impl<S, F> Pipeline<S, F>
where
    S: Stream<Item = (usize, F)> + Unpin,
    F: Future,
{
    pub fn new(appends: S) -> Self {
        Pipeline { appends: Some(appends), replies: FuturesOrdered::new(), bytes: 0 }
    }

    /// Sends appends while the bounds allow it.
    fn send(&mut self, cx: &mut Context<'_>) {
        while self.replies.len() < MAX_APPENDS && self.bytes < MAX_BYTES {
            let Some(appends) = &mut self.appends else { return };
            match appends.poll_next_unpin(cx) {
                Poll::Pending => return,
                Poll::Ready(None) => self.appends = None,
                Poll::Ready(Some((size, reply))) => {
                    self.bytes += size;
                    let sized: SizedReply<F::Output> = Box::new(move |reply| (size, reply));
                    self.replies.push_back(reply.map(sized));
                }
            }
        }
    }
}

impl<S, F> Stream for Pipeline<S, F>
where
    S: Stream<Item = (usize, F)> + Unpin,
    F: Future,
{
    type Item = F::Output;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<F::Output>> {
        self.send(cx);
        match self.replies.poll_next_unpin(cx) {
            Poll::Ready(Some((size, reply))) => {
                self.bytes -= size;
                assert!(self.bytes == 0 || !self.replies.is_empty(), "only unanswered appends count");
                Poll::Ready(Some(reply))
            }
            Poll::Ready(None) if self.appends.is_none() => Poll::Ready(None),
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }
}

impl<S, F: Future> Unpin for Pipeline<S, F> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_appends_wait_for_earlier_replies() {
        let (mut senders, mut appends) = (Vec::new(), Vec::new());
        for size in [MAX_BYTES / 2, MAX_BYTES / 2, 1] {
            let (sender, receiver) = crate::runtime::channel::oneshot::channel();
            senders.push(sender);
            appends.push((size, receiver));
        }
        let mut pipeline = Pipeline::new(futures_util::stream::iter(appends));
        assert!(pipeline.next().now_or_never().is_none());
        assert_eq!(pipeline.replies.len(), 2, "the third append waits");
        for (number, sender) in senders.into_iter().enumerate() {
            sender.send(number).expect("the reply is awaited");
            assert_eq!(pipeline.next().now_or_never(), Some(Some(Ok(number))));
        }
        assert_eq!(pipeline.next().now_or_never(), Some(None));
    }
}
