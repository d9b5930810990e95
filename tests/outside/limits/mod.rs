//! Every limit of docs/reference/limits.md that bounds memory, against every transport. Each flood would take more
//! than the member's memory limit if nothing stopped it. Timeouts are tested in the simulator.

mod peers;
mod small_member;
mod transport;

use std::io::{Read, Write};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use etched_proto::{etcdserverpb as pb, v3lockpb};
use prost::Message;
use transport::{Call, Method, TRANSPORTS, Transport, http2_frame, http2_head, websocket_frame};

use crate::outside::{eventually, http, put};
use crate::program::{Member, TempDir};

const MEMORY_BYTES: usize = 128 << 20;
const MB: usize = 1_000_000;
/// Calls of a flood with a megabyte each.
const CALLS: usize = 140;

const RANGE: Method = ("/etcdserverpb.KV/Range", "/v3/kv/range");
const PUT: Method = ("/etcdserverpb.KV/Put", "/v3/kv/put");
const TXN: Method = ("/etcdserverpb.KV/Txn", "/v3/kv/txn");
const WATCH: Method = ("/etcdserverpb.Watch/Watch", "/v3/watch");
const LOCK: Method = ("/v3lockpb.Lock/Lock", "/v3/lock/lock");

/// Exceeds a limit. Returns the calls that are still open.
type Exceed = fn(&Client) -> Vec<Call>;

macro_rules! limits {
    ($($limit:ident),+) => {
        mod holds {
            $(#[test] fn $limit() { super::holds(stringify!($limit), super::$limit); })+
        }
    };
}

limits!(
    metadata,
    message_size,
    unfinished_requests,
    large_requests,
    simultaneous_requests,
    waiting_requests,
    decoded_transactions,
    unread_ranges,
    unread_events,
    watchers,
    small_frames
);

fn holds(name: &str, exceed: Exceed) {
    let dir = TempDir::new(name);
    let member = Member::start_with_memory(MEMORY_BYTES, &dir.path("d"), &[]);
    for transport in TRANSPORTS {
        let client = Client { member: &member, transport };
        let calls = exceed(&client);
        eventually(|| client.range(b"a", b"").response().contains(client.ok()));
        let peak = peak_bytes(&member);
        println!("{name} over {transport:?}: {} MiB", peak >> 20);
        assert!(peak < MEMORY_BYTES, "{name} over {transport:?} take {} MiB", peak >> 20);
        drop(calls);
        eventually(|| charged_bytes(&member) < 200_000);
    }
    put(&member);
}

/// The most memory that the member has used, without its code.
fn peak_bytes(member: &Member) -> usize {
    let kib = |field| member.process.status(field).expect("it runs") as usize;
    (kib("VmHWM") - kib("RssFile")) * 1024
}

fn charged_bytes(member: &Member) -> usize {
    let page = http(member.client_address, "GET /metrics", "");
    let used = page.lines().filter(|line| line.starts_with("etched_budget_used_bytes{"));
    let used = used.map(|line| line.rsplit_once(' ').and_then(|(_, bytes)| bytes.parse::<f64>().ok()));
    // A scrape is refused while unread responses fill the read budget.
    used.map(|bytes| bytes.expect("a number") as usize).reduce(|sum, bytes| sum + bytes).unwrap_or(usize::MAX)
}

struct Client<'a> {
    member: &'a Member,
    transport: Transport,
}

fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

impl Client<'_> {
    fn open(&self, method: Method) -> Call {
        Call::open(self.member.client_address, self.transport, method, "")
    }

    fn call(&self, method: Method, body: &[u8]) -> Call {
        let mut call = self.open(method);
        call.send(body, true);
        call
    }

    /// What a successful response contains.
    fn ok(&self) -> &'static str {
        if self.transport.is_json() { "\"header\"" } else { "grpc-status 0" }
    }

    fn range_request(&self, key: &[u8], end: &[u8]) -> Vec<u8> {
        let json = format!(r#"{{"key":"{}","range_end":"{}"}}"#, base64(key), base64(end));
        let (key, range_end) = (key.to_vec().into(), end.to_vec().into());
        self.transport
            .encode(&pb::RangeRequest { key, range_end, ..Default::default() }.encode_to_vec(), &json)
    }

    fn range(&self, key: &[u8], end: &[u8]) -> Call {
        self.call(RANGE, &self.range_request(key, end))
    }

    fn watch_request(&self, key: &[u8], end: &[u8], start_revision: i64) -> Vec<u8> {
        let (from, to) = (base64(key), base64(end));
        let json = format!(
            r#"{{"create_request":{{"key":"{from}","range_end":"{to}","start_revision":{start_revision}}}}}"#
        );
        let (key, range_end) = (key.to_vec().into(), end.to_vec().into());
        let create = pb::WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
        self.transport.encode(&pb::WatchRequest { request_union }.encode_to_vec(), &json)
    }

    /// Writes `count` values of a megabyte below `v`, before the first transport's turn.
    fn fill(&self, count: u8) {
        for number in (0..count).filter(|_| self.transport == Transport::Grpc) {
            let put = pb::PutRequest {
                key: vec![b'v', number].into(),
                value: vec![7; MB].into(),
                ..Default::default()
            };
            assert!(
                self.call(PUT, &self.transport.encode(&put.encode_to_vec(), ""))
                    .response()
                    .contains(self.ok())
            );
        }
    }
}

fn metadata(client: &Client) -> Vec<Call> {
    let respond = |bytes: usize| {
        let mut call = Call::open(client.member.client_address, client.transport, RANGE, &"x".repeat(bytes));
        call.send(&client.range_request(b"a", b""), true).response()
    };
    assert!(respond(15_000).contains(client.ok()), "{:?}", client.transport);
    let refusal = respond(17_000);
    assert!(refusal.contains(" 431"), "{:?}: {refusal}", client.transport);
    assert!(!respond(100_000).contains(client.ok()), "{:?}", client.transport);
    Vec::new()
}

fn message_size(client: &Client) -> Vec<Call> {
    assert!(client.range(&vec![1; 2 * MB], b"").response().contains(client.ok()), "{:?}", client.transport);
    let refusal = client.range(&vec![1; 2 * MB + 100_000], b"").response();
    assert!(refusal.contains("larger than max"), "{:?}: {refusal}", client.transport);
    let bytes = if client.transport == Transport::Gzip { 150 * MB } else { 5 * MB };
    let body = client.transport.encode(&vec![0; bytes], &format!("{{\"a\":\"{}\"}}", " ".repeat(5 * MB)));
    assert!(!client.call(RANGE, &body).response().contains(client.ok()), "{:?}", client.transport);
    Vec::new()
}

fn unfinished_requests(client: &Client) -> Vec<Call> {
    let start = match client.transport {
        Transport::Grpc => &[0, 0, 0x1e, 0, 0][..],
        Transport::Gzip => &[1, 0, 0x1e, 0, 0],
        _ => b"{\"key\":\"",
    };
    let body = [start, &vec![b'A'; MB]].concat();
    let mut calls: Vec<Call> = (0..CALLS).map(|_| client.open(RANGE)).collect();
    calls.iter_mut().for_each(|call| _ = call.send(&body, false));
    eventually(|| charged_bytes(client.member) > 10 * MB);
    calls
}

/// They all end at once.
fn large_requests(client: &Client) -> Vec<Call> {
    let body = client.range_request(&vec![1; MB], b"");
    let (start, end) = body.split_at(body.len() - 1);
    let mut calls: Vec<Call> = (0..CALLS).map(|_| client.open(RANGE)).collect();
    if client.transport == Transport::WebSocket {
        calls.iter_mut().for_each(|call| _ = call.send(&body, true));
    } else {
        calls.iter_mut().for_each(|call| _ = call.send(start, false));
        calls.iter_mut().for_each(|call| _ = call.send(end, true));
    }
    let served = calls.iter_mut().map(Call::response).filter(|response| response.contains(client.ok()));
    assert!(served.count() > 0, "{:?}", client.transport);
    calls
}

/// Their data waits in the sockets of a busy member, so that all of it can be read at once.
fn simultaneous_requests(client: &Client) -> Vec<Call> {
    let body = client.range_request(&vec![1; MB], b"");
    let (start, rest) = body[..body.len().min(500_000) - 1].split_at(body.len() / 15);
    let mut calls: Vec<Call> = (0..3 * CALLS).map(|_| client.open(RANGE)).collect();
    // Exceeds the first flow-control window, so the client learns of the larger one.
    calls.iter_mut().for_each(|call| _ = call.send(start, false));
    client.member.process.signal("STOP");
    for call in &mut calls {
        call.socket.set_nonblocking(true).expect("a socket");
        call.send(rest, false);
    }
    client.member.process.signal("CONT");
    calls
}

/// Requests for a lock that is taken, with a megabyte in a field that the member does not know or keep.
fn waiting_requests(client: &Client) -> Vec<Call> {
    let request = |name: &[u8], lease: i64| {
        let mut protobuf = v3lockpb::LockRequest { name: name.to_vec().into(), lease }.encode_to_vec();
        prost::encoding::bytes::encode(15, &vec![0; MB], &mut protobuf);
        let json = format!(r#"{{"name":"{}","lease":{lease},"a":"{}"}}"#, base64(name), " ".repeat(MB));
        client.transport.encode(&protobuf, &json)
    };
    let name = format!("{:?}", client.transport);
    for lease in [1, 2] {
        http(
            client.member.client_address,
            "POST /v3/lease/grant",
            &format!(r#"{{"ID":{lease},"TTL":9000}}"#),
        );
    }
    assert!(client.call(LOCK, &request(name.as_bytes(), 1)).response().contains(client.ok()), "{name}");
    let body = request(name.as_bytes(), 2);
    (0..CALLS).map(|_| client.call(LOCK, &body)).collect()
}

/// A million empty operations, at the top and nested.
fn decoded_transactions(client: &Client) -> Vec<Call> {
    let (flat, list) = ([0x12, 0].repeat(MB), format!("{{\"success\":[{}{{}}]}}", "{},".repeat(MB)));
    let nest = |field, inner: &Vec<u8>| {
        let mut outer = Vec::new();
        prost::encoding::bytes::encode(field, inner, &mut outer);
        outer
    };
    let nested = (nest(2, &nest(4, &flat)), format!("{{\"success\":[{{\"request_txn\":{list}}}]}}"));
    for (protobuf, json) in [(flat, list), nested] {
        let refusal = client.call(TXN, &client.transport.encode(&protobuf, &json)).response();
        // A connection may be reset while its request is still being sent.
        assert!(
            refusal.contains("too many") || !client.transport.is_http2(),
            "{:?}: {refusal}",
            client.transport
        );
    }
    Vec::new()
}

fn unread_ranges(client: &Client) -> Vec<Call> {
    client.fill(12);
    let mut calls: Vec<Call> = (0..CALLS).map(|_| client.range(b"v", b"w")).collect();
    calls.iter_mut().for_each(|call| _ = call.wait());
    calls
}

/// Each watcher catches up by itself, so it shares nothing with the others.
fn unread_events(client: &Client) -> Vec<Call> {
    client.fill(12);
    let body = client.watch_request(b"v", b"w", 1);
    let mut calls: Vec<Call> = (0..CALLS).map(|_| client.open(WATCH)).collect();
    calls.iter_mut().for_each(|call| _ = call.send_message(&body).wait());
    eventually(|| charged_bytes(client.member) > 10 * MB);
    calls
}

fn watchers(client: &Client) -> Vec<Call> {
    let (mut call, body) = (client.open(WATCH), client.watch_request(&vec![1; MB], b"", 0));
    (0..CALLS).for_each(|_| _ = call.send_message(&body));
    eventually(|| charged_bytes(client.member) > 10 * MB);
    vec![call]
}

/// Frames that cost the member more than the client, which reads nothing: pings, or streams with unread data.
fn small_frames(client: &Client) -> Vec<Call> {
    let mut call = client.open(WATCH);
    let progress = client.transport.encode(&[26, 0], r#"{"progress_request":{}}"#);
    call.send_message(&client.watch_request(b"a", b"", 0));
    call.socket.set_write_timeout(Some(Duration::from_secs(2))).expect("a socket");
    let flood = |round: u32| match client.transport {
        Transport::Post => {
            [format!("{:x}\r\n", progress.len()).as_bytes(), &progress, b"\r\n"].concat().repeat(500)
        }
        Transport::WebSocket => websocket_frame(0x89, &[0; 125]).repeat(8000),
        _ => {
            let streams = (0..200).map(|stream| 3 + 2 * (200 * round + stream));
            let heads = streams.flat_map(|stream| http2_head(client.transport, WATCH, stream, ""));
            // An unknown frame fills the read buffer that one unread byte would keep.
            let unread = [http2_frame(0, 0, 1, &progress), http2_frame(0xee, 0, 0, &[0; 16_000])].concat();
            heads.chain(unread.repeat(60)).collect()
        }
    };
    let _ = (0..200).try_for_each(|round| call.socket.write_all(&flood(round)));
    vec![call]
}

#[test]
fn a_client_may_leave_with_its_request_unfinished_and_the_response_blocked() {
    let dir = TempDir::new("blocked-response");
    let member = Member::start(&dir.path("d"), &[]);
    let mut call = Client { member: &member, transport: Transport::PostOverHttp2 }.open(RANGE);
    let window_of_one_byte = http2_frame(4, 0, 0, &[0, 4, 0, 0, 0, 1]);
    let request = http2_head(Transport::PostOverHttp2, ("", "/version"), 3, "");
    call.socket.write_all(&[window_of_one_byte, request].concat()).expect("sent");
    let (data_head, mut received) = (&http2_frame(0, 0, 3, &[0])[..9], Vec::new());
    while !received.ends_with(data_head) {
        assert_eq!((&call.socket).take(1).read_to_end(&mut received).expect("a response"), 1);
    }
    drop(call);
    put(&member);
    let output = member.stop();
    assert!(output.status.success(), "{output:?}");
}
