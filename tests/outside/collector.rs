//! Spans of OpenTelemetry.

use std::net::TcpListener;

use super::*;

#[test]
fn calls_reach_the_collector_as_spans() {
    let (collector, folder) = (TcpListener::bind("127.0.0.1:0").expect("a port"), TempDir::new("spans"));
    let flags = [
        "--enable-distributed-tracing",
        &format!("--distributed-tracing-address={}", collector.local_addr().expect("an address")),
        "--distributed-tracing-sampling-rate=1000000",
        "--distributed-tracing-service-name=the-service",
    ];
    let member = Member::start(&folder.path("data"), &flags);
    put(&member);
    collector.set_nonblocking(true).expect("a socket");
    let mut accepted = None;
    eventually(|| {
        accepted = collector.accept().ok();
        accepted.is_some()
    });
    let (mut stream, _) = accepted.expect("a connection");
    stream.set_nonblocking(false).and_then(|()| stream.set_read_timeout(Some(TIMEOUT))).expect("a socket");
    // The empty SETTINGS of an HTTP/2 server.
    stream.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).expect("sent");
    let mut received = String::new();
    while !["the-service", "etcdserverpb.KV/Put", "rpc.method"].iter().all(|text| received.contains(text)) {
        let mut buffer = [0; 4096];
        let length = stream.read(&mut buffer).expect("an export");
        assert!(length > 0, "{received:?}");
        received.push_str(&String::from_utf8_lossy(&buffer[..length]));
    }
    assert!(member.stop().status.success(), "a collector that never answers does not hold up the exit");
}
