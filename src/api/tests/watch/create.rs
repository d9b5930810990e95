//! Create requests.

use super::*;

/// etcd:W1, etcd:W27.
#[test]
fn created_without_events() {
    block_on(async {
        let member = Member::start("w1", 1).await;
        let mut client = member.kv().await;
        client.put(put("a", "1")).await.expect("a put");
        let mut stream = Stream::open(&member).await;
        let past = pb::WatchCreateRequest { start_revision: 1, ..on("a", "") };
        let created = stream.create(past).await;
        assert_eq!((shape(&created), created.events.len()), ((0, true, false, ""), 0));
        assert_eq!((header(&created), created.compact_revision), (2, 0));
        assert_eq!(summary(&stream.events(1).await), [(2, "a".to_string(), false)]);
        member.stop().await;
    });
}

/// etcd:W4, etcd:W5.
#[test]
fn ids_are_numbered_skipping_used_ones() {
    block_on(async {
        let member = Member::start("w4", 1).await;
        let mut stream = Stream::open(&member).await;
        let named = |watch_id| pb::WatchCreateRequest { watch_id, ..on("a", "") };
        let mut ids = Vec::new();
        for id in [0, 1, 0, 3, 0, 0, i64::MIN] {
            let created = stream.create(named(id)).await;
            assert!(created.created && !created.canceled);
            ids.push(created.watch_id);
        }
        assert_eq!(ids, [0, 1, 2, 3, 4, 5, i64::MIN]);
        let duplicate = (-1, true, true, "mvcc: duplicate watch ID provided on the WatchStream");
        assert_eq!(shape(&stream.create(named(3)).await), duplicate);
        // Ids are per stream.
        assert_eq!(Stream::open(&member).await.create(named(0)).await.watch_id, 0);
        member.stop().await;
    });
}
