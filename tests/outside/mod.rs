//! The binary with what surrounds it in production: object stores, a collector of spans, sockets and signals. Every
//! endpoint is a mock on loopback.

mod buckets;
mod collector;
#[cfg(target_os = "linux")]
mod limits;
mod mock_cloud;
mod sockets;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::program::{Member, TIMEOUT, TempDir};

/// Sends an HTTP/1.1 request and returns the whole response.
fn http_on(mut stream: impl Read + Write, target: &str, body: &str) -> String {
    let head = format!("{target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    response
}

fn http(address: SocketAddr, target: &str, body: &str) -> String {
    let stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    http_on(stream, target, body)
}

fn put(member: &Member) {
    let response = http(member.client_address, "POST /v3/kv/put", r#"{"key":"YQ==","value":"Yg=="}"#);
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

#[track_caller]
fn eventually(mut holds: impl FnMut() -> bool) {
    const STEP: Duration = Duration::from_millis(50);
    for _ in 0..TIMEOUT.as_millis() / STEP.as_millis() {
        if holds() {
            return;
        }
        #[expect(clippy::disallowed_methods, reason = "a real process takes real time")]
        std::thread::sleep(STEP);
    }
    panic!("the condition never held");
}
