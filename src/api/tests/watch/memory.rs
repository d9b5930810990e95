//! Watchers and their responses on a small machine: a connection gets 16 MiB, and all unsent responses 8 MiB.

use super::*;
use crate::runtime::{MachineMemory, timeout};
use crate::tests::MEMORY;

async fn small_member(name: &str) -> Member {
    MEMORY.set(Some(MachineMemory { total_bytes: 128 << 20, available_bytes: 128 << 20 }));
    Member::start(name, 1).await
}

#[test]
fn watchers_beyond_the_budget_are_refused_until_others_end() {
    block_on(async {
        let member = small_member("watcher-budget").await;
        let (mut stream, large) = (Stream::open(&member).await, on(&"k".repeat(1 << 20), ""));
        for id in 0..6 {
            assert_eq!(shape(&stream.create(large.clone()).await), (id, true, false, ""));
        }
        let reason = "rpc error: code = Unknown desc = etcdserver: too many requests";
        assert_eq!(shape(&stream.create(large.clone()).await), (-1, true, true, reason));
        stream.is_silent().await;
        stream.send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id: 2 })).await;
        assert!(stream.next().await.canceled);
        assert_eq!(shape(&stream.create(large).await), (6, true, false, ""));
        drop(stream);
        member.stop().await;
    });
}

#[test]
fn stalled_watchers_give_way_only_to_one_that_needs_the_memory() {
    block_on(async {
        let member = small_member("watch-budget").await;
        let used = || member.node.gauges().get("node.watch_budget_bytes").expect("a gauge");
        let mut kv = member.kv().await;
        for number in 0..40 {
            kv.put(put(&format!("k{number}"), &"v".repeat(700_000))).await.expect("a put");
        }
        let history = pb::WatchCreateRequest { start_revision: 1, ..on("k", "l") };
        let mut stalled = Vec::new();
        while used() < (8 << 20) - 700_000 {
            stalled.push(Stream::open(&member).await);
            stalled.last_mut().expect("pushed").create(history.clone()).await;
            TestRuntime::sleep(Duration::from_millis(100)).await;
        }
        let before = used();
        TestRuntime::sleep(Duration::from_secs(200)).await;
        assert_eq!(used(), before, "a slow watcher has no timeout");
        let mut reading = Stream::open(&member).await;
        reading.create(history).await;
        let events = timeout::<TestRuntime, _>(Duration::from_secs(30), reading.events(40)).await;
        let revisions: Vec<i64> = summary(&events.expect("in time")).iter().map(|event| event.0).collect();
        assert_eq!(revisions, (2..42).collect::<Vec<_>>());
        assert!(used() < before && used() > 0, "only as many give way as needed: {}", used());
        drop((stalled, reading, kv));
        member.stop().await;
    });
}

#[test]
fn a_revision_beyond_the_budget_arrives_whole() {
    block_on(async {
        let member = small_member("watch-parts").await;
        let (mut kv, value) = (member.kv().await, |number: usize| number.to_string().repeat(30_000));
        for number in 10..100 {
            kv.put(put(&format!("k{number}"), &value(number))).await.expect("a put");
        }
        let mut stream = Stream::open(&member).await;
        stream.create(pb::WatchCreateRequest { prev_kv: true, fragment: true, ..on("k", "l") }).await;
        kv.delete_range(pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false })
            .await
            .expect("a delete");
        let responses = [stream.next().await, stream.next().await, stream.next().await];
        assert_eq!(responses.each_ref().map(|it| it.fragment), [true, true, false]);
        let previous =
            responses.into_iter().flat_map(|it| it.events).map(|it| it.prev_kv.expect("asked for").value);
        assert!(previous.eq((10..100).map(value)));
        drop((stream, kv));
        member.stop().await;
    });
}

#[test]
fn a_client_that_stalls_within_a_revision_keeps_no_compacted_tables() {
    block_on(async {
        let member = small_member("watch-stalled-parts").await;
        let held = || member.node.gauges().get("checkpoint.held_table_bytes").expect("a gauge");
        let mut kv = member.kv().await;
        for number in 0..200 {
            kv.put(put(&format!("k{number}"), &"v".repeat(60_000))).await.expect("a put");
        }
        member.node.defragment_files(Default::default()).await.expect("a checkpoint");
        let mut stream = Stream::open(&member).await;
        stream.create(pb::WatchCreateRequest { prev_kv: true, ..on("k", "l") }).await;
        kv.delete_range(delete("k", "l")).await.expect("a delete");
        let revision = kv.put(put("z", "")).await.expect("a put").into_inner().header.expect("one").revision;
        kv.compact(pb::CompactionRequest { revision, physical: true }).await.expect("a compaction");
        TestRuntime::sleep(Duration::from_secs(50)).await;
        assert!(held() > 0, "a slow client may still get the values");
        TestRuntime::sleep(Duration::from_secs(25)).await;
        assert_eq!(held(), 0);
        drop((stream, kv));
        member.stop().await;
    });
}
