//! What start scripts and probes expect of a member's sockets.

use std::os::unix::net::UnixStream;

use super::*;

#[test]
fn a_unix_socket_serves_clients_also_after_a_crash() {
    let folder = TempDir::new("unix");
    let listen = format!("--listen-client-urls=http://127.0.0.1:0,unix://{}", folder.path("socket"));
    for _ in 0..2 {
        let _member = Member::start(&folder.path("data"), &[&listen]);
        eventually(|| UnixStream::connect(folder.path("socket")).is_ok());
        let stream = UnixStream::connect(folder.path("socket")).expect("it listens");
        assert!(http_on(stream, "GET /health", "").contains(r#""health":"true""#));
    }
}

#[test]
fn the_peer_port_tells_members_and_version() {
    let folder = TempDir::new("peer-pages");
    let member = Member::start(&folder.path("data"), &["--name=alone"]);
    assert!(http(member.peer_address, "GET /members", "").contains(r#""name":"alone""#));
    assert!(http(member.peer_address, "GET /version", "").contains(r#""etcdserver":"3.7.5""#));
    assert!(http(member.peer_address, "GET /other", "").starts_with("HTTP/1.1 404"));
}

#[test]
fn the_log_tells_once_why_connections_were_ended() {
    const START: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    let folder = TempDir::new("ended");
    let flags = ["--grpc-keepalive-interval=1s", "--grpc-keepalive-timeout=1s"];
    let member = Member::start(&folder.path("data"), &flags);
    let pings = b"\0\0\x08\x06\0\0\0\0\x0012345678".repeat(9);
    for frames in [&pings[..], &pings, b""] {
        let mut stream = TcpStream::connect(member.client_address).expect("it listens");
        stream.write_all(&[START, frames].concat()).expect("sent");
        let _ = stream.read_to_end(&mut Vec::new());
    }
    put(&member);
    let log = String::from_utf8_lossy(&member.stop().stderr).into_owned();
    let parts = ["too_many_pings", "did not answer a ping", "rejected a client connection"];
    assert_eq!(parts.map(|part| log.matches(part).count()), [1, 1, 2], "{log}");
}

#[cfg(target_os = "linux")]
#[test]
fn connections_have_tcp_keepalive() {
    let folder = TempDir::new("keepalive");
    let member = Member::start(&folder.path("data"), &[]);
    for address in [member.client_address, member.peer_address] {
        let stream = TcpStream::connect(address).expect("it listens");
        let ports = [address, stream.local_addr().expect("an address")].map(|end| end.port());
        let ends = format!("0100007F:{:04X} 0100007F:{:04X}", ports[0], ports[1]);
        eventually(|| {
            let table = std::fs::read_to_string("/proc/net/tcp").expect("readable");
            // Timer 2 is that of keepalive.
            table.lines().any(|row| row.contains(&ends) && row.contains(" 02:"))
        });
    }
}
