//! The unanswered appends of one replication stream, bounded by number and by bytes. So a slow link holds few entries
//! in the leader's memory.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, Stream, StreamExt};

use crate::runtime::channel::Pace;
use crate::runtime::{Instant, Runtime};

/// Unanswered appends beyond which entries wait to share one.
const EAGER_APPENDS: usize = 64;
/// The least and the most unanswered bytes. They limit what a distant member receives per round trip, and what a slow
/// disk receives per fsync.
const MIN_BYTES: u64 = 8 << 20;
const MAX_BYTES: u64 = 64 << 20;
const MEMORY_PART: u64 = 128;
/// Bytes of a backlog that are encoded before heartbeats and keep-alives get their turn, and the pause for that. A yield
/// would not do, because each reply that is ready polls the pipeline again.
const TURN_BYTES: usize = 4 << 20;
const TURN_PAUSE: Duration = Duration::from_millis(1);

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
    /// Sent since the last pause, or since the last time that there was nothing to send.
    turn_bytes: usize,
    next_turn: Instant,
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
        let (appends, next_turn) = (Some(appends), Instant(0));
        Pipeline { appends, replies, bytes: 0, max_bytes, pace, turn_bytes: 0, next_turn, pause: None }
    }

    /// Sends appends while the bounds allow it.
    fn send(&mut self, cx: &mut Context<'_>) {
        while let Some(next) = self.pace.next().filter(|_| self.bytes < self.max_bytes) {
            let (now, next) = (R::now(), next.max(self.next_turn));
            if next > now && self.pause.insert(Box::pin(R::sleep_until(next))).as_mut().poll(cx).is_pending()
            {
                return;
            }
            let Some(appends) = &mut self.appends else { return };
            match appends.poll_next_unpin(cx) {
                Poll::Pending => {
                    self.turn_bytes = 0;
                    return;
                }
                Poll::Ready(None) => self.appends = None,
                Poll::Ready(Some((size, reply))) => {
                    self.bytes += size;
                    self.pace.begin(now);
                    self.turn_bytes += size;
                    if self.turn_bytes >= knob!(TURN_BYTES, 500) {
                        (self.turn_bytes, self.next_turn) = (0, R::now() + TURN_PAUSE);
                    }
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

    #[test]
    fn a_backlog_is_sent_in_turns_although_replies_are_ready() {
        block_on(async {
            let append = |_| (TURN_BYTES / 4, std::future::ready(TestRuntime::now()));
            let appends = futures_util::stream::iter(0..10).map(append);
            let sent: Vec<Instant> = Pipeline::<TestRuntime, _, _>::new(appends, usize::MAX).collect().await;
            let turns = sent.chunk_by(|earlier, later| *later - *earlier < TURN_PAUSE);
            assert_eq!(turns.map(<[Instant]>::len).collect::<Vec<_>>(), [4, 4, 2]);
        });
    }
}
