//! A member whose side job panics.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::BoxFuture;

use super::continuous::restore_backup;
use super::*;
use crate::backup::archive::{Archive, BackupSettings, BaseLimits, Directory, ObjectStore, Target};

/// A store whose uploads panic while it is broken.
#[derive(Debug)]
struct Fragile {
    store: Arc<dyn ObjectStore>,
    is_broken: AtomicBool,
}

impl ObjectStore for Fragile {
    fn put<'a>(&'a self, name: &'a str, content: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        assert!(!self.is_broken.load(Ordering::Relaxed), "on purpose");
        self.store.put(name, content)
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        self.store.get(name)
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        self.store.list(folder)
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        self.store.delete(name)
    }
}

#[test]
fn a_backup_that_panics_is_counted_and_catches_up() {
    block_on(async {
        let mut cluster = Cluster::new("side-job", 1);
        let directory = Arc::new(Directory::new(TestDisk::at(&cluster.root.join("backup")), "n0"));
        let store = Arc::new(Fragile { store: directory, is_broken: false.into() });
        cluster.configs[0].backup = Some(BackupSettings {
            url: "file:///backup".to_owned(),
            store: store.clone(),
            other_keys: Vec::new(),
            has_retention: true,
            key: None,
            interval_ms: 50,
            retention_ms: 600_000,
            bases: BaseLimits::default(),
        });
        let node = cluster.start(0).await;
        for (value, is_broken) in [("saved", false), ("delayed", true), ("delayed again", true)] {
            store.is_broken.store(is_broken, Ordering::Relaxed);
            node.put(put("a", value), RequestContext::default()).await.expect("a put");
            TestRuntime::sleep(Duration::from_secs(2)).await;
        }
        let page = node.metrics_page().text();
        assert!(
            page.contains("etched_side_job_failures_total{kind=\"panic\",task=\"backup\"} 3\n"),
            "{page}"
        );
        store.is_broken.store(false, Ordering::Relaxed);
        TestRuntime::sleep(Duration::from_secs(5)).await;
        let restored = restore_backup(&Archive::new::<TestRuntime>(store, None), None, Target::Newest).await;
        assert_eq!(restored.expect("restored").view.revision(), node.view().revision());
        node.stop().await;
    });
}
