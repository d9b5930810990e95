//! What the requests of a member share: watch streams and the stop, the read budget, slots for hashing, and
//! the batches of client connections.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use etched_threads::api::http::write_batcher::WriteBatcher;
use etched_threads::node::pending::PendingProposals;
use etched_threads::node::published::Published;
use etched_threads::node::sharing::budget::{Budget, Limits};
use etched_threads::node::sharing::slots::WorkSlots;
use etched_threads::node::sharing::{Origin, Requester};
use etched_threads::runtime::sync::Mutex;
use etched_threads::runtime::sync::atomic::{AtomicUsize, Ordering};
use etched_threads::runtime::{Runtime, lock};
use etched_threads::state::State;
use etched_threads::types::Error;
use etched_threads::{ShuttleRuntime, explore};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};

/// A stream that opens while the member stops ends as well.
#[test]
fn the_stop_ends_every_watch_stream() {
    explore(|| async {
        let pending = PendingProposals::new(1, 1);
        let published = Arc::new(Published::new(State::new().view(), pending));
        let streams = [1, 2].map(|_| {
            let published = published.clone();
            ShuttleRuntime::spawn("watch stream", async move {
                let (id, notifier) = published.open_session();
                while !published.is_stopped() {
                    notifier.notified().await;
                }
                published.close_session(id);
            })
        });
        published.stop();
        for stream in streams {
            stream.await.expect("the stream ends");
        }
        assert_eq!(published.hub().counts(), (0, 0));
    });
}

#[test]
fn reads_stay_within_their_budget() {
    explore(|| async {
        let limits = Limits { bytes: 100, connection_bytes: 100, error: Error::ReadBudgetExhausted };
        let (budget, reading) = (Budget::new(limits), Arc::new(AtomicUsize::new(0)));
        let reads = [60, 60, 40].map(|bytes| {
            let (budget, reading) = (budget.clone(), reading.clone());
            ShuttleRuntime::spawn("read", async move {
                if let Ok(permit) = budget.take(Origin::default(), bytes) {
                    assert!(reading.fetch_add(bytes, Ordering::SeqCst) + bytes <= 100);
                    reading.fetch_sub(bytes, Ordering::SeqCst);
                    drop(permit);
                }
            })
        });
        for read in reads {
            read.await.expect("the read ends");
        }
        assert!(budget.take(Origin::default(), 100).is_ok(), "all bytes were released");
    });
}

#[test]
fn passwords_are_hashed_one_at_a_time() {
    explore(|| async {
        let (slots, hashing) = (Arc::new(WorkSlots::new(1, 64)), Arc::new(AtomicUsize::new(0)));
        let logins = [1, 2, 3].map(|login| {
            let (slots, hashing) = (slots.clone(), hashing.clone());
            ShuttleRuntime::spawn("login", async move {
                let identity = Requester { user: "ann", connection: login };
                let work = move || {
                    assert_eq!(hashing.fetch_add(1, Ordering::SeqCst), 0);
                    hashing.fetch_sub(1, Ordering::SeqCst);
                    login
                };
                assert_eq!(slots.run::<ShuttleRuntime, _>(identity, work).await, Ok(login));
            })
        });
        for login in logins {
            login.await.expect("every login gets a slot");
        }
    });
}

/// A socket that keeps what was written.
#[derive(Clone, Default)]
struct Socket(Arc<Mutex<Vec<u8>>>);

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        lock(&self.0).extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[test]
fn batched_writes_reach_their_sockets() {
    explore(|| async {
        let batcher = WriteBatcher::new();
        let writing = batcher.clone();
        let writer = ShuttleRuntime::spawn("write batcher", async move { writing.run().await });
        let sockets = [Socket::default(), Socket::default()];
        for socket in &sockets {
            let mut stream = batcher.stream(socket.clone());
            ShuttleRuntime::spawn("connection", async move {
                for byte in 1..=3 {
                    stream.write_all(&[byte]).await.expect("the socket accepts all");
                }
            })
            .detach();
        }
        while sockets.iter().any(|socket| lock(&socket.0).len() < 3) {
            shuttle::future::yield_now().await;
        }
        assert!(sockets.iter().all(|socket| *lock(&socket.0) == [1, 2, 3]));
        drop(writer);
    });
}
