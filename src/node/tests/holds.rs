//! What readers keep of compacted data, judged by the files and descriptors that the operating system shows.

use std::ops::Range;

use super::members::NONE;
use super::*;
use crate::tests::FREE_BYTES;
use crate::types::{CompactionRequest, Error, KeyValue, Reads};

const KEYS: usize = 40;
const VALUE_BYTES: usize = 10_000;
const STORE_BYTES: u64 = (KEYS * VALUE_BYTES) as u64;
const TABLE_BYTES: u64 = 32 * 1024;

/// A member without a cache, whose keys fill ten tables.
struct Store {
    node: Node<TestRuntime>,
    cluster: Cluster,
}

/// It does not compress, so that it takes its length on the disk.
fn value(round: usize) -> Vec<u8> {
    etched_testkit::noise(round as u64, VALUE_BYTES)
}

fn put_value(key: &str, round: usize) -> PutRequest {
    PutRequest { value: value(round).into(), ..put(key, "") }
}

impl Store {
    async fn new(name: &str) -> Store {
        let mut cluster = Cluster::new(name, 1);
        cluster.configs[0].segment_bytes = TABLE_BYTES;
        let store = Store { node: cluster.start(0).await, cluster };
        store.node.inner.consensus.values().cache().set_capacity(0, None);
        store.rewrite(0..1).await;
        store
    }

    async fn compact(&self) {
        let request = CompactionRequest { revision: self.node.view().revision(), physical: true };
        self.node.compact(request, NONE).await.expect("a compaction");
    }

    async fn overwrite(&self, keys: impl Iterator<Item = usize>, round: usize) {
        for key in keys {
            self.node.put(put_value(&format!("k{key}"), round), NONE).await.expect("a put");
        }
        self.compact().await;
        self.node.inner.consensus.defragment().await.expect("space");
    }

    async fn rewrite(&self, rounds: Range<usize>) {
        for round in rounds {
            self.overwrite(0..KEYS, round).await;
        }
    }

    /// The size of the checkpoint after the next sweep, in copies of the store.
    async fn copies(&self) -> u64 {
        TestRuntime::sleep(Duration::from_secs(6)).await;
        let files = std::fs::read_dir(self.cluster.root.join("n0/checkpoint")).expect("a folder").flatten();
        files.map(|file| file.metadata().expect("a file").len()).sum::<u64>() / STORE_BYTES
    }

    async fn read(&self, records: impl Iterator<Item = KeyValue>) -> Result<Vec<Vec<u8>>, Error> {
        let loaded = self.node.load_values(&records.collect::<Vec<_>>(), Caching::Bypass, NONE).await;
        Ok(loaded.map_err(|it| it.error)?.iter().map(|record| record.value().to_vec()).collect())
    }

    async fn watch(&self) -> WatchSession<TestRuntime> {
        let mut session = self.node.watch_session(NONE, None);
        let create = WatchCreate {
            range: KeyRange::single("k7"),
            start_revision: 0,
            progress_notify: false,
            filters: Vec::new(),
            prev_kv: true,
            watch_id: 0,
            fragment: false,
        };
        session.create(create).await;
        session.next(1).await.expect("it is created");
        session
    }
}

async fn assert_compacted(session: &mut WatchSession<TestRuntime>) {
    let outputs = session.next(1).await.expect("a response");
    assert!(matches!(outputs[..], [WatchOutput::Canceled { compact_revision: 1.., .. }]), "{outputs:?}");
}

#[test]
fn a_stray_record_keeps_neither_its_table_nor_its_value() {
    block_on(async {
        let store = Store::new("stray").await;
        store.node.put(put_value("k0", 9), NONE).await.expect("a put that is never saved");
        let stray: Vec<KeyValue> = store.node.view().records().collect();
        store.rewrite(1..2).await;
        assert_eq!(store.copies().await, 1);
        assert!(stray.iter().all(|it| it.fetch(Reads::Blocking).is_err_and(|unread| unread.is_released())));
    });
}

#[test]
fn a_view_keeps_its_own_data_and_nothing_later() {
    block_on(async {
        let store = Store::new("held-view").await;
        store.node.put(put_value("k0", 0), NONE).await.expect("a put that is never saved");
        let view = store.node.view();
        store.compact().await;
        store.rewrite(1..8).await;
        assert_eq!(store.copies().await, 2);
        assert_eq!(store.node.inner.consensus.values().garbage().held_table_bytes() / STORE_BYTES, 1);
        assert!(store.read(view.records()).await == Ok(vec![value(0); KEYS + 1]));
        drop(view);
        assert_eq!(store.copies().await, 1);
    });
}

#[test]
fn a_view_outlasts_many_rewrites_of_its_tables() {
    block_on(async {
        let store = Store::new("held-rewrites").await;
        let view = store.node.view();
        for round in 0..8 {
            store.overwrite((round..KEYS).step_by(8), 1).await;
        }
        assert!(store.read(view.records()).await == Ok(vec![value(0); KEYS]));
    });
}

#[test]
fn holds_give_way_before_the_disk_is_full() {
    block_on(async {
        let store = Store::new("held-short").await;
        let (view, mut session) = (store.node.view(), store.watch().await);
        store.rewrite(1..2).await;
        assert_eq!(store.copies().await, 2);
        FREE_BYTES.set(3 * TABLE_BYTES);
        assert_eq!((store.copies().await, store.node.view().alarms().iter().count()), (1, 0));
        assert_eq!(store.read(view.records()).await.err(), Some(Error::Timeout));
        assert_compacted(&mut session).await;
        assert_eq!(get(&store.node, "k7").await, Some(value(1)));
    });
}

#[test]
fn the_oldest_holds_end_at_the_limit() {
    block_on(async {
        let (store, mut views) = (Store::new("held-limit").await, Vec::new());
        for round in 1..8 {
            views.push(store.node.view());
            store.rewrite(round..round + 1).await;
            assert!(store.copies().await <= 3);
        }
        assert_eq!(store.read(views[0].records()).await.err(), Some(Error::Timeout));
        assert!(store.read(views[6].records()).await == Ok(vec![value(6); KEYS]));
    });
}

#[test]
fn a_slow_watcher_gets_its_compacted_events_and_a_stalled_one_is_canceled() {
    block_on(async {
        let store = Store::new("held-events").await;
        let (mut slow, mut stalled) = (store.watch().await, store.watch().await);
        store.rewrite(1..2).await;
        TestRuntime::sleep(Duration::from_secs(30)).await;
        let outputs = slow.next(1).await.expect("an event");
        let [WatchOutput::Events { events, .. }] = &outputs[..] else { panic!("{outputs:?}") };
        assert!(events.as_slice()[0].previous().is_some_and(|it| it.value() == value(0)));
        drop(outputs);
        TestRuntime::sleep(Duration::from_secs(35)).await;
        let files = std::fs::read_dir(store.cluster.root.join("n0/checkpoint")).expect("a folder");
        let files = files.flatten().filter(|file| file.metadata().is_ok_and(|it| it.len() > 0));
        assert_eq!(files.count(), 2 * (10 + 1) + 1, "one round and the manifest, their copies, the reserve");
        assert_compacted(&mut stalled).await;
    });
}

#[test]
fn an_embedder_can_keep_a_response() {
    block_on(async {
        let store = Store::new("held-response").await;
        let request = PutRequest { prev_kv: true, ..put("k7", "small") };
        let (response, _) = store.node.put(request, NONE).await.expect("a put");
        store.rewrite(1..3).await;
        assert!(response.prev_kv.is_some_and(|it| it.value() == value(0)));
    });
}

#[test]
fn many_tables_need_few_descriptors() {
    block_on(async {
        let store = Store::new("descriptors").await;
        store.overwrite(KEYS..5 * KEYS, 0).await;
        assert!(store.read(store.node.view().records()).await == Ok(vec![value(0); 5 * KEYS]));
        // Only Linux lists them.
        let Ok(descriptors) = std::fs::read_dir("/proc/self/fd") else { return };
        let open = descriptors.flatten().filter_map(|it| std::fs::read_link(it.path()).ok());
        assert_eq!(open.filter(|path| path.starts_with(store.cluster.root.join("n0/checkpoint"))).count(), 8);
    });
}
