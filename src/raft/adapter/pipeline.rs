//! The unanswered appends of one replication stream, bounded by number and by bytes. So a slow link holds few entries
//! in the leader's memory.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, Stream, StreamExt};

use crate::runtime::Runtime;
use crate::runtime::channel::Pace;

/// Unanswered appends beyond which entries wait to share one.
const EAGER_APPENDS: usize = 64;
/// The least and the most unanswered bytes. They limit what a distant member receives per round trip, and what a slow
/// disk receives per fsync.
const MIN_BYTES: u64 = 8 << 20;
const MAX_BYTES: u64 = 64 << 20;
const MEMORY_PART: u64 = 128;

/// Size of the unanswered appends after which no more are sent.
pub fn max_bytes<R: Runtime>() -> usize {
    R::memory().map_or(0, |memory| memory.total_bytes / MEMORY_PART).clamp(MIN_BYTES, MAX_BYTES) as usize
}

/// Waits for the replies to appends, in order. `S` yields each append's size and the future of its reply.
pub struct Pipeline<R: Runtime, S, F: Future> {
    /// `None` after its end.
    appends: Option<S>,
    replies: FuturesOrdered<futures_util::future::Map<F, SizedReply<F::Output>>>,
    /// Total size of the appends in `replies`.
    bytes: usize,
    max_bytes: usize,
    pace: Pace,
    pause: Option<Pin<Box<R::Sleep>>>,
}

type SizedReply<T> = Box<dyn FnOnce(T) -> (usize, T) + Send>;

impl<R: Runtime, S, F> Pipeline<R, S, F>
where
    S: Stream<Item = (usize, F)> + Unpin,
    F: Future,
{
    pub fn new(appends: S, max_bytes: usize) -> Self {
        let (replies, pace) = (FuturesOrdered::new(), Pace::new(knob!(EAGER_APPENDS, 1)));
        Pipeline { appends: Some(appends), replies, bytes: 0, max_bytes, pace, pause: None }
    }

    /// Sends appends while the bounds allow it.
    fn send(&mut self, cx: &mut Context<'_>) {
        while let Some(next) = self.pace.next().filter(|_| self.bytes < self.max_bytes) {
            let now = R::now();
            if next > now && self.pause.insert(Box::pin(R::sleep_until(next))).as_mut().poll(cx).is_pending()
            {
                return;
            }
            let Some(appends) = &mut self.appends else { return };
            match appends.poll_next_unpin(cx) {
                Poll::Pending => return,
                Poll::Ready(None) => self.appends = None,
                Poll::Ready(Some((size, reply))) => {
                    self.bytes += size;
                    self.pace.begin(now);
                    let sized: SizedReply<F::Output> = Box::new(move |reply| (size, reply));
                    self.replies.push_back(reply.map(sized));
                }
            }
        }
    }
}

impl<R: Runtime, S, F> Stream for Pipeline<R, S, F>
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
                self.pace.end();
                assert!(self.bytes == 0 || !self.replies.is_empty(), "only unanswered appends count");
                Poll::Ready(Some(reply))
            }
            Poll::Ready(None) if self.appends.is_none() => Poll::Ready(None),
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }
}

impl<R: Runtime, S, F: Future> Unpin for Pipeline<R, S, F> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{TestRuntime, block_on};

    #[test]
    fn large_appends_wait_for_earlier_replies() {
        block_on(async {
            let (mut senders, mut appends) = (Vec::new(), Vec::new());
            for size in [500, 500, 1] {
                let (sender, receiver) = crate::runtime::channel::oneshot::channel();
                senders.push(sender);
                appends.push((size, receiver));
            }
            let mut pipeline = Pipeline::<TestRuntime, _, _>::new(futures_util::stream::iter(appends), 1000);
            assert!(pipeline.next().now_or_never().is_none());
            assert_eq!(pipeline.replies.len(), 2, "the third append waits");
            for (number, sender) in senders.into_iter().enumerate() {
                sender.send(number).expect("the reply is awaited");
                assert_eq!(pipeline.next().now_or_never(), Some(Some(Ok(number))));
            }
            assert_eq!(pipeline.next().now_or_never(), Some(None));
        });
    }
}
