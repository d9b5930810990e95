//! HTTP connections, tested with a client that sends and receives single HTTP/2 frames.

mod floods;
mod handshake;
mod keepalive;
mod lifetime;
mod maximum;
mod partial_requests;
mod pings;
mod plain_tools;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::runtime::Stream;

// Frame types.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;

const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// A frame that the server sent.
struct Frame {
    kind: u8,
    flags: u8,
    stream: u32,
    payload: Vec<u8>,
}

impl Frame {
    fn is_ping(&self) -> bool {
        self.kind == PING && self.flags & ACK == 0
    }
}

/// A frame without flags, as a client sends it.
fn frame(kind: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u16::try_from(payload.len()).expect("a short frame").to_be_bytes();
    [&[0, length[0], length[1], kind, 0][..], &stream.to_be_bytes(), payload].concat()
}

fn flagged(flags: u8, mut frame: Vec<u8>) -> Vec<u8> {
    frame[4] |= flags;
    frame
}

fn ping() -> Vec<u8> {
    frame(PING, 0, b"12345678")
}

/// HEADERS that open a gRPC stream without ending it. All fields are literals without Huffman coding.
fn open_stream(id: u32, path: &str) -> Vec<u8> {
    // `:method: POST` and `:scheme: http` of the static table.
    let mut block = vec![0x83, 0x86];
    for (name, value) in [(":path", path), (":authority", "x"), ("content-type", "application/grpc")] {
        block.push(0x10);
        for text in [name, value] {
            block.push(text.len() as u8);
            block.extend(text.as_bytes());
        }
    }
    flagged(END_HEADERS, frame(HEADERS, id, &block))
}

/// Connects and sends the preface with empty SETTINGS.
async fn connect(member: &Member) -> impl Stream + use<> {
    let mut stream = TestNet.dial(&member.address).await.expect("a connection");
    stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("sent");
    stream.write_all(&frame(SETTINGS, 0, &[])).await.expect("sent");
    stream
}

/// The next frame. `None` if the server has closed the connection.
async fn read_frame(stream: &mut (impl AsyncReadExt + Unpin)) -> Option<Frame> {
    let mut header = [0; 9];
    stream.read_exact(&mut header).await.ok()?;
    let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
    let mut payload = vec![0; length as usize];
    stream.read_exact(&mut payload).await.ok()?;
    let stream = u32::from_be_bytes([header[5], header[6], header[7], header[8]]);
    Some(Frame { kind: header[3], flags: header[4], stream, payload })
}

/// The last frame before the server closes the connection.
async fn last_frame(stream: &mut (impl AsyncReadExt + Unpin)) -> Frame {
    let mut last = None;
    while let Some(frame) = read_frame(stream).await {
        last = Some(frame);
    }
    last.expect("a frame")
}
