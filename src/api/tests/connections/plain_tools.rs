//! HTTP/1.1 as Go's server accepts it.

use super::*;

/// All that the member responds to `requests` until it closes the connection.
async fn responses(member: &Member, requests: &str, closes_half: bool) -> String {
    let mut stream = TestNet.dial(&member.address).await.expect("a connection");
    stream.write_all(requests.as_bytes()).await.expect("sent");
    if closes_half {
        stream.shutdown().await.expect("a shutdown");
    }
    let mut received = Vec::new();
    stream.read_to_end(&mut received).await.expect("responses");
    String::from_utf8_lossy(&received).into_owned()
}

#[test]
fn unusual_heads_are_served_behind_any_body() {
    block_on(async {
        let member = Member::start("heads", 1).await;
        let many: String = (0..1000).map(|n| format!("x-{n}: 1\r\n")).collect();
        // As a head, this body would be rewritten.
        let body = "{\"a\": \"<\",\r\n \"key\": \"YQ==\"\r\n\r\n}";
        let (put, length) = ("POST /v3/kv/put HTTP/1.1\r\n", body.len());
        let requests = [
            format!("GET /livez HTTP/1.1\r\n{many}\r\n"),
            format!("{put}content-length:\r\n {length}\r\n\r\n{body}\r\n"),
            "GET /livez?a=\"<>` HTTP/1.1\r\n\r\n".to_owned(),
            format!("{put}transfer-encoding: chunked\r\n\r\n{length:x}\r\n{body}\r\n0\r\n\r\n"),
            "GET /livez?\" HTTP/1.1\r\nconnection:\r\n\tclose\r\n\r\n".to_owned(),
        ];
        let received = responses(&member, &requests.concat(), false).await;
        assert_eq!(received.matches("HTTP/1.1 200 OK").count(), requests.len(), "{received}");
        member.stop().await;
    });
}

#[test]
fn a_body_that_is_not_read_leaves_the_connection_open() {
    block_on(async {
        let member = Member::start("unread-body", 1).await;
        let post = |length| format!("POST /missing HTTP/1.1\r\ncontent-length: {length}\r\n\r\n");
        // The second body never comes.
        let received =
            responses(&member, &[post(3 << 20), "x".repeat(3 << 20), post(1)].concat(), false).await;
        assert_eq!(received.matches("404 Not Found").count(), 2, "{received}");
        member.stop().await;
    });
}

#[test]
fn a_client_that_closes_its_half_gets_its_response() {
    block_on(async {
        let member = Member::start("half-closed", 1).await;
        let began = TestRuntime::now();
        for version in ["1.0", "1.1"] {
            let received = responses(&member, &format!("GET /health HTTP/{version}\r\n\r\n"), true).await;
            assert!(received.contains("\"health\":\"true\""), "{received}");
        }
        assert!(TestRuntime::now() - began < Duration::from_secs(1), "the connection ends with the response");
        member.stop().await;
    });
}

#[test]
fn only_a_head_that_has_begun_has_a_time_limit() {
    block_on(async {
        let options = ServerOptions { preface_timeout_ms: 300, ..ServerOptions::default() };
        let member = Member::with("idle-http1", 1, |_| {}, options).await;
        let mut stream = TestNet.dial(&member.address).await.expect("a connection");
        for _ in 0..2 {
            stream.write_all(b"GET /livez HTTP/1.1\r\n\r\n").await.expect("sent");
            TestRuntime::sleep(Duration::from_secs(1)).await;
        }
        stream.write_all(b"GET /livez HTTP/1.1\r\n").await.expect("sent");
        let (began, mut received) = (TestRuntime::now(), String::new());
        stream.read_to_string(&mut received).await.expect("responses");
        assert_eq!((received.matches("200 OK").count(), (TestRuntime::now() - began).as_millis()), (2, 300));
        member.stop().await;
    });
}

#[test]
fn metrics_are_compressed_on_request() {
    block_on(async {
        let member = Member::start("gzip-metrics", 1).await;
        let mut stream = TestNet.dial(&member.address).await.expect("a connection");
        stream.write_all(b"GET /metrics HTTP/1.0\r\naccept-encoding: gzip\r\n\r\n").await.expect("sent");
        let mut received = Vec::new();
        stream.read_to_end(&mut received).await.expect("a response");
        let (head, body) =
            received.split_at(memchr::memmem::find(&received, b"\r\n\r\n").expect("a head") + 4);
        assert!(String::from_utf8_lossy(head).contains("content-encoding: gzip"));
        let page = std::io::read_to_string(flate2::read::GzDecoder::new(body)).expect("gzip");
        assert!(page.contains("etcd_server_has_leader 1") && body.len() < page.len() / 8);
        member.stop().await;
    });
}
