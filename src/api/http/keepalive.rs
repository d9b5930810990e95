//! Server-side keepalive: pings idle clients and drops those that do not respond
//! (`--grpc-keepalive-interval`, `--grpc-keepalive-timeout`).

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use h2::{Ping, PingPong};

use crate::api::ServerOptions;
use crate::runtime::{Instant, Runtime};

/// The timeout passes in at least this many steps, and a step that ends late counts no more than one that ends on time.
/// Otherwise a pause of this machine could use up the timeout before the client's response has had a chance to arrive.
const TIMEOUT_STEPS: u32 = 4;

/// The time at which the client's last frame arrived, shared by the reader of the connection and its
/// [`Keepalive`].
#[derive(Clone)]
pub struct LastReceived(Arc<AtomicU64>);

impl LastReceived {
    /// No frame since the last [`LastReceived::take`].
    const NONE: u64 = u64::MAX;

    pub fn new() -> Self {
        LastReceived(Arc::new(AtomicU64::new(LastReceived::NONE)))
    }

    pub fn set(&self, now: Instant) {
        self.0.store(now.0, Ordering::Relaxed);
    }

    fn take(&self) -> Option<Instant> {
        let at = self.0.swap(LastReceived::NONE, Ordering::Relaxed);
        (at != LastReceived::NONE).then_some(Instant(at))
    }
}

/// Detects the death of one client.
pub struct Keepalive<R: Runtime> {
    interval: Duration,
    timeout: Duration,
    pings: PingPong,
    last_received: LastReceived,
    /// The first frame must arrive before this time. `None` once it has arrived.
    first_frame_deadline: Option<Instant>,
    /// Time of the last known frame, or of the start of the connection.
    active_at: Instant,
    /// What is left of the timeout once the timer fires, if no frame has arrived since the last ping.
    timeout_left: Option<Duration>,
    timer: Pin<Box<R::Sleep>>,
}

impl<R: Runtime> Keepalive<R> {
    /// A keepalive that sends `pings`. The reader of the connection must update `last_received`.
    pub fn new(pings: PingPong, last_received: LastReceived, options: &ServerOptions) -> Self {
        let interval = Duration::from_millis(options.keep_alive_interval_ms.max(1));
        let now = R::now();
        Keepalive {
            interval,
            timeout: Duration::from_millis(options.keep_alive_timeout_ms),
            pings,
            last_received,
            first_frame_deadline: Some(now + options.preface_timeout()),
            active_at: now,
            timeout_left: None,
            timer: Box::pin(R::sleep_until(now + interval.min(options.preface_timeout()))),
        }
    }

    /// Completes with the reason when the client is considered dead. A ping wakes the task that drives the connection.
    pub fn poll_dead(&mut self, cx: &mut Context<'_>) -> Poll<&'static str> {
        loop {
            ready!(self.timer.as_mut().poll(cx));
            let now = R::now();
            if let Some(received_at) = self.last_received.take() {
                self.active_at = received_at;
                self.first_frame_deadline = None;
                self.timeout_left = None;
            }
            if self.first_frame_deadline.is_some_and(|deadline| now >= deadline) {
                return Poll::Ready("the first HTTP/2 frame did not arrive in time");
            }
            let next = match self.timeout_left {
                Some(Duration::ZERO) => {
                    return Poll::Ready("the client did not answer a ping within --grpc-keepalive-timeout");
                }
                Some(left) => now + self.take_step(left),
                None if now < self.active_at + self.interval => self.active_at + self.interval,
                None => {
                    // h2 sends a ping only after the last pong was polled. Both results are irrelevant: any
                    // frame proves that the client is alive.
                    let _ = self.pings.poll_pong(cx);
                    let _ = self.pings.send_ping(Ping::opaque());
                    sometimes!("a member pings an idle client");
                    now + self.take_step(self.timeout)
                }
            };
            let next = self.first_frame_deadline.map_or(next, |deadline| next.min(deadline));
            self.timer = Box::pin(R::sleep_until(next));
        }
    }

    /// Deducts the next sleep from the time that is `left` for the client's response, and returns it.
    fn take_step(&mut self, left: Duration) -> Duration {
        let steps = if mutant!(PauseUsesUpPingTimeout) { 1 } else { TIMEOUT_STEPS };
        let step = left.min(self.timeout / steps).min(self.interval);
        self.timeout_left = Some(left - step);
        step
    }
}
