//! An output that takes nothing neither stops a member nor keeps it from exiting.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::process::Command;

use crate::program::{Member, TIMEOUT, TempDir};
use serde_json::Value;

/// Sends `bytes` to the client port and returns all that the member answers.
fn exchange(member: &Member, bytes: &[u8], closes: bool) -> String {
    let mut stream = TcpStream::connect(member.client_address).expect("it listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    stream.write_all(bytes).expect("sent");
    if closes {
        stream.shutdown(Shutdown::Write).expect("a socket");
    }
    let mut response = Vec::new();
    stream.read_to_end(&mut response).expect("the member answers");
    String::from_utf8_lossy(&response).into_owned()
}

fn http(member: &Member, target: &str, body: &str) -> String {
    let head = format!("{target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}", body.len());
    let response = exchange(member, format!("{head}\r\n\r\n{body}").as_bytes(), false);
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    response
}

fn put(member: &Member) {
    let response = http(member, "POST /v3/kv/put", r#"{"key": "YQ==", "value": "Yg=="}"#);
    assert!(response.contains("revision"), "{response}");
}

fn dropped_lines(member: &Member) -> u64 {
    let page = http(member, "GET /metrics", "");
    let value = page.lines().find_map(|line| line.strip_prefix("etched_log_lines_dropped_total "));
    value.map_or(0, |value| value.parse().expect("a number"))
}

/// Makes a member with `--log-level=debug` log until it drops lines: that level has a line for each HTTP/2 frame.
fn overflow(member: &Member) -> u64 {
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    let window_update = b"\0\0\x04\x08\0\0\0\0\0\0\0\0\x01";
    let frames = [preface.as_slice(), &window_update.repeat(500)].concat();
    let dropped = (0..1000).find_map(|_| {
        exchange(member, &frames, true);
        Some(dropped_lines(member)).filter(|dropped| *dropped > 0)
    });
    dropped.expect("lines are dropped")
}

#[test]
fn a_member_with_a_full_pipe_serves_and_later_tells_what_it_dropped() {
    let folder = TempDir::new("full-pipe");
    let mut member = Member::start(&folder.path("data"), &["--log-level=debug"]);
    let counted = overflow(&member);
    put(&member);
    // The first line may have been read in part.
    let lines = BufReader::new(member.take_stderr()).lines().skip(1);
    let mut lines = lines.map(|line| serde_json::from_str::<Value>(&line.expect("text")).expect("JSON"));
    let notice = lines.find(|line| line["msg"] == "dropped log lines that this output did not take");
    let notice = notice.expect("a notice");
    assert_eq!(notice["level"], "warn");
    let told = notice["lines"].as_u64().expect("a number");
    assert!((counted..=dropped_lines(&member)).contains(&told), "{counted} were counted: {notice}");
}

#[test]
fn a_full_pipe_holds_up_neither_another_output_nor_the_stop() {
    let folder = TempDir::new("two-outputs");
    let outputs = format!("--log-outputs=stderr,{}", folder.path("log"));
    let member = Member::start(&folder.path("data"), &["--log-level=debug", &outputs]);
    overflow(&member);
    assert_eq!(member.stop_unread().and_then(|status| status.code()), Some(0));
    let log = std::fs::read_to_string(folder.path("log")).expect("a log");
    assert!(log.contains("received signal; shutting down") && log.contains(r#""msg":"stopped""#));
}

#[test]
fn a_log_file_that_does_not_open_does_not_hold_up_the_start() {
    let folder = TempDir::new("fifo");
    // Opening it waits for a reader.
    assert!(Command::new("mkfifo").arg(folder.path("log")).status().expect("mkfifo runs").success());
    let outputs = format!("--log-outputs={},stderr", folder.path("log"));
    let member = Member::start(&folder.path("data"), &[&outputs]);
    put(&member);
    let log = std::thread::scope(|scope| {
        let reader = scope.spawn(|| std::fs::read_to_string(folder.path("log")));
        assert!(member.stop().status.success());
        reader.join().expect("no panic").expect("a log")
    });
    assert!(log.contains("started member"), "{log}");
}

#[test]
fn a_fatal_error_ends_the_process_although_standard_error_is_full() {
    let folder = TempDir::new("fatal");
    std::fs::write(folder.path("file"), "").expect("written");
    let (mut stderr, _unread) = UnixStream::pair().expect("sockets");
    stderr.set_nonblocking(true).expect("a socket");
    while stderr.write(b".").is_ok() {}
    stderr.set_nonblocking(false).expect("a socket");
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", "60", env!("CARGO_BIN_EXE_etched"), "--data-dir", &folder.path("file")]);
    command.args(["--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"]);
    assert_eq!(command.stderr(OwnedFd::from(stderr)).status().expect("it starts").code(), Some(1));
}

#[test]
fn a_service_manager_that_reads_nothing_does_not_hold_up_the_stop() {
    let folder = TempDir::new("full-socket");
    let socket = folder.path("notify");
    let _unread = UnixDatagram::bind(&socket).expect("a socket");
    // A sender has a limit of its own, so each sends once.
    let send = || {
        let sender = UnixDatagram::unbound()?;
        sender.set_nonblocking(true)?;
        sender.send_to(b".", &socket)
    };
    while send().is_ok() {}
    let member = Member::start_with(&[("NOTIFY_SOCKET", &socket)], &folder.path("data"), &[]);
    put(&member);
    assert_eq!(member.stop_unread().and_then(|status| status.code()), Some(0));
}

#[test]
fn a_closed_output_does_not_change_the_exit_code() {
    for (arguments, code) in [("--help", 0), ("--version", 0), ("--no-such-flag", 2), ("util nothing", 2)] {
        let (closed, _) = UnixStream::pair().expect("sockets");
        closed.shutdown(Shutdown::Write).expect("a socket");
        let output = || OwnedFd::from(closed.try_clone().expect("a socket"));
        let mut command = Command::new(env!("CARGO_BIN_EXE_etched"));
        let status = command.args(arguments.split(' ')).stdout(output()).stderr(output()).status();
        assert_eq!(status.expect("it starts").code(), Some(code), "{arguments}");
    }
}
