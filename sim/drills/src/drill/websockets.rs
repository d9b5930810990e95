//! The gateway over a WebSocket (etcd:H7, RFC 6455).

use std::io;

use etched_testkit::Request;
use http::Version;
use serde_json::{Value, json};
use sim_check::Checked;
use sim_check::monitoring::Page;
use sim_workloads::clients::transport::plain::{request, whole};
use sim_workloads::cluster::CLIENT_PORT;
use tokio::io::AsyncReadExt;

use super::budgets::{READS, fill};
use super::examiner::*;
use super::frames::Wire;
use super::sizes::message_limit;

/// The example of the RFC.
const KEY: &str = "sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
const ACCEPT: &str = "sec-websocket-accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n";
/// Parts of a frame's first byte.
const FINAL: u8 = 0x80;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;
/// A watch of the key `socket`.
const CREATE: &str = r#"{"create_request":{"key":"c29ja2V0"}}"#;

pub struct WebSocket {
    wire: Wire,
    /// That of the response to the handshake.
    pub head: String,
}

impl WebSocket {
    /// `headers` are complete lines. `early` bytes follow the handshake at once.
    async fn shake_hands(it: &Examiner, route: &str, headers: &str, early: &[u8]) -> Examined<WebSocket> {
        let request = format!(
            "GET /v3/{route} HTTP/1.1\r\nhost: {}\r\nconnection: Upgrade\r\nupgrade: WebSocket\r\n\
             sec-websocket-version: 13\r\n{headers}\r\n",
            it.member().ip()
        );
        let mut wire = Wire::open(it, CLIENT_PORT, &[request.as_bytes(), early].concat()).await?;
        let read = async {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                head.push(wire.0.read_u8().await?.into());
            }
            io::Result::Ok(head)
        };
        let head = it.wait("the response to a handshake", read).await?;
        Ok(WebSocket { wire, head })
    }

    /// Opens a socket and sends `frames`.
    async fn open(it: &Examiner, route: &str, headers: &str, frames: &[u8]) -> Examined<WebSocket> {
        let mut socket = WebSocket::shake_hands(it, route, &format!("{KEY}{headers}"), &[]).await?;
        it.expect(&format!("`{}` accepts the key", socket.head), socket.head.contains(ACCEPT), true)?;
        socket.wire.send(frames).await;
        Ok(socket)
    }

    /// Opens a socket and sends one message.
    pub async fn call(it: &Examiner, route: &str, headers: &str, json: &str) -> Examined<WebSocket> {
        WebSocket::open(it, route, headers, &frame(FINAL | TEXT, json)).await
    }

    /// A stream with one watch.
    pub async fn watch(it: &Examiner) -> Examined<WebSocket> {
        let mut socket = WebSocket::call(it, "watch", "", CREATE).await?;
        it.expect("a watch is created", &socket.message(it).await?["result"]["created"], &json!(true))?;
        Ok(socket)
    }

    /// The first byte and the payload of the next frame that is not a pong.
    async fn next(&mut self) -> io::Result<(u8, Vec<u8>)> {
        let stream = &mut self.wire.0;
        loop {
            let first = stream.read_u8().await?;
            let length = match stream.read_u8().await? {
                126 => stream.read_u16().await?.into(),
                127 => stream.read_u64().await? as usize,
                short => short.into(),
            };
            let mut payload = vec![0; length];
            stream.read_exact(&mut payload).await?;
            if first != FINAL | PONG {
                return Ok((first, payload));
            }
        }
    }

    pub async fn message(&mut self, it: &Examiner) -> Examined<Value> {
        let (mut first, mut text) = it.wait("a message", self.next()).await?;
        while first & FINAL == 0 {
            let (next, fragment) = it.wait("a fragment", self.next()).await?;
            (first, text) = (first | next, [text, fragment].concat());
        }
        it.expect(
            "the kind and the last byte of a message",
            (first, text.last()),
            (FINAL | TEXT, Some(&b'}')),
        )?;
        serde_json::from_slice(&text).map_err(|error| it.failure(format!("{error} in a message")))
    }

    async fn expect_close(mut self, it: &Examiner) -> Checked {
        it.expect("the last frame", it.wait("the end of a socket", self.next()).await?.0, FINAL | CLOSE)?;
        it.expect("the connection closes", self.wire.closes_within(0).await, true)
    }

    /// etcd:W23.
    pub async fn expect_stop(mut self, it: &Examiner) -> Checked {
        it.expect("the code of a member that stops", &self.message(it).await?["error"]["code"], &json!(14))?;
        self.expect_close(it).await
    }
}

/// The head of a client's frame. Its mask changes nothing.
fn head(first: u8, length: usize) -> Vec<u8> {
    let length = match length {
        0..126 => vec![0x80 | length as u8],
        _ => [&[0xff], &(length as u64).to_be_bytes()[..]].concat(),
    };
    [&[first], &length[..], &[0; 4]].concat()
}

fn frame(first: u8, payload: &str) -> Vec<u8> {
    [&head(first, payload.len()), payload.as_bytes()].concat()
}

pub async fn handshakes(it: &mut Examiner) -> Checked {
    let origin = |origin| format!("{KEY}origin: {origin}\r\n");
    let cases = [
        ("watch", KEY.to_owned(), "101"),
        ("watch", origin("https://a.example"), if it.flag("cors").is_some() { "101" } else { "403" }),
        ("watch", origin("https://c.example"), "403"),
        ("watch", String::new(), "400"),
        ("watches", KEY.to_owned(), "404"),
    ];
    for (route, headers, status) in cases {
        let head = WebSocket::shake_hands(it, route, &headers, &[]).await?.head;
        let expected = if it.has_gateway() || status == "403" { status } else { "404" };
        it.expect(&format!("the status for {route} with {headers:?}"), head.get(9..12), Some(expected))?;
    }
    Ok(())
}

/// A unary call gets the response of a POST, however its message is framed.
pub async fn calls(it: &mut Examiner) -> Checked {
    if !it.has_gateway() {
        return Ok(());
    }
    for text in [r#"{"key":"bWlzc2luZw=="}"#, "{}", r#"{"key":"?"}"#] {
        let posted = it.fetch(Version::HTTP_11, request("POST", "/v3/kv/range", &[], whole(text))).await?;
        let expected: Value = serde_json::from_slice(&posted.body).unwrap_or_default();
        let in_parts = [frame(TEXT, &text[..1]), frame(FINAL | PING, "ping"), frame(FINAL, &text[1..])];
        let sockets = [
            WebSocket::call(it, "kv/range", "", text).await?,
            WebSocket::open(it, "kv/range", "", &in_parts.concat()).await?,
            WebSocket::shake_hands(it, "kv/range", KEY, &frame(FINAL | BINARY, text)).await?,
        ];
        for mut socket in sockets {
            it.expect(&format!("the response to {text}"), &socket.message(it).await?, &expected)?;
            socket.expect_close(it).await?;
        }
    }
    Ok(())
}

/// A stream takes further messages, and ends with its socket.
pub async fn watches(it: &mut Examiner) -> Checked {
    if !it.has_gateway() {
        return Ok(());
    }
    let mut socket = WebSocket::watch(it).await?;
    let bytes = it.random.log_uniform(1, it.shape.max_request_bytes as u64 / 4) as usize * 3;
    it.call("a put", Request::Put(put("socket", bytes)), "").await?;
    let value = socket.message(it).await?["result"]["events"][0]["kv"]["value"].take();
    it.expect("the event has the value", value == "dnZ2".repeat(bytes / 3), true)?;
    socket.wire.send(&frame(FINAL | TEXT, CREATE)).await;
    it.expect("the ID of a second watch", &socket.message(it).await?["result"]["watch_id"], &json!("1"))?;
    if it.random.coin() {
        socket.wire.send(&frame(FINAL | CLOSE, "")).await;
        it.expect("a closed socket ends", socket.wire.closes_within(0).await, true)?;
    }
    drop(socket);
    pause(SLACK_MS).await;
    it.expect_growth(&Page::default(), &[("etcd_debugging_mvcc_watcher_total", 0)]).await.map(drop)
}

/// The limit of JSON applies to a frame and to a message.
pub async fn sizes(it: &mut Examiner) -> Checked {
    if !it.has_gateway() {
        return Ok(());
    }
    let (route, limit) = ("maintenance/status", 2 * message_limit(it));
    let mut announced = WebSocket::open(it, route, "", &head(FINAL | TEXT, limit + 1)).await?;
    it.expect("too large a frame closes the connection", announced.wire.closes_within(0).await, true)?;
    let largest = format!("{{\"x\":\"{}\"}}", "x".repeat(limit - 8));
    if it.random.coin() {
        let version = WebSocket::call(it, route, "", &largest).await?.message(it).await?["version"].take();
        return it.expect("the largest message is served", version.is_string(), true);
    }
    let mut unfinished =
        WebSocket::open(it, route, "", &[frame(TEXT, &largest), frame(0, " ")].concat()).await?;
    it.expect("too large a message closes the connection", unfinished.wire.closes_within(0).await, true)
}

/// The transfer timeout applies within a message, but not after messages and pings.
pub async fn stalls(it: &mut Examiner) -> Checked {
    let limit_ms = it.shape.bounds.unwrap_or_default().transfer_timeout_ms;
    let mut idle = WebSocket::watch(it).await?;
    idle.wire.send(&frame(FINAL | PING, "ping")).await;
    let frames = [frame(TEXT, "{"), frame(FINAL | PING, "ping")].concat();
    let (mut stalled, began_ms) = (WebSocket::open(it, "watch", "", &frames).await?, now_ms());
    stalled.wire.closes_within(2 * limit_ms).await;
    it.expect_in(
        "the ms for a message to arrive",
        now_ms() - began_ms,
        limit_ms..=limit_ms * 5 / 4 + SLACK_MS,
    )?;
    it.expect("an idle socket is closed", idle.wire.closes_within(0).await, false)
}

/// A large response is sent as it is read, and counts against the read budget until the transfer timeout ends it.
pub async fn unread(it: &mut Examiner) -> Checked {
    let limit_ms = it.shape.bounds.unwrap_or_default().transfer_timeout_ms;
    fill(it).await?;
    let all = r#"{"key":"YQ==","range_end":"Yg=="}"#;
    let response = WebSocket::call(it, "kv/range", "", all).await?.message(it).await?;
    it.expect("the records of a large response", response["kvs"].as_array().map(Vec::len), Some(30))?;
    let mut socket = WebSocket::call(it, "kv/range", "", all).await?;
    pause(SLACK_MS).await;
    let charge = it.expect_growth(&Page::default(), &[]).await?.sum(READS) as usize;
    it.expect_in("the memory of an unread response", charge, 288 * 1024..=448 * 1024)?;
    pause(limit_ms * 5 / 4).await;
    it.expect_growth(&Page::default(), &[(READS, 0)]).await?;
    it.expect("an unread response is lost", socket.message(it).await.is_err(), true)
}
