//! Clients that send many small frames at once.

use prost::Message;

use super::*;

/// Messages of seven bytes in a stream's window, approximately.
const MESSAGES: usize = 70_000;
/// SETTINGS_INITIAL_WINDOW_SIZE and a WINDOW_UPDATE of the connection, both at the maximum: flow control no
/// longer limits responses.
const OPEN_WINDOWS: &[u8] = b"\0\0\x06\x04\0\0\0\0\0\0\x04\x7f\xff\xff\xff\0\0\x04\x08\0\0\0\0\0\x7f\xff\0\0";

/// A DATA frame of stream 1 with one gRPC message.
fn message(message: &[u8]) -> Vec<u8> {
    frame(DATA, 1, &[&[0, 0, 0, 0, message.len() as u8][..], message].concat())
}

/// A watch create request for the key `a`.
fn create_request() -> Vec<u8> {
    message(b"\x0a\x03\x0a\x01a")
}

fn progress_request() -> Vec<u8> {
    message(&[26, 0])
}

/// Connects and waits for the server's settings, which enlarge the client's window.
async fn connect_with_settings(member: &Member) -> impl Stream + use<> {
    let mut stream = connect(member).await;
    while read_frame(&mut stream).await.expect("settings").kind != SETTINGS {}
    let mut ack = frame(SETTINGS, 0, &[]);
    ack[4] = ACK;
    stream.write_all(&ack).await.expect("sent");
    stream
}

/// Reads the messages of stream 1.
struct Responses<S> {
    stream: S,
    buffer: Vec<u8>,
    /// Bytes at the start of `buffer` that are decoded.
    decoded: usize,
}

impl<S: AsyncReadExt + Unpin> Responses<S> {
    fn new(stream: S) -> Self {
        Responses { stream, buffer: Vec::new(), decoded: 0 }
    }

    async fn next<M: Message + Default>(&mut self) -> M {
        loop {
            let rest = &self.buffer[self.decoded..];
            if let Some(length) = rest.get(1..5) {
                let end = 5 + u32::from_be_bytes(length.try_into().expect("four bytes")) as usize;
                if let Some(message) = rest.get(5..end) {
                    self.decoded += end;
                    return M::decode(message).expect("a message");
                }
            }
            let frame = read_frame(&mut self.stream).await.expect("an open connection");
            assert_ne!(frame.kind, GOAWAY, "{}", frame.payload.escape_ascii());
            assert_ne!(frame.kind, RST_STREAM, "{}", frame.payload.escape_ascii());
            if frame.kind == DATA {
                self.buffer.drain(..std::mem::take(&mut self.decoded));
                self.buffer.extend(frame.payload);
            }
        }
    }
}

#[test]
fn all_keep_alives_of_a_flood_get_a_response() {
    block_on(async {
        let member = Member::start("flood-leases", 1).await;
        let (reader, mut writer) = tokio::io::split(connect_with_settings(&member).await);
        let mut responses = Responses::new(reader);
        let writing = async {
            writer.write_all(OPEN_WINDOWS).await.expect("sent");
            writer.write_all(&open_stream(1, "/etcdserverpb.Lease/LeaseKeepAlive")).await.expect("sent");
            // Lease 1 does not exist.
            writer.write_all(&message(&[8, 1]).repeat(MESSAGES)).await.expect("sent");
        };
        let reading = async {
            for _ in 0..MESSAGES {
                let response: pb::LeaseKeepAliveResponse = responses.next().await;
                assert_eq!((response.id, response.ttl), (1, 0));
            }
        };
        futures_util::join!(writing, reading);
        member.kv().await.put(put("a", "1")).await.expect("a put");
        drop((responses, writer));
        member.stop().await;
    });
}

#[test]
fn progress_requests_of_a_client_that_does_not_read_are_held_back() {
    block_on(async {
        let member = Member::start("flood-watch", 1).await;
        let mut stream = connect_with_settings(&member).await;
        stream.write_all(&open_stream(1, "/etcdserverpb.Watch/Watch")).await.expect("sent");
        stream.write_all(&create_request()).await.expect("sent");
        stream.write_all(&progress_request().repeat(MESSAGES)).await.expect("sent");
        // The responses have filled the client's window of 65,535 bytes. Other clients are not affected.
        let mut kv = member.kv().await;
        for _ in 0..20 {
            kv.put(put("a", "1")).await.expect("a put");
        }
        stream.write_all(OPEN_WINDOWS).await.expect("sent");
        // The server cancels the watcher after it has handled all earlier requests.
        stream.write_all(&message(&[18, 0])).await.expect("sent");
        let (mut responses, mut events) = (Responses::new(stream), 0);
        loop {
            let response: pb::WatchResponse = responses.next().await;
            events += response.events.len();
            if response.canceled {
                break;
            }
        }
        assert_eq!(events, 20);
        drop(responses);
        member.stop().await;
    });
}

/// An unread frame of one byte would take far more memory than that.
#[test]
fn unread_tiny_frames_are_joined_and_charged() {
    block_on(async {
        let member = Member::start("flood-tiny", 1).await;
        let charged = || member.node.gauges().get("node.connection_budget_bytes").expect("a gauge");
        let mut stream = connect_with_settings(&member).await;
        let mut flood = open_stream(1, "/etcdserverpb.Watch/Watch");
        flood.extend(create_request());
        // The responses fill the client's window of 65,535 bytes. The server then stops reading the stream.
        flood.extend(progress_request().repeat(20_000));
        flood.extend([0, 0, 0, 0, 2, 26, 0].map(|byte| frame(DATA, 1, &[byte])).concat().repeat(40_000));
        stream.write_all(&flood).await.expect("sent");
        TestRuntime::sleep(Duration::from_millis(20)).await;
        assert!((280_000..2 << 20).contains(&charged()), "{}", charged());
        // No byte is lost or out of order: the request behind them is understood.
        stream.write_all(&[OPEN_WINDOWS, &message(&[18, 0])].concat()).await.expect("sent");
        let mut responses = Responses::new(stream);
        while !responses.next::<pb::WatchResponse>().await.canceled {}
        drop(responses);
        member.stop().await;
    });
}

/// h2 queues a reset for each.
#[test]
fn frames_of_closed_streams_wait_until_their_client_reads() {
    block_on(async {
        const STREAMS: u32 = 30_000;
        crate::tests::BUFFER_BYTES.set(64 * 1024);
        let member = Member::start("flood-closed", 1).await;
        let (mut reader, mut writer) = tokio::io::split(connect_with_settings(&member).await);
        writer.write_all(&open_stream(2 * STREAMS + 1, "/etcdserverpb.Watch/Watch")).await.expect("sent");
        let flood: Vec<u8> = (0..STREAMS).flat_map(|n| frame(DATA, 2 * n + 1, b"x")).collect();
        let mut writing = Box::pin(writer.write_all(&flood));
        assert!(timeout::<TestRuntime, _>(Duration::from_secs(5), &mut writing).await.is_none());
        let charged = member.node.gauges().get("node.connection_budget_bytes").expect("a gauge");
        assert!((500_000..2 << 20).contains(&charged), "{charged}");
        let reading = async {
            while read_frame(&mut reader).await.expect("an open connection").stream != 2 * STREAMS - 1 {}
        };
        futures_util::join!(writing, reading).0.expect("sent");
        drop((reader, writer));
        member.stop().await;
    });
}
