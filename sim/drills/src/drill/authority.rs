//! Clients whose `:authority` is not a valid one, such as etcd's Go client 3.5.0.

use loona_hpack::Encoder;
use sim_check::Checked;
use sim_workloads::clients::transport::framed;

use super::examiner::*;
use super::frames::*;

const CONTINUATION: u8 = 9;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;
const INVALID: [&str; 3] = ["#initially=[a.test:2379;b.test:2379]", "/run/etcd.sock", "a b"];

/// Their calls are served like any others, however the headers are compressed and framed.
pub async fn invalid(it: &mut Examiner) -> Checked {
    let expected = it.grpc(RANGE, &[], message(&range("missing"))).await?.body;
    let ((mut wire, _), mut encoder) = (Wire::open_http2(it).await?, Encoder::new());
    let (mut authority, long) =
        (INVALID[it.random.below(3) as usize], "x".repeat(it.random.log_uniform(1, 5000) as usize));
    for stream in [1, 3, 5, 7, 9] {
        let headers = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", RANGE),
            (":authority", authority),
            ("content-type", "application/grpc"),
            ("x-long", &long),
        ];
        let block = encoder.encode(headers.map(|(name, value)| (name.as_bytes(), value.as_bytes())));
        // The last call ends with its headers, and is refused.
        let has_message = stream < 9;
        wire.send(&draw_frames(it, stream, if has_message { 0 } else { END_STREAM }, &block)).await;
        if has_message {
            wire.send(&frame(DATA, END_STREAM, stream, &framed(&range("missing")))).await;
        }
        let (what, mut body) = (format!("call {stream} with the authority {authority:?}"), Vec::new());
        for _ in 0..1 + u8::from(has_message) {
            let end = loop {
                match it.wait(&what, wire.next(&[DATA, HEADERS, RESET, GO_AWAY])).await? {
                    (DATA, data) => body.extend(data),
                    (kind, _) => break kind,
                }
            };
            it.expect(&format!("the kind of a frame for {what}"), end, HEADERS)?;
        }
        it.expect(&what, &body[..], if has_message { &expected } else { &[] })?;
        authority = [authority, "a.test:2379", INVALID[0]][it.random.below(3) as usize];
    }
    // An index that is in no table.
    wire.send(&frame(HEADERS, END_HEADERS, 11, &[0xff, 0x7f])).await;
    it.expect("a malformed header block closes the connection", wire.closes_within(0).await, true)
}

/// A header block in up to three frames. The first may have padding and a priority.
fn draw_frames(it: &mut Examiner, stream: u32, mut flags: u8, block: &[u8]) -> Vec<u8> {
    let parts: Vec<&[u8]> = block.chunks(block.len().div_ceil(it.random.between(1, 3) as usize)).collect();
    let mut first = parts[0].to_vec();
    if it.random.coin() {
        (flags, first) = (flags | PRIORITY, [&[0, 0, 0, 0, 16], &first[..]].concat());
    }
    if it.random.coin() {
        (flags, first) = (flags | PADDED, [&[3], &first[..], &[0; 3]].concat());
    }
    let end = |at: usize| if at + 1 == parts.len() { END_HEADERS } else { 0 };
    let rest = (1..parts.len()).flat_map(|at| frame(CONTINUATION, end(at), stream, parts[at]));
    frame(HEADERS, flags | end(0), stream, &first).into_iter().chain(rest).collect()
}
