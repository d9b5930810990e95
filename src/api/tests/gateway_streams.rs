//! Streams of the gateway, in HTTP chunks and over WebSockets (etcd:H7).

use futures_util::{SinkExt, StreamExt};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio_tungstenite::tungstenite::Message;

use super::*;

const WATCH: &str = r#"{"create_request":{"key":"YQ==","start_revision":1}}"#;

/// etcd3gw parses each chunk by itself.
#[test]
fn each_chunk_is_a_whole_message() {
    block_on(async {
        let member = Member::start("chunks", 1).await;
        member.kv().await.put(put("a", &"v".repeat(300_000))).await.expect("a put");
        let mut stream = BufReader::new(TestNet.dial(&member.address).await.expect("a connection"));
        let head = format!("POST /v3/watch HTTP/1.1\r\nhost: x\r\ncontent-length: {}", WATCH.len());
        stream.write_all(format!("{head}\r\n\r\n{WATCH}").as_bytes()).await.expect("sent");
        let mut line = String::new();
        while line != "\r\n" {
            line.clear();
            stream.read_line(&mut line).await.expect("a header");
        }
        for field in ["created", "events"] {
            line.clear();
            stream.read_line(&mut line).await.expect("a length");
            let mut chunk = vec![0; usize::from_str_radix(line.trim(), 16).expect("a length") + 2];
            stream.read_exact(&mut chunk).await.expect("a chunk");
            let message: Value = serde_json::from_slice(&chunk).expect("one message");
            assert!(!message["result"][field].is_null(), "{message}");
        }
        drop(stream);
        member.stop().await;
    });
}

#[test]
fn a_websocket_carries_a_stream_in_both_directions() {
    block_on(async {
        let member = Member::start("websocket", 1).await;
        let stream = TestNet.dial(&member.address).await.expect("a connection");
        let (mut socket, _) = tokio_tungstenite::client_async("ws://x/v3/watch", stream).await.expect("101");
        let cancel = r#"{"cancel_request":{"watch_id":0}}"#;
        for (request, field) in [(Some(WATCH), "created"), (None, "events"), (Some(cancel), "canceled")] {
            match request {
                Some(request) => socket.send(Message::text(request)).await.expect("sent"),
                None => drop(member.kv().await.put(put("a", "b")).await.expect("a put")),
            }
            let message = socket.next().await.expect("open").expect("a message").into_data();
            let message: Value = serde_json::from_slice(&message).expect("one message");
            assert!(!message["result"][field].is_null(), "{message}");
        }
        drop(socket);
        member.stop().await;
    });
}
