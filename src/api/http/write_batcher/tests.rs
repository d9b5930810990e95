//! Batched writes over in-memory connections.

use std::future::Future;

use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

use super::*;
use crate::runtime::{Either, select};
use crate::tests::block_on;

/// The server's end and the client's end of a connection that buffers `capacity` bytes, and the batcher.
fn connected(
    capacity: usize,
) -> (BatchedStream<DuplexStream>, DuplexStream, Arc<WriteBatcher<DuplexStream>>) {
    let (server, client) = duplex(capacity);
    let batcher = WriteBatcher::new();
    (batcher.stream(server), client, batcher)
}

/// Runs `work` with the batcher's task.
async fn with_batcher<T>(batcher: &WriteBatcher<DuplexStream>, work: impl Future<Output = T>) -> T {
    match select(batcher.run(), work).await {
        Either::First(never) => match never {},
        Either::Second(done) => done,
    }
}

/// Number of bytes that the client can read without waiting.
fn received_bytes(client: &mut DuplexStream) -> usize {
    let mut space = [0; 1024];
    let mut buffer = ReadBuf::new(&mut space);
    let _ = Pin::new(client).poll_read(&mut Context::from_waker(Waker::noop()), &mut buffer);
    buffer.filled().len()
}

#[test]
fn a_full_batch_is_written_at_once() {
    block_on(async {
        let batcher = WriteBatcher::new();
        let mut connections: Vec<_> = (0..BATCH_CONNECTIONS)
            .map(|_| {
                let (server, client) = duplex(1024);
                (batcher.stream(server), client)
            })
            .collect();
        for n in 0..BATCH_CONNECTIONS {
            let is_unsent = connections.iter_mut().all(|(_, client)| received_bytes(client) == 0);
            assert!(is_unsent, "sent after {n} writes");
            connections[n].0.write_all(b"data").await.expect("buffered");
            connections[n].0.flush().await.expect("in the batch");
        }
        assert!(connections.iter_mut().all(|(_, client)| received_bytes(client) == 4));
    });
}

#[test]
fn a_partial_batch_is_written_by_the_batcher() {
    block_on(async {
        let (mut server, mut client, batcher) = connected(1024);
        server.write_all(b"one").await.expect("buffered");
        server.write_all(b"two").await.expect("buffered");
        assert_eq!(received_bytes(&mut client), 0);
        let mut received = [0; 6];
        with_batcher(&batcher, client.read_exact(&mut received)).await.expect("six bytes");
        assert_eq!(&received, b"onetwo");
    });
}

#[test]
fn the_next_call_returns_a_write_error() {
    block_on(async {
        let (mut server, client, batcher) = connected(1024);
        drop(client);
        server.write_all(b"data").await.expect("buffered");
        server.flush().await.expect("in the batch");
        batcher.write_batch();
        assert!(server.flush().await.is_err());
    });
}

#[test]
fn a_full_socket_blocks_the_writer() {
    block_on(async {
        let (mut server, mut client, batcher) = connected(4);
        server.write_all(b"0123456789").await.expect("buffered");
        batcher.write_batch();
        let mut cx = Context::from_waker(Waker::noop());
        assert!(Pin::new(&mut server).poll_write(&mut cx, b"x").is_pending());
        assert!(Pin::new(&mut server).poll_flush(&mut cx).is_pending());
        assert!(Pin::new(&mut server).poll_shutdown(&mut cx).is_pending());
        let mut received = Vec::new();
        let writing = async {
            server.write_all(b"x").await.expect("accepted");
            server.shutdown().await.expect("all is sent");
        };
        let (_, read) = futures_util::join!(writing, client.read_to_end(&mut received));
        read.expect("the end");
        assert_eq!(received, b"0123456789x");
    });
}

proptest! {
    /// For any sizes of writes, with and without flushes between them.
    #[test]
    fn all_bytes_arrive_in_order(
        capacity in 1usize..9000,
        writes in proptest::collection::vec((0usize..6000, any::<bool>()), 1..20),
    ) {
        let mut expected = Vec::new();
        writes.iter().enumerate().for_each(|(n, (length, _))| expected.extend(vec![n as u8; *length]));
        let received = block_on(async {
            let (mut server, mut client, batcher) = connected(capacity);
            let writing = async {
                for (n, (length, is_flushed)) in writes.iter().enumerate() {
                    server.write_all(&vec![n as u8; *length]).await.expect("accepted");
                    if *is_flushed {
                        server.flush().await.expect("accepted");
                        tokio::task::yield_now().await;
                    }
                }
                server.shutdown().await.expect("all is sent");
            };
            let mut received = Vec::new();
            let both = async { futures_util::join!(writing, client.read_to_end(&mut received)).1 };
            with_batcher(&batcher, both).await.expect("the end");
            received
        });
        prop_assert_eq!(received, expected);
    }
}
