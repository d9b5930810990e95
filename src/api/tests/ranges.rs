//! KV.Range and KV.RangeStream: ranges of all sizes and orders, and the memory that they may take.

use etched_proto::etcdserverpb::request_op::Request as Op;
use prost::Message;
use tower::Service;

use super::*;
use crate::api::convert;
use crate::api::convert::response_encoder::{self, RecordFields, record_len};
use crate::api::grpc::chunk_encoder::ChunkEncoder;
use crate::api::grpc::chunked_body::MAX_CHUNKED_BYTES;

const EVERYTHING: &[u8] = &[0];

fn all() -> pb::RangeRequest {
    pb::RangeRequest { range_end: EVERYTHING.into(), ..get("\0") }
}

/// `count` keys `k000000`... with values of `value_bytes`, 100 in a transaction.
pub(super) async fn fill(member: &Member, count: usize, value_bytes: usize) {
    let mut kv = member.kv().await;
    let value = "v".repeat(value_bytes);
    for from in (0..count).step_by(100) {
        let one = |n| put(&format!("k{n:06}"), &format!("{}{value}", n % 7));
        let success = (from..count.min(from + 100))
            .map(|n| pb::RequestOp { request: Some(Op::RequestPut(one(n))) })
            .collect();
        kv.txn(pb::TxnRequest { success, ..Default::default() }).await.expect("puts");
    }
}

/// The expected response, converted from the state of the member by the generated code.
fn expected(member: &Member, request: &pb::RangeRequest) -> pb::RangeResponse {
    let view = member.node.inspect();
    let response = view.range(&convert::range(request.clone()).expect("valid")).expect("readable");
    let header = member.node.header(view.revision());
    convert::range_response(convert::response_header(&header), &response)
}

#[test]
fn ranges_of_all_sizes_and_orders() {
    block_on(async {
        let member = Member::start("ranges", 1).await;
        // More keys than one step of a walk visits, and more than the first walk remembers.
        fill(&member, 20_000, 20).await;
        let mut kv = member.kv().await;
        let requests = [
            all(),
            get("k000007"),
            get("nothing"),
            pb::RangeRequest { range_end: "k".into(), ..get("z") },
            pb::RangeRequest { limit: 10, ..all() },
            pb::RangeRequest { limit: 17_000, ..all() },
            pb::RangeRequest { limit: 20_000, ..all() },
            pb::RangeRequest { count_only: true, ..all() },
            pb::RangeRequest { keys_only: true, ..all() },
            pb::RangeRequest { keys_only: true, sort_target: 4, sort_order: 1, limit: 50, ..all() },
            pb::RangeRequest { sort_order: 1, limit: 30, ..all() },
            pb::RangeRequest { sort_order: 2, limit: 30, ..all() },
            pb::RangeRequest { sort_order: 2, sort_target: 4, ..all() },
            pb::RangeRequest { sort_order: 2, sort_target: 3, limit: 3, ..all() },
            pb::RangeRequest { sort_target: 4, limit: 30, ..all() },
            pb::RangeRequest { min_mod_revision: 20, max_mod_revision: 40, limit: 1500, ..all() },
            pb::RangeRequest { max_create_revision: 190, ..all() },
            pb::RangeRequest { revision: 50, ..all() },
        ];
        for request in requests {
            let response = kv.range(request.clone()).await.expect("a read").into_inner();
            assert!(response == expected(&member, &request), "{request:?}");
        }
        member.stop().await;
    });
}

#[test]
fn a_long_range_yields_among_deleted_keys() {
    block_on(async {
        let member = Member::start("range-of-tombstones", 1).await;
        fill(&member, 30_000, 0).await;
        let delete =
            pb::DeleteRangeRequest { key: "k000010".into(), range_end: "k01".into(), prev_kv: false };
        member.kv().await.delete_range(delete).await.expect("a delete");
        let response = member.kv().await.range(all()).await.expect("a read").into_inner();
        assert!(response == expected(&member, &all()));
        let (request, shown) = (convert::range(all()).expect("valid"), RecordFields::ALL);
        let measured = member.node.measure_range(&request, Default::default(), |it| record_len(it, shown));
        let (range, header) = measured.await.expect("a read");
        let mut encoder = ChunkEncoder::new(response_encoder::range(&header, shown, range));
        let lengths = [(); 2].map(|()| encoder.next_chunk(usize::MAX).expect("in memory").len());
        assert!(lengths[0] > 0 && lengths[1] == 0 && encoder.has_more(), "{lengths:?}");
        drop(encoder);
        member.stop().await;
    });
}

#[test]
fn large_records_come_whole() {
    block_on(async {
        let member = Member::start("large-range", 1).await;
        let mut kv = member.kv().await;
        for n in 0..40 {
            kv.put(put(&format!("k{n:02}"), &format!("{n:02}").repeat(40_000))).await.expect("a put");
        }
        let response = kv.range(all()).await.expect("a read").into_inner();
        assert!(response == expected(&member, &all()) && response.kvs.len() == 40);
        // Also in a transaction, and as the previous records of a delete.
        let op = |request| vec![pb::RequestOp { request: Some(request) }];
        let read = pb::TxnRequest { success: op(Op::RequestRange(all())), ..Default::default() };
        let response = kv.txn(read).await.expect("a transaction").into_inner();
        assert!(response.encoded_len() > 3_200_000 && response.responses.len() == 1);
        let delete = pb::DeleteRangeRequest { key: "\0".into(), range_end: EVERYTHING.into(), prev_kv: true };
        let response = kv.delete_range(delete).await.expect("a delete").into_inner();
        assert_eq!(
            (response.deleted, response.prev_kvs.len(), response.prev_kvs[39].value.len()),
            (40, 40, 80_000)
        );
        member.stop().await;
    });
}

async fn chunks(member: &Member, request: pb::RangeRequest) -> Vec<pb::RangeResponse> {
    let mut stream = member.kv().await.range_stream(request).await.expect("a stream").into_inner();
    let mut chunks = Vec::new();
    while let Some(chunk) = stream.message().await.expect("a chunk") {
        chunks.push(chunk.range_response.expect("a response"));
    }
    chunks
}

/// etcd:R12.
#[test]
fn keys_only_ranges_have_leases_on_every_path() {
    block_on(async {
        let member = Member::start("keys-only", 1).await;
        let mut kv = member.kv().await;
        let grant = pb::LeaseGrantRequest { id: 7, ttl: 600 };
        pb::lease_client::LeaseClient::new(member.channel().await).lease_grant(grant).await.expect("a lease");
        kv.put(pb::PutRequest { lease: 7, ..put("a", "old") }).await.expect("a put");
        // The second round has responses that are encoded in steps.
        for more_keys in [0, 5000] {
            fill(&member, more_keys, 1).await;
            for (sort_target, sort_order, revision) in [(0, 0, 0), (0, 1, 0), (2, 0, 0), (4, 0, 0), (0, 0, 2)]
            {
                let request =
                    pb::RangeRequest { keys_only: true, sort_target, sort_order, revision, ..all() };
                let mut found = vec![kv.range(request.clone()).await.expect("a range").into_inner().kvs];
                found
                    .push(chunks(&member, request.clone()).await.into_iter().flat_map(|it| it.kvs).collect());
                for writes in [None, Some(Op::RequestPut(put("b", "")))] {
                    let success = [Op::RequestRange(request.clone())].into_iter().chain(writes);
                    let success = success.map(|op| pb::RequestOp { request: Some(op) }).collect();
                    let txn = kv.txn(pb::TxnRequest { success, ..Default::default() }).await.expect("a txn");
                    let Some(pb::response_op::Response::ResponseRange(range)) =
                        txn.into_inner().responses.remove(0).response
                    else {
                        panic!("no range")
                    };
                    found.push(range.kvs);
                }
                for (path, kvs) in found.iter().enumerate() {
                    let leased = kvs.iter().find(|kv| kv.key == "a").expect("the key");
                    assert_eq!((leased.lease, leased.value.len()), (7, 0), "path {path} of {request:?}");
                }
            }
        }
    });
}

/// etcd:RS1–RS6.
#[test]
fn streams_join_to_the_whole_range() {
    block_on(async {
        let member = Member::start("streams", 1).await;
        fill(&member, 20_000, 300).await;
        let requests = [
            all(),
            pb::RangeRequest { limit: 10_000, ..all() },
            pb::RangeRequest { limit: 10_000, sort_order: 1, ..all() },
            // Order NONE sorts ascending by the target.
            pb::RangeRequest { sort_target: 4, ..all() },
            pb::RangeRequest { sort_target: 3, limit: 10_000, ..all() },
            pb::RangeRequest { sort_target: 3, limit: 7, keys_only: true, ..all() },
            pb::RangeRequest { sort_target: 1, count_only: true, ..all() },
            pb::RangeRequest { sort_target: 2, ..get("nothing") },
            pb::RangeRequest { keys_only: true, ..all() },
            pb::RangeRequest { count_only: true, ..all() },
            pb::RangeRequest { revision: 50, ..all() },
            get("k000007"),
            get("nothing"),
        ];
        for request in requests {
            let chunks = chunks(&member, request.clone()).await;
            let (last, others) = chunks.split_last().expect("a last chunk");
            assert!(others.iter().all(|one| one.header.is_none() && !one.more && one.count == 0));
            assert!(others.iter().all(|one| !one.kvs.is_empty() && one.encoded_len() < 3 << 20));
            assert!(last.header.is_some());
            assert!(!request.count_only || others.is_empty());
            let mut joined = last.clone();
            joined.kvs = chunks.into_iter().flat_map(|one| one.kvs).collect();
            assert!(joined == expected(&member, &request), "{request:?}");
        }
        let whole = chunks(&member, all()).await;
        assert_eq!((whole.len() > 3, whole[0].kvs.len()), (true, 10));
        member.stop().await;
    });
}

/// etcd:RS5.
#[test]
fn unsupported_streams_are_refused() {
    block_on(async {
        let member = Member::start("not-streamed", 1).await;
        let mut kv = member.kv().await;
        let sort = refused_with(Code::Unimplemented, "RangeStream does not support custom sort orders");
        let filter = refused_with(Code::Unimplemented, "RangeStream does not support revision filters");
        let cases = [
            (pb::RangeRequest { sort_order: 2, ..all() }, sort.clone()),
            (pb::RangeRequest { sort_order: 1, sort_target: 3, ..all() }, sort.clone()),
            (pb::RangeRequest { sort_order: 2, min_mod_revision: 1, ..all() }, sort),
            (pb::RangeRequest { min_mod_revision: 1, ..all() }, filter.clone()),
            (pb::RangeRequest { max_create_revision: 1, ..all() }, filter),
            (get(""), refused_with(Code::InvalidArgument, "etcdserver: key is not provided")),
            (
                pb::RangeRequest { revision: 99, ..all() },
                refused_with(Code::OutOfRange, "etcdserver: mvcc: required revision is a future revision"),
            ),
        ];
        for (request, refused) in cases {
            assert_eq!(refusal(kv.range_stream(request).await), refused);
        }
        member.stop().await;
    });
}

/// Sends `request` and does not read the body of the response.
async fn send_without_reading(
    mut channel: GrpcChannel,
    method: &str,
    request: &pb::RangeRequest,
) -> http::Response<hyper::body::Incoming> {
    let message = request.encode_to_vec();
    let framed = [&[0, 0, 0, 0, message.len() as u8], message.as_slice()].concat();
    let body = tonic::body::Body::new(http_body_util::Full::new(bytes::Bytes::from(framed)));
    let request = http::Request::post(format!("/etcdserverpb.KV/{method}"))
        .header("content-type", "application/grpc")
        .body(body)
        .expect("a request");
    channel.call(request).await.expect("a response")
}

#[test]
fn reads_past_the_budget_are_refused() {
    block_on(async {
        let budget = |config: &mut NodeConfig| config.read_budget_bytes = 2 * MAX_CHUNKED_BYTES;
        let member = Member::with("budget", 1, budget, ServerOptions::default()).await;
        fill(&member, 20_000, 500).await;
        let mut kv = member.kv().await.max_decoding_message_size(usize::MAX);
        let text = "etcdserver: too many bytes in flight for reads, try again later";
        let refused = refused_with(Code::ResourceExhausted, text);
        for method in ["Range", "RangeStream"] {
            let mut slow = Vec::new();
            for _ in 0..2 {
                slow.push(send_without_reading(member.channel().await, method, &all()).await);
            }
            let response = kv.range(all()).await.map(|_| "a response");
            assert_eq!(refusal(response), refused);
            assert_eq!(refusal(kv.range_stream(all()).await), refused);
            // Small reads and writes go on.
            kv.range(get("k000001")).await.expect("a small read");
            kv.put(put("x", "y")).await.expect("a put");
            // Dropped responses return their part of the budget.
            drop(slow);
            while let Err(status) = kv.range(all()).await {
                assert_eq!(status.code(), Code::ResourceExhausted);
                TestRuntime::sleep(Duration::from_millis(5)).await;
            }
        }
        member.stop().await;
    });
}

#[test]
fn unread_responses_give_way_to_other_clients() {
    block_on(async {
        let budget = |config: &mut NodeConfig| config.read_budget_bytes = 8 * MAX_CHUNKED_BYTES;
        let member = Member::with("unread", 1, budget, ServerOptions::default()).await;
        fill(&member, 20_000, 500).await;
        let (greedy, mut unread) = (member.channel().await, Vec::new());
        for _ in 0..8 {
            unread.push(send_without_reading(greedy.clone(), "Range", &all()).await);
        }
        let mut kv = member.kv().await.max_decoding_message_size(usize::MAX);
        for _ in 0..3 {
            kv.range(all()).await.expect("a large read of another client");
        }
        drop(unread);
        member.stop().await;
    });
}

#[test]
fn unread_responses_end_in_time() {
    block_on(async {
        let short = |config: &mut NodeConfig| config.transfer_timeout_ms = 400;
        let member = Member::with("unread-time", 1, short, ServerOptions::default()).await;
        fill(&member, 20_000, 500).await;
        let taken = || member.node.gauges().get("node.read_budget_bytes").expect("a gauge");
        // One is too large for the client's windows, the other fits into them but not into those of a client
        // that closes them.
        let unread = send_without_reading(member.channel().await, "Range", &all()).await;
        let closed = GrpcChannel::with_window::<TestRuntime>(&TestNet, &member.address, 0)
            .await
            .expect("a connection");
        let small = pb::RangeRequest { limit: 20, ..all() };
        let blocked = send_without_reading(closed, "Range", &small).await;
        assert!(taken() > MAX_CHUNKED_BYTES);
        while taken() > 0 {
            TestRuntime::sleep(Duration::from_millis(5)).await;
        }
        drop((unread, blocked));
        member.stop().await;
    });
}

/// Writes that come after a transaction do not wait for its ranges.
#[test]
fn ranges_of_a_transaction_do_not_delay_writes() {
    block_on(async {
        let member = Member::start("txn-ranges", 1).await;
        fill(&member, 20_000, 20).await;
        crate::tests::BLOCKING_TIME.set(Duration::from_secs(1));
        let mut kv = member.kv().await;
        let op = |request| pb::RequestOp { request: Some(request) };
        let sorted = pb::RangeRequest { sort_order: 2, sort_target: 4, limit: 1, ..all() };
        let ranges = vec![op(Op::RequestRange(sorted)); 10];
        let nested = op(Op::RequestTxn(pb::TxnRequest { success: ranges, ..Default::default() }));
        let success = vec![op(Op::RequestPut(put("x", "1"))), nested.clone(), nested.clone(), nested];
        let request = pb::TxnRequest { success, ..Default::default() };
        let mut other = kv.clone();
        let reading =
            TestRuntime::spawn("txn", async move { other.txn(request).await.expect("a transaction") });
        while kv.range(get("x")).await.expect("a read").into_inner().count == 0 {
            TestRuntime::sleep(Duration::from_millis(1)).await;
        }
        for _ in 0..10 {
            kv.put(put("x", "2")).await.expect("a put");
        }
        assert!(member.node.gauges().get("node.slow_reads") == Some(1), "the ranges are still being read");
        let response = reading.await.expect("a response").into_inner();
        let Some(pb::response_op::Response::ResponseTxn(nested)) = &response.responses[3].response else {
            panic!("{response:?}")
        };
        let Some(pb::response_op::Response::ResponseRange(range)) = &nested.responses[9].response else {
            panic!("{response:?}")
        };
        // The range sees the put of its own transaction, and none of the later ones.
        assert_eq!((range.count, range.kvs.len(), range.more), (20_001, 1, true));
        member.stop().await;
    });
}
