//! Clients that begin requests and do not finish them.

use super::*;

const PUT: &str = "/etcdserverpb.KV/Put";

/// A prefix that announces a message of 2 MB, and one byte of it.
const ANNOUNCEMENT: &[u8] = &[0, 0, 0x1e, 0x84, 0x80, 10];

fn charged_bytes(member: &Member) -> usize {
    member.node.gauges().get("node.request_budget_bytes").expect("a gauge")
}

/// Waits until the charged bytes are as expected.
async fn wait_for_charge(member: &Member, is_expected: impl Fn(usize) -> bool) {
    for _ in 0..2000 {
        if is_expected(charged_bytes(member)) {
            return;
        }
        TestRuntime::sleep(Duration::from_millis(5)).await;
    }
    panic!("{} bytes are charged", charged_bytes(member));
}

#[test]
fn announced_bytes_take_no_memory() {
    block_on(async {
        let member = Member::start("announced", 1).await;
        let methods =
            [PUT, "/etcdserverpb.Auth/Authenticate", "/etcdserverpb.Watch/Watch", "/v3lockpb.Lock/Lock"];
        for method in methods {
            let mut stream = connect(&member).await;
            for id in (1..=101).step_by(2) {
                stream.write_all(&open_stream(id, method)).await.expect("sent");
                stream.write_all(&frame(DATA, id, ANNOUNCEMENT)).await.expect("sent");
            }
            wait_for_charge(&member, |bytes| bytes >= 51 * 8 * 1024).await;
            TestRuntime::sleep(Duration::from_millis(20)).await;
            assert!(charged_bytes(&member) < 51 * 100 * 1024, "{method}: {}", charged_bytes(&member));
            drop(stream);
            wait_for_charge(&member, |bytes| bytes == 0).await;
        }
        member.stop().await;
    });
}

/// Begins a put and sends `frames` times 16 KiB of it.
async fn begin_put(stream: &mut impl Stream, id: u32, frames: usize) {
    stream.write_all(&open_stream(id, PUT)).await.expect("sent");
    let mut first = ANNOUNCEMENT.to_vec();
    first.resize(16 * 1024, 0);
    stream.write_all(&frame(DATA, id, &first)).await.expect("sent");
    for _ in 1..frames {
        stream.write_all(&frame(DATA, id, &[0; 16 * 1024])).await.expect("sent");
    }
}

#[test]
fn unfinished_requests_leave_memory_to_others() {
    block_on(async {
        let small = |config: &mut NodeConfig| config.request_budget_bytes = 2 << 20;
        let member = Member::with("unfinished", 1, small, ServerOptions::default()).await;
        // Two clients may take half each.
        let mut greedy = [connect(&member).await, connect(&member).await];
        for stream in &mut greedy {
            for id in (1..=41).step_by(2) {
                begin_put(stream, id, 3).await;
                // The connection's window has space for some of them.
                TestRuntime::sleep(Duration::from_millis(2)).await;
            }
        }
        wait_for_charge(&member, |bytes| bytes > 1_800_000).await;
        let mut kv = member.kv().await;
        for _ in 0..10 {
            kv.put(put("a", &"x".repeat(400_000))).await.expect("a large put of another client");
        }
        for stream in &mut greedy {
            while read_frame(stream).await.expect("a refusal").kind != HEADERS {}
        }
        assert!(charged_bytes(&member) <= 2 << 20);
        drop(greedy);
        member.stop().await;
    });
}

#[test]
fn a_request_must_arrive_in_time() {
    block_on(async {
        let short = |config: &mut NodeConfig| config.transfer_timeout_ms = 400;
        let member = Member::with("late-request", 1, short, ServerOptions::default()).await;
        for method in [PUT, "/etcdserverpb.Watch/Watch", "/etcdserverpb.Cluster/MemberList"] {
            let mut stream = connect(&member).await;
            let began = TestRuntime::now();
            stream.write_all(&open_stream(1, method)).await.expect("sent");
            stream.write_all(&frame(DATA, 1, ANNOUNCEMENT)).await.expect("sent");
            let refusal = loop {
                let frame = read_frame(&mut stream).await.expect("a response");
                assert_ne!(frame.kind, RST_STREAM, "{method}");
                // END_STREAM.
                if frame.kind == HEADERS && frame.flags & 1 == 1 {
                    break frame;
                }
            };
            assert!(!refusal.payload.is_empty());
            assert!(TestRuntime::now() - began >= Duration::from_millis(350), "{method}");
        }
        member.stop().await;
    });
}
