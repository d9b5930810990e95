//! The `etched` program with invalid flags, damaged directories and malformed network input: each error is
//! one line with a remedy, and nothing makes the program panic.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use crate::program::{Exit, Member, TIMEOUT, TempDir, run};
use etched::internals::frame::{self, Kind};
use etched::internals::peer::{DataDirectory, Hello, Purpose, encode_hello};

/// Asserts exit code `code` and one error line that contains all of `parts`.
fn assert_error(exit: &Exit, code: i32, parts: &[&str]) {
    let lines: Vec<&str> = exit.stderr.lines().filter(|line| !line.starts_with('{')).collect();
    assert_eq!(exit.code, Some(code), "{exit:?}");
    assert_eq!(lines.len(), 1, "one line: {exit:?}");
    assert!(lines[0].starts_with("etched"), "names the program: {exit:?}");
    for part in parts {
        assert!(lines[0].contains(part), "{part:?} is missing in {exit:?}");
    }
}

/// Stops the member gracefully. Panics with its log if it fails.
fn stop(member: Member) {
    let output = member.stop();
    assert!(output.status.success(), "{}: {}", output.status, String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_signal_right_after_the_ready_message_stops_gracefully() {
    // Many at once, so that some members are preempted right after the message.
    let folder = TempDir::new("stops");
    std::thread::scope(|scope| {
        for number in 0..8 {
            let data = folder.path(&format!("data{number}"));
            scope.spawn(move || (0..12).for_each(|_| stop(Member::start(&data, &[]))));
        }
    });
}

/// Arguments, environment variables, and parts of the error.
type Case = (&'static [&'static str], &'static [(&'static str, &'static str)], &'static [&'static str]);

#[test]
fn invalid_flags_are_named() {
    let folder = TempDir::new("words");
    let cases: [Case; 21] = [
        (&["--nmae=x"], &[], &["--nmae", "did you mean --name"]),
        (&["---name=x"], &[], &["unknown flag"]),
        (&["-"], &[], &["unexpected argument"]),
        (&["--", "--name=x"], &[], &["unexpected argument", "--name=x"]),
        (&["start"], &[], &["unexpected argument", "start"]),
        (&["--name"], &[], &["--name=VALUE"]),
        (&["-data-dir", "a", "b"], &[], &["unexpected argument", "b"]),
        (&["--listen-client-urls=localhost:2379"], &[], &["http://HOST:PORT"]),
        (&["--listen-client-urls", "http://127.0.0.1:70000"], &[], &["http://HOST:PORT"]),
        (&["--listen-peer-urls=http://etched.example:1"], &[], &["IP address"]),
        (&["--initial-cluster=a=http://127.0.0.1:1"], &[], &["does not include this member"]),
        (&["--election-timeout=499"], &[], &["--election-timeout", "5 times"]),
        (&["--heartbeat-interval=0"], &[], &["--heartbeat-interval", "an integer"]),
        (&["--name=a"], &[("ETCD_NAME", "b")], &["ETCD_NAME", "--name"]),
        (&[], &[("ETCD_LOG_FORMAT", "xml")], &["log-format", "json"]),
        (&["--unsafe-no-fsync=perhaps"], &[], &["true or false"]),
        (&["--listen-client-urls=https://127.0.0.1:0"], &[], &["--cert-file", "--auto-tls"]),
        (&["--peer-cert-file=x", "--listen-peer-urls=https://127.0.0.1:0"], &[], &["--peer-key-file"]),
        (&["--tls-min-version=TLS1.1"], &[], &["--tls-min-version", "TLS1.2, TLS1.3"]),
        (&["--cipher-suites=TLS_RSA_WITH_RC4_128_SHA"], &[], &["--cipher-suites", "insecure"]),
        (
            &["--peer-cert-allowed-cn=a", "--peer-cert-allowed-hostname=b"],
            &[],
            &["--peer-cert-allowed-cn", "mutually exclusive"],
        ),
    ];
    for (arguments, variables, parts) in cases {
        assert_error(&run(arguments, variables, &folder.0), 2, parts);
    }
    assert_eq!(std::fs::read_dir(&folder.0).expect("there").count(), 0, "no data directory was created");
}

#[test]
fn help_and_version_ignore_other_flags() {
    let folder = TempDir::new("help");
    for spelling in ["--help", "-help", "-h", "--h"] {
        let exit = run(&[spelling], &[], &folder.0);
        assert_eq!((exit.code, exit.stderr.as_str()), (Some(0), ""), "{spelling}");
        assert!(exit.stdout.contains("--initial-cluster"), "{exit:?}");
    }
    let exit = run(&["--name=x", "-version"], &[("ETCD_NONSENSE", "1")], &folder.0);
    assert!(exit.code == Some(0) && exit.stdout.starts_with("etcd Version: 3."), "{exit:?}");
}

#[test]
fn an_address_in_use_is_named() {
    let folder = TempDir::new("ports");
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}", taken.local_addr().expect("bound"));
    let free = "http://127.0.0.1:0";
    let clients = ["--listen-client-urls", &url, "--listen-peer-urls", free];
    assert_error(&run(&clients, &[], &folder.0), 1, &["cannot listen for clients", "--listen-client-urls"]);
    let peers = ["--listen-client-urls", free, "--listen-peer-urls", &url];
    assert_error(&run(&peers, &[], &folder.0), 1, &["cannot listen for peers", "--listen-peer-urls"]);
}

const FREE_PORTS: [&str; 2] =
    ["--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"];

fn start_in(data_dir: &str, more: &[&str]) -> Exit {
    let arguments = [&FREE_PORTS[..], &["--data-dir", data_dir], more].concat();
    run(&arguments, &[], &std::env::temp_dir())
}

#[test]
fn an_unusable_data_directory_is_named() {
    let folder = TempDir::new("directories");
    std::fs::write(folder.path("file"), "x").expect("written");
    assert_error(&start_in(&folder.path("file"), &[]), 1, &["cannot use data directory", "--data-dir"]);
    assert_error(&start_in("/proc/etched", &[]), 1, &["cannot use data directory", "--data-dir"]);
}

#[test]
fn a_data_directory_belongs_to_one_member() {
    let folder = TempDir::new("identity");
    let data = folder.path("data");
    let member = Member::start(&data, &[]);
    assert_error(&start_in(&data, &[]), 1, &["in use by another process", "--data-dir"]);
    stop(member);
    // Flags for a new cluster are ignored, as in etcd.
    let later = ["--initial-cluster=other=http://127.0.0.1:1", "--initial-cluster-state=existing"];
    stop(Member::start(&data, &later));
    let identity = format!("{data}/member/identity");
    let good = std::fs::read(&identity).expect("written by the member");
    // Format version 4 and some ids.
    std::fs::write(&identity, frame::encode(Kind::Identity, &[4, 1, 1, 1])).expect("written");
    assert_error(&start_in(&data, &[]), 1, &["version 4", "newer build"]);
    let mut newer = good.clone();
    newer[4] = 9;
    std::fs::write(&identity, &newer).expect("written");
    assert_error(&start_in(&data, &[]), 1, &["version 9", "newer build"]);
    std::fs::write(&identity, &good[..7]).expect("written");
    assert_error(&start_in(&data, &[]), 1, &["identity", "member remove"]);
    std::fs::write(&identity, &good).expect("written");
    stop(Member::start(&data, &[]));
}

#[test]
fn a_damaged_data_directory_is_rejected_and_can_be_dumped() {
    let folder = TempDir::new("damage");
    let data = folder.path("data");
    let state = format!("{data}/member/checkpoint/manifest");
    // Checkpoints are written in the background, so a member may stop before its first one.
    for _ in 0..50 {
        let member = Member::start(&data, &["--snapshot-count=1"]);
        wait_for_leader(member.client_address);
        stop(member);
        if std::fs::exists(&state).expect("readable") {
            break;
        }
    }
    let dump = |part: &str, directory: &str| run(&["util", part, "dump", directory], &[], &folder.0);
    for part in ["log", "checkpoint"] {
        let good = dump(part, &data);
        assert!(good.code == Some(0) && good.stderr.is_empty() && !good.stdout.is_empty(), "{good:?}");
        std::fs::create_dir_all(folder.path("empty")).expect("made");
        for path in [folder.path("empty"), folder.path("missing"), format!("{data}/member/identity")] {
            assert_error(&dump(part, &path), 1, &[&path]);
        }
    }
    assert_error(&run(&["util"], &[], &folder.0), 2, &["etched util log dump DIR"]);
    assert_error(&run(&["util", "log", "dump"], &[], &folder.0), 2, &["etched util log dump DIR"]);

    let segment = format!("{data}/member/wal/0000000000000001.log");
    let good = std::fs::read(&segment).expect("there");
    let change = |at: usize, to: u8| {
        let mut bytes = good.clone();
        bytes[at] = to;
        std::fs::write(&segment, bytes).expect("written");
    };
    // A start repairs what has cost nothing, so this is the last batch.
    let last = good[..1 << 16].windows(4).rposition(|bytes| bytes == b"EtWB").expect("a batch");
    change(last + 1, 0);
    assert_error(&start_in(&data, &[]), 1, &["0000000000000001.log", "corrupt at offset", "member remove"]);
    let dumped = dump("log", &data);
    assert!(dumped.code == Some(1) && dumped.stdout.contains("\"kind\":\"damage\""), "{dumped:?}");
    change(4, 7);
    assert_error(&start_in(&data, &[]), 1, &["format version 7", "newer build"]);
    std::fs::write(&segment, &good).expect("written");

    let good = std::fs::read(&state).expect("a checkpoint was made");
    for fill in [0u8, 0xff, 0x55] {
        let mut bytes = good.clone();
        bytes[64..].fill(fill);
        std::fs::write(&state, bytes).expect("written");

        let dumped = dump("checkpoint", &data);
        assert!(dumped.code == Some(1) && !dumped.stderr.contains("panicked"), "{dumped:?}");
    }
    stop(Member::start(&data, &[]));
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    stream.set_write_timeout(Some(TIMEOUT)).expect("a socket");
    stream
}

/// Sends `bytes` and returns the bytes that the server sends until it closes the connection.
fn send(address: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = connect(address);
    let mut response = Vec::new();
    // The server may close the connection early.
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let _ = stream.read_to_end(&mut response);
    response
}

fn health(address: SocketAddr) -> String {
    let response = send(address, b"GET /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    String::from_utf8_lossy(&response).into_owned()
}

/// Polls `/health` as a load balancer does, with a connection for each request.
fn wait_until_healthy(address: SocketAddr, after: &[u8]) {
    let is_healthy = (0..10_000).any(|_| health(address).contains("200 OK"));
    assert!(is_healthy, "after {after:?}: {}", health(address));
}

/// Polls `/health` until the member has a leader.
fn wait_for_leader(address: SocketAddr) {
    let has_leader = (0..100_000).any(|_| health(address).contains("\"health\":\"true\""));
    assert!(has_leader, "no leader: {}", health(address));
}

fn http2(frames: &[Vec<u8>]) -> Vec<u8> {
    let settings = http2_frame(4, 0, 0, &[]);
    [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &settings, &frames.concat()].concat()
}

fn http2_frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("short").to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// A header block that never ends: 2,000 frames, each with a field of 16 KB.
fn endless_headers() -> Vec<u8> {
    let field = [&[0u8, 1, b'x', 0x7f, 0x81, 0x7d][..], &vec![b'y'; 16_128]].concat();
    let mut frames = vec![http2_frame(1, 0, 1, &field)];
    frames.extend((0..2000).map(|_| http2_frame(9, 0, 1, &field)));
    http2(&frames)
}

fn noise() -> Vec<u8> {
    (0..100_000u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8).collect()
}

/// Malformed HTTP/1.1 and HTTP/2 requests for the client port.
fn malformed_client_input() -> Vec<Vec<u8>> {
    let huge_header = format!("GET /health HTTP/1.1\r\nX: {}\r\n\r\n", "y".repeat(2_000_000));
    vec![
        noise(),
        b"PRI".to_vec(),
        b"PRI * HTTP/2.0\r\n\r\n".to_vec(),
        http2(&[noise()]),
        http2(&[http2_frame(1, 4, 1, &[0xff; 100])]),
        http2(&[http2_frame(0, 0, 7, &[0; 1000])]),
        http2(&[http2_frame(8, 0, 0, &[0; 4])]),
        http2(&[http2_frame(4, 0, 0, &[0, 4, 0xff, 0xff, 0xff, 0xff])]),
        endless_headers(),
        huge_header.into_bytes(),
        b"POST /etcdserverpb.KV/Put HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\nab".to_vec(),
        b"GET /\0 HTTP/1.1\r\n\r\n".to_vec(),
        b"GET /health HTTP/9.9\r\n\r\n".to_vec(),
    ]
}

/// The first message of a member of another cluster.
fn foreign_hello() -> Vec<u8> {
    encode_hello(&Hello {
        protocol: (5, 5),
        cluster_id: 77,
        from: 1,
        to: 2,
        incarnation: 1,
        level: (1, 1),
        purpose: Purpose::Appends,
        directory: DataDirectory::default(),
        to_directory: 0,
    })
}

/// Malformed messages for the peer port.
fn malformed_peer_input() -> Vec<Vec<u8>> {
    let noise = noise();
    let mut too_long = frame::encode(Kind::PeerHello, b"");
    too_long[8..12].copy_from_slice(&(200u32 << 20).to_le_bytes());
    too_long.extend(std::iter::repeat_n(noise.as_slice(), 50).flatten());
    vec![
        noise.clone(),
        foreign_hello(),
        foreign_hello()[..20].to_vec(),
        frame::encode(Kind::PeerRequest, &noise[..100]),
        too_long,
        b"GET /version HTTP/1.1\r\n\r\n".to_vec(),
        Vec::new(),
    ]
}

#[test]
fn malformed_network_input_does_not_disturb_the_member() {
    let folder = TempDir::new("garbage");
    let mut member = Member::start(&folder.path("data"), &[]);
    wait_for_leader(member.client_address);
    // Incomplete requests that stay open during the test.
    let mut client = connect(member.client_address);
    client.write_all(b"GET /health HTTP/1.1\r\nHo").expect("sent");
    let mut peer = connect(member.peer_address);
    peer.write_all(&foreign_hello()[..10]).expect("sent");
    for bytes in malformed_client_input() {
        send(member.client_address, &bytes);
        wait_until_healthy(member.client_address, &bytes[..bytes.len().min(60)]);
    }
    for bytes in malformed_peer_input() {
        let response = send(member.peer_address, &bytes);
        assert!(response.len() < 1000);
        wait_until_healthy(member.client_address, &bytes[..bytes.len().min(60)]);
    }
    assert!(member.is_alive());
    drop((client, peer));
    let output = member.stop();
    let log = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success() && !log.contains("panicked"), "{log}");
    assert!(log.lines().all(|line| line.len() < 4096), "clients cannot fill the log: {log}");
}

/// Silent clients may use up all connections, but not the files of the log.
#[test]
fn silent_connections_do_not_disturb_the_member() {
    let folder = TempDir::new("silent");
    let mut member = Member::start_with_open_files(320, &folder.path("data"));
    wait_for_leader(member.client_address);
    let mut silent: Vec<_> = (0..500).map(|_| connect(member.client_address)).collect();
    silent.extend((0..500).map(|_| connect(member.peer_address)));
    wait_until_healthy(member.client_address, b"silence");
    assert!(member.is_alive());
    let output = member.stop();
    let log = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success() && log.contains("rejected connections"), "{log}");
    assert!(!log.contains("Too many open files"), "{log}");
}
