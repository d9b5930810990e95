//! The JSON gateway, against responses of etcd 3.7.1 that `tests/gateway/record` recorded.

use std::fmt::Write as _;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::ranges::fill;
use super::*;

const TRANSCRIPT: &str = include_str!("../../../tests/data/gateway.transcript");
/// Fields whose values differ between members.
const DIFFERENT: [&str; 4] = ["cluster_id", "member_id", "raft_term", "token"];

/// Sends an HTTP/1.1 request, and reads the status and `lines` lines of the body.
async fn exchange(member: &Member, head: &str, body: &str, lines: usize) -> Vec<String> {
    let stream = TestNet.dial(&member.address).await.expect("a connection");
    let mut stream = BufReader::new(stream);
    let request = format!("{head}host: x\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut line = String::new();
    stream.read_line(&mut line).await.expect("a status");
    let mut received = vec![line.split(' ').nth(1).expect("a status").to_owned()];
    let mut length = None;
    while line != "\r\n" {
        line.clear();
        stream.read_line(&mut line).await.expect("a header");
        length = line.strip_prefix("content-length: ").map(|length| length.trim().to_owned()).or(length);
    }
    if let Some(length) = length {
        let mut body = vec![0; length.parse().expect("a length")];
        stream.read_exact(&mut body).await.expect("a body");
        received.push(String::from_utf8(body).expect("text"));
        return received;
    }
    // Each chunk is a line of its length and its data.
    while received.len() <= lines {
        line.clear();
        stream.read_line(&mut line).await.expect("a length");
        let mut chunk = vec![0; usize::from_str_radix(line.trim(), 16).expect("a length") + 2];
        stream.read_exact(&mut chunk).await.expect("a chunk");
        let chunk = String::from_utf8(chunk).expect("text");
        received.extend(chunk.lines().filter(|line| !line.is_empty()).map(str::to_owned));
    }
    received
}

/// Replaces the values of the `DIFFERENT` fields, and returns the token.
fn replace_different(text: &mut String) -> Option<String> {
    let mut token = None;
    for field in DIFFERENT {
        let start = format!("\"{field}\":\"");
        let mut parts = text.split(&start).map(str::to_owned).collect::<Vec<_>>();
        for part in &mut parts[1..] {
            let (value, rest) = part.split_once('"').expect("the end of a string");
            token = (field == "token").then(|| value.to_owned());
            *part = format!("*\"{rest}");
        }
        *text = parts.join(&start);
    }
    token
}

#[test]
fn responses_are_those_of_etcd() {
    block_on(async {
        let member = Member::start("gateway", 1).await;
        let (mut expected, mut received, mut token) = (String::new(), String::new(), String::new());
        for block in TRANSCRIPT.trim_end().split("\n\n") {
            let mut lines = block.lines().filter(|line| !line.starts_with('#'));
            let request = lines.next().expect("a request");
            let mut parts = request.splitn(3, ' ');
            let (method, path) = (parts.next().expect("a method"), parts.next().expect("a path"));
            let head = match method.strip_suffix("+token") {
                Some(method) => format!("{method} {path} HTTP/1.1\r\nauthorization: {token}\r\n"),
                None => format!("{method} {path} HTTP/1.1\r\n"),
            };
            let response =
                exchange(&member, &head, parts.next().unwrap_or(""), lines.clone().count() - 1).await;
            let mut response = response.join("\n");
            token = replace_different(&mut response).unwrap_or(token);
            write!(received, "{request}\n{response}\n\n").expect("a string");
            write!(expected, "{request}\n{}\n\n", lines.collect::<Vec<_>>().join("\n")).expect("a string");
        }
        assert!(expected == received, "expected:\n{expected}\nreceived:\n{received}");
        member.stop().await;
    });
}

/// Sends a POST with `body` and returns the whole response.
async fn post(member: &Member, path: &str, headers: &str, body: &str) -> String {
    let mut stream = TestNet.dial(&member.address).await.expect("a connection");
    let length = body.len();
    let head =
        format!("POST {path} HTTP/1.1\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n");
    stream.write_all(head.as_bytes()).await.expect("sent");
    stream.write_all(body.as_bytes()).await.expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("a response");
    response
}

#[test]
fn unusable_requests_are_refused() {
    block_on(async {
        let member = Member::start("gateway-refused", 1).await;
        let large = |bytes: usize| format!("{{\"key\":\"YQ==\",\"value\":\"{}\"}}", "x".repeat(bytes));
        for (body, status, text) in [
            ("{", 400, "the body is not a valid etcdserverpb.PutRequest: EOF while parsing an object"),
            ("[]", 400, "the body is not a valid etcdserverpb.PutRequest: invalid type: sequence"),
            (r#"{"key":"-"}"#, 400, "invalid base64"),
            (r#"{"key":5}"#, 400, "expected a base64-encoded string"),
            // Base64 of 2.25 MB.
            (&large(3_000_000), 429, "grpc: received message larger than max (2250008 vs. 2097152)"),
            (&large(5_000_000), 429, "the JSON request is larger than 4194304 bytes"),
        ] {
            let response = post(&member, "/v3/kv/put", "", body).await;
            assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
            assert!(response.contains(text), "{response}");
        }
        let response = post(&member, "/v3/auth/enable", "grpc-timeout: 1x\r\n", "").await;
        assert!(response.ends_with(r#"{"code":3,"message":"invalid grpc-timeout: 1x"}"#), "{response}");
        member.stop().await;
    });
}

#[test]
fn large_responses_arrive_whole_or_end_in_time() {
    block_on(async {
        let short = |config: &mut NodeConfig| config.transfer_timeout_ms = 400;
        let member = Member::with("gateway-large", 1, short, ServerOptions::default()).await;
        fill(&member, 20_000, 500).await;
        let all = r#"{"key":"AA==","range_end":"AA=="}"#;
        let response = post(&member, "/v3/kv/range", "", all).await;
        assert_eq!(response.matches("{\"key\":").count(), 20_000);
        assert!(response.ends_with("],\"count\":\"20000\"}\r\n0\r\n\r\n"));
        // A client that does not read.
        let mut unread = TestNet.dial(&member.address).await.expect("a connection");
        let request = format!("POST /v3/kv/range HTTP/1.1\r\ncontent-length: {}\r\n\r\n{all}", all.len());
        unread.write_all(request.as_bytes()).await.expect("sent");
        let taken = || member.node.gauges().get("node.read_budget_bytes").expect("a gauge");
        for is_taken in [true, false] {
            while (taken() > 0) != is_taken {
                TestRuntime::sleep(Duration::from_millis(1)).await;
            }
        }
        let mut rest = Vec::new();
        let end = unread.read_to_end(&mut rest).await;
        assert!(end.is_err() || !rest.ends_with(b"\r\n0\r\n\r\n"), "the response is cut off");
        member.stop().await;
    });
}

/// etcd:H10.
#[test]
fn the_gateway_and_other_web_sites_are_options() {
    block_on(async {
        let cors_origins = vec!["https://a.example".to_owned()];
        let options = ServerOptions { has_gateway: false, cors_origins, ..ServerOptions::default() };
        let member = Member::with("gateway-off", 1, |_| {}, options).await;
        for (origin, is_allowed) in [("https://a.example", true), ("https://b.example", false)] {
            let response =
                post(&member, "/v3/kv/range", &format!("host: localhost\r\norigin: {origin}\r\n"), "{}")
                    .await;
            assert_eq!(&response[9..12], if is_allowed { "404" } else { "403" }, "{response}");
            let header = format!("access-control-allow-origin: {origin}\r\n");
            assert_eq!(response.contains(&header), is_allowed, "{response}");
        }
        member.stop().await;
    });
}

/// etcd:H10.
#[test]
fn only_listed_hosts_are_served_without_tls() {
    block_on(async {
        let options = ServerOptions { allowed_hosts: vec!["::1".to_owned()], ..ServerOptions::default() };
        let member = Member::with("hosts", 1, |_| {}, options).await;
        for (host, status) in [("[::1]", 200), ("[::1]:2379", 200), ("evil.example:2379", 421), ("", 421)] {
            let response = post(&member, "/v3/maintenance/status", &format!("host: {host}\r\n"), "{}").await;
            assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{host}: {response}");
        }
        // gRPC needs no host.
        member.kv().await.put(put("a", "1")).await.expect("a put");
        member.stop().await;
    });
}

#[test]
fn a_stream_may_pause_between_its_messages() {
    block_on(async {
        let short = |config: &mut NodeConfig| config.transfer_timeout_ms = 200;
        let member = Member::with("gateway-pause", 1, short, ServerOptions::default()).await;
        let mut stream = TestNet.dial(&member.address).await.expect("a connection");
        let head = "POST /v3/lease/keepalive HTTP/1.1\r\nconnection: close\r\ncontent-length: 18\r\n\r\n";
        stream.write_all(format!("{head}{{\"ID\":7}}\n").as_bytes()).await.expect("sent");
        TestRuntime::sleep(Duration::from_millis(800)).await;
        stream.write_all(b"{\"ID\":8}\n").await.expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("a response");
        assert!(response.contains(r#""ID":"8""#), "{response}");
        member.stop().await;
    });
}

#[test]
fn time_and_memory_of_a_request_are_bounded() {
    block_on(async {
        let member = Member::with("gateway-bounds", 1, |_| {}, ServerOptions::default()).await;
        let (open, close) = (r#"{"success":[{"request_txn":"#.repeat(30), "}]}".repeat(30));
        let deep = format!(r#"{open}{{"compare":[{}{{}}]}}{close}"#, "{},".repeat(1500));
        let response = post(&member, "/v3/kv/txn", "", &deep).await;
        assert!(response.contains("too many values"), "{response}");
        // A complete message in a body that does not end.
        let put = format!(r#"{{"key":"YQ==","value":"{}"}}"#, "AAAA".repeat(100_000));
        let mut stream = TestNet.dial(&member.address).await.expect("a connection");
        let request = format!("POST /v3/kv/put HTTP/1.1\r\ncontent-length: 500000\r\n\r\n{put}");
        stream.write_all(request.as_bytes()).await.expect("sent");
        TestRuntime::sleep(Duration::from_millis(500)).await;
        while member.node.gauges().get("node.request_budget_bytes") < Some(300_000) {
            TestRuntime::sleep(Duration::from_millis(10)).await;
        }
        drop(stream);
        member.stop().await;
    });
}
