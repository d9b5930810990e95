//! The events that watchers get.

use futures_util::StreamExt;

use super::*;

/// A client that does not read is cancelled once it reads again (etcd:W11).
#[test]
fn compaction_overtakes_a_slow_watcher() {
    block_on(async {
        let member = Member::start("w11", 1).await;
        let mut client = member.kv().await;
        let mut stream = Stream::open(&member).await;
        assert!(stream.create(on("a", "")).await.created);
        let value = "x".repeat(200_000);
        for _ in 0..60 {
            client.put(put("a", &value)).await.expect("a put");
        }
        client.compact(compaction(61)).await.expect("a compaction");
        let mut last = 1;
        let canceled = loop {
            let response = stream.next().await;
            if response.canceled {
                break response;
            }
            for event in &response.events {
                assert_eq!(kv(event).mod_revision, last + 1, "nothing is skipped before the cancel");
                last += 1;
            }
        };
        assert_eq!((shape(&canceled), canceled.compact_revision), ((0, false, true, ""), 61));
        assert!(last < 60, "it was slow: {last}");
        // The stream stays open for other watchers.
        let again = pb::WatchCreateRequest { start_revision: 61, ..on("a", "") };
        assert!(stream.create(again).await.created);
        assert_eq!(summary(&stream.events(1).await), [(61, "a".to_string(), false)]);
        member.stop().await;
    });
}

/// Without a compaction a slow client gets all events (etcd:W11).
#[test]
fn a_slow_watcher_catches_up() {
    block_on(async {
        let member = Member::start("w11-catch-up", 1).await;
        let mut client = member.kv().await;
        let mut stream = Stream::open(&member).await;
        let create = pb::WatchCreateRequest { prev_kv: true, ..on("a", "") };
        assert!(stream.create(create).await.created);
        let value = "x".repeat(100_000);
        for _ in 0..60 {
            client.put(put("a", &value)).await.expect("a put");
        }
        for (event, main) in stream.events(60).await.iter().zip(2..) {
            assert_eq!(kv(event).mod_revision, main);
            let before = event.prev_kv.as_ref().map(|kv| (kv.mod_revision, kv.value.len()));
            assert_eq!(before, (main > 2).then_some((main - 1, 100_000)));
        }
        member.stop().await;
    });
}

/// etcd:W14, etcd:W25.
#[test]
fn a_revision_arrives_whole_and_in_order() {
    block_on(async {
        let member = Member::start("w14", 1).await;
        let mut client = member.kv().await;
        let mut stream = Stream::open(&member).await;
        assert!(stream.create(on("a", "d")).await.created);
        client.txn(all_of(vec![put_op("c", "1"), put_op("z", "1"), put_op("a", "1")])).await.expect("a txn");
        let response = stream.next().await;
        assert_eq!(summary(&response.events), [(2, "c".to_string(), false), (2, "a".to_string(), false)]);
        let is_create = |event: &Event| kv(event).create_revision == kv(event).mod_revision;
        assert!(response.events.iter().all(is_create));
        client.delete_range(delete("a", "z")).await.expect("a delete");
        let response = stream.next().await;
        assert_eq!(summary(&response.events), [(3, "a".to_string(), true), (3, "c".to_string(), true)]);
        let bare = |event: &Event| kv(event).create_revision == 0 && kv(event).version == 0;
        assert!(response.events.iter().all(bare));
        member.stop().await;
    });
}

/// etcd:W16.
#[test]
fn filters_leave_kinds_out() {
    block_on(async {
        let member = Member::start("w16", 1).await;
        let mut client = member.kv().await;
        let mut stream = Stream::open(&member).await;
        for filters in [vec![0], vec![1], vec![0, 1], vec![7]] {
            assert!(stream.create(pb::WatchCreateRequest { filters, ..on("a", "") }).await.created);
        }
        client.put(put("a", "1")).await.expect("a put");
        client.delete_range(delete("a", "")).await.expect("a delete");
        let mut got = Vec::new();
        while got.len() < 4 {
            let response = stream.next().await;
            let id = response.watch_id;
            got.extend(summary(&response.events).into_iter().map(|(main, _, deleted)| (id, main, deleted)));
        }
        stream.is_silent().await;
        got.sort_unstable();
        assert_eq!(got, [(0, 3, true), (1, 2, false), (3, 2, false), (3, 3, true)]);
        member.stop().await;
    });
}

/// etcd:W22.
#[test]
fn catching_up_goes_by_bounded_batches() {
    const REVISIONS: i64 = 2_300;
    block_on(async {
        let member = Member::start("w22", 1).await;
        let client = member.kv().await;
        let puts = (0..REVISIONS).map(|_| {
            let mut client = client.clone();
            async move { client.put(put("a", "1")).await.expect("a put") }
        });
        futures_util::stream::iter(puts).buffer_unordered(200).for_each(|_| async {}).await;
        let mut stream = Stream::open(&member).await;
        let past = pb::WatchCreateRequest { start_revision: 2, ..on("a", "") };
        assert!(stream.create(past).await.created);
        let mut next = 2;
        while next < REVISIONS + 2 {
            let response = stream.next().await;
            assert!(response.events.len() <= 1000, "{}", response.events.len());
            for event in &response.events {
                assert_eq!(kv(event).mod_revision, next);
                next += 1;
            }
        }
        member.stop().await;
    });
}

/// etcd:W14. The revision is too large for one turn of publishing, of the catch-up and of encoding.
#[test]
fn a_large_revision_arrives_whole() {
    const KEYS: usize = 9000;
    block_on(async {
        let member = Member::start("w14-large", 1).await;
        let (mut client, keys) =
            (member.kv().await, (0..KEYS).map(|n| format!("k{n:04}")).collect::<Vec<_>>());
        for keys in keys.chunks(125) {
            client.txn(all_of(keys.iter().map(|key| put_op(key, "")).collect())).await.expect("a txn");
        }
        let mut stream = Stream::open(&member).await;
        for _ in 0..4 {
            assert!(stream.create(on("k", "l")).await.created);
        }
        client.delete_range(delete("k", "l")).await.expect("a delete");
        let mut waiting = std::collections::BTreeSet::from([0, 1, 2, 3]);
        while !waiting.is_empty() {
            let response = stream.next().await;
            assert!(waiting.remove(&response.watch_id));
            assert!(
                response.events.iter().map(|event| &kv(event).key[..]).eq(keys.iter().map(String::as_bytes))
            );
        }
        member.stop().await;
    });
}

/// etcd:W7. The member follows the key's versions instead of reading the changes between them.
#[test]
fn a_quiet_key_is_replayed_across_deletions_and_a_compaction() {
    block_on(async {
        let member = Member::start("w7-quiet", 1).await;
        let (mut client, mut expected) = (member.kv().await, Vec::new());
        for round in 0..6 {
            let others = (0..100).map(|n| put_op(&format!("other{n}"), "")).collect();
            client.txn(all_of(others)).await.expect("a txn");
            let is_delete = round % 2 == 1;
            if is_delete {
                client.delete_range(delete("q", "")).await.expect("a delete");
            } else {
                client.put(put("q", "1")).await.expect("a put");
            }
            expected.push((3 + 2 * round, is_delete));
        }
        client.compact(compaction(4)).await.expect("a compaction");
        let mut stream = Stream::open(&member).await;
        assert!(stream.create(pb::WatchCreateRequest { start_revision: 4, ..on("q", "") }).await.created);
        let events = stream.events(5).await;
        let seen: Vec<_> =
            events.iter().map(|event| (kv(event).mod_revision, kv(event).version == 0)).collect();
        assert_eq!(seen, expected[1..]);
        member.stop().await;
    });
}
