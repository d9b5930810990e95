//! What ordinary clients do again and again, or what a slow member finds all at once. None of it ends a connection.

use super::*;

const PUT: &str = "/etcdserverpb.KV/Put";
/// A put of the key `a`.
const MESSAGE: &[u8] = b"\0\0\0\0\x03\x0a\x01a";
const CONTINUATION: u8 = 9;
const CANCEL: [u8; 4] = [0, 0, 0, 8];
/// A stream behind all others.
const LAST: u32 = 1_000_001;

fn whole_put(id: u32) -> Vec<u8> {
    [open_stream(id, PUT), flagged(END_STREAM, frame(DATA, id, MESSAGE))].concat()
}

/// Sends `frames` while it reads, until `stream` gets data. Returns the frames before that.
async fn exchange(link: &mut impl Stream, frames: &[u8], stream: u32) -> Vec<Frame> {
    let (mut reader, mut writer) = tokio::io::split(link);
    let reading = async {
        let mut received = Vec::new();
        loop {
            let frame = read_frame(&mut reader).await.expect("an open connection");
            assert_ne!(frame.kind, GOAWAY, "{}", frame.payload.escape_ascii());
            assert_ne!((frame.kind, frame.stream), (RST_STREAM, stream));
            if (frame.kind, frame.stream) == (DATA, stream) {
                return received;
            }
            received.push(frame);
        }
    };
    futures_util::join!(writer.write_all(frames), reading).1
}

/// Expects that a put succeeds behind the frames of each of so many streams.
fn outlasts(name: &str, options: ServerOptions, streams: u32, frames: impl Fn(u32) -> Vec<u8>) {
    block_on(async {
        let member = Member::with(name, 1, |_| {}, options).await;
        let all: Vec<u8> = (0..streams).flat_map(|n| frames(2 * n + 1)).chain(whole_put(LAST)).collect();
        exchange(&mut connect(&member).await, &all, LAST).await;
        member.stop().await;
    });
}

#[test]
fn empty_data_frames() {
    outlasts("empty-frames", ServerOptions::default(), 300, |id| {
        let (empty, end) = (frame(DATA, id, b""), flagged(END_STREAM, frame(DATA, id, b"")));
        [open_stream(id, PUT), empty.clone(), frame(DATA, id, MESSAGE), empty.repeat(2), end].concat()
    });
}

#[test]
fn canceled_requests() {
    let canceled = |id| [whole_put(id), frame(RST_STREAM, id, &CANCEL)].concat();
    outlasts("canceled", ServerOptions::default(), 20_000, canceled);
}

#[test]
fn requests_beyond_the_concurrent_streams() {
    let options = ServerOptions { max_concurrent_streams: 1, ..ServerOptions::default() };
    outlasts("beyond", options, 3000, |id| match id {
        1 => open_stream(1, PUT),
        5999 => frame(RST_STREAM, 1, &CANCEL),
        _ => whole_put(id),
    });
}

#[test]
fn a_header_block_in_many_frames() {
    outlasts("continued", ServerOptions::default(), 3, |id| {
        let continued =
            open_stream(id, PUT).split_off(9).into_iter().flat_map(|it| frame(CONTINUATION, id, &[it]));
        let end = flagged(END_HEADERS, frame(CONTINUATION, id, b""));
        [frame(HEADERS, id, b""), continued.collect(), end].concat()
    });
}

#[test]
fn small_frames_that_were_on_their_way_to_a_refused_request() {
    block_on(async {
        let member = Member::start("late-frames", 1).await;
        let mut link = connect(&member).await;
        link.write_all(&open_stream(1, "/etcdserverpb.KV/Other")).await.expect("sent");
        while read_frame(&mut link).await.expect("a refusal").kind != RST_STREAM {}
        exchange(&mut link, &[frame(DATA, 1, b"x").repeat(200_000), whole_put(LAST)].concat(), LAST).await;
        drop(link);
        member.stop().await;
    });
}

#[test]
fn more_requests_at_once_than_there_is_memory_for() {
    block_on(async {
        let member = Member::start("burst", 1).await;
        let listener = TestNet.listen("127.0.0.1:0").await.expect("a port");
        let address = crate::runtime::Listener::local_address(&listener);
        // A port for metrics has the budgets of the smallest machine, and its requests wait for the member.
        let (_opening, node) = crate::runtime::channel::watch::channel(None::<Node<TestRuntime>>);
        let no_pages = crate::runtime::channel::watch::channel(None).1;
        let _server = TestRuntime::spawn(
            "server",
            crate::api::serve_monitoring(node, no_pages, listener, ServerOptions::default()),
        );
        let (mut reader, mut writer) = tokio::io::split(TestNet.dial(&address).await.expect("a connection"));
        // `POST /` from the static table.
        let requests =
            (0..5000).flat_map(|n| flagged(END_HEADERS, frame(HEADERS, 2 * n + 1, b"\x83\x86\x84")));
        let sent =
            [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(SETTINGS, 0, &[]), requests.collect()]
                .concat();
        let reading = async { while read_frame(&mut reader).await.expect("a refusal").stream != 9999 {} };
        futures_util::join!(writer.write_all(&sent), reading).0.expect("sent");
        member.stop().await;
    });
}

/// The frames of a request without a body.
fn plain_request(id: u32, method: &str, path: &str, more: &[(&str, &str)]) -> Vec<u8> {
    let fields = [&[(":method", method), (":scheme", "http"), (":path", path)], more].concat();
    let block = loona_hpack::Encoder::new().encode(fields.iter().map(|(a, b)| (a.as_bytes(), b.as_bytes())));
    flagged(END_HEADERS | END_STREAM, frame(HEADERS, id, &block))
}

#[test]
fn requests_of_plain_tools() {
    block_on(async {
        let member = Member::start("plain-http2", 1).await;
        let requests = [
            plain_request(1, "HEAD", "/version", &[]),
            plain_request(3, "GET", "/livez?a=\"<`>", &[("expect", "100-continue")]),
        ];
        let frames = exchange(&mut connect(&member).await, &requests.concat(), 3).await;
        let of =
            |id| frames.iter().filter(|it| it.stream == id).map(|it| (it.kind, it.flags)).collect::<Vec<_>>();
        assert_eq!(of(1), [(HEADERS, END_HEADERS | END_STREAM)]);
        assert_eq!(of(3), [(HEADERS, END_HEADERS); 2]);
        member.stop().await;
    });
}
