//! A connection whose bytes and HTTP/2 frames the client controls (RFC 9113).

use std::io;
use std::time::Duration;

use etched::runtime::{Net, timeout};
use sim_workloads::cluster::CLIENT_PORT;
use sim_world::{SimNet, SimRuntime};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::examiner::{Examined, Examiner, SLACK_MS};

pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const RESET: u8 = 3;
pub const SETTINGS: u8 = 4;
pub const PING: u8 = 6;
pub const GO_AWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
pub const ACK: u8 = 1;
pub const END_STREAM: u8 = 1;
pub const END_HEADERS: u8 = 4;

pub struct Wire(pub <SimNet as Net>::Stream);

impl Wire {
    /// Connects to the examined member, and sends `bytes`.
    pub async fn open(it: &Examiner, port: u16, bytes: &[u8]) -> Examined<Wire> {
        let (net, address) = (it.run.world.net_of(it.node), it.member().address(port));
        let mut stream = it.wait("a connection", net.dial(&address)).await?;
        it.wait("a write", stream.write_all(bytes)).await?;
        Ok(Wire(stream))
    }

    /// Completes the handshake of HTTP/2. Returns the member's settings, too.
    pub async fn open_http2(it: &Examiner) -> Examined<(Wire, Vec<u8>)> {
        let mut wire = Wire::open(it, CLIENT_PORT, PREFACE).await?;
        wire.send(&frame(SETTINGS, 0, 0, &[])).await;
        let (_, settings) = it.wait("the settings", wire.next(&[SETTINGS])).await?;
        wire.send(&frame(SETTINGS, ACK, 0, &[])).await;
        Ok((wire, settings))
    }

    pub async fn send(&mut self, bytes: &[u8]) {
        // The next read finds a closed connection.
        let _ = self.0.write_all(bytes).await;
    }

    /// Begins a gRPC call.
    pub async fn call(&mut self, stream: u32, path: &str) {
        let headers =
            [(":method", "POST"), (":scheme", "http"), (":path", path), ("content-type", "application/grpc")];
        let literal = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
        let block = headers.map(|(name, value)| [vec![0], literal(name), literal(value)].concat()).concat();
        self.send(&frame(HEADERS, END_HEADERS, stream, &block)).await;
    }

    /// Kind and payload of the next frame that has one of these kinds.
    pub async fn next(&mut self, kinds: &[u8]) -> io::Result<(u8, Vec<u8>)> {
        loop {
            let mut head = [0; 9];
            self.0.read_exact(&mut head).await?;
            let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
            self.0.read_exact(&mut payload).await?;
            if kinds.contains(&head[3]) {
                return Ok((head[3], payload));
            }
        }
    }

    /// Whether the member answers a request of HTTP/1.1.
    pub async fn is_served(&mut self) -> bool {
        self.send(b"GET /livez HTTP/1.1\r\nhost: member\r\n\r\n").await;
        let mut response = Vec::new();
        while !response.ends_with(b"ok\n") {
            let read = timeout::<SimRuntime, _>(Duration::from_secs(1), self.0.read_buf(&mut response)).await;
            if !matches!(read, Some(Ok(1..))) {
                return false;
            }
        }
        true
    }

    /// Whether the member closes the connection at once, without sending anything.
    pub async fn ends_silently(&mut self) -> bool {
        let read = timeout::<SimRuntime, _>(Duration::from_millis(SLACK_MS), self.0.read_u8()).await;
        matches!(read, Some(Err(_)))
    }

    /// Whether the member closes the connection within `ms`.
    pub async fn closes_within(&mut self, ms: u64) -> bool {
        let mut rest = Vec::new();
        timeout::<SimRuntime, _>(Duration::from_millis(ms + SLACK_MS), self.0.read_to_end(&mut rest))
            .await
            .is_some()
    }
}

pub fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}
