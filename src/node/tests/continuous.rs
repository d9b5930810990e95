//! Continuous backups of running clusters in a directory.

use std::io;
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;

use super::*;
use crate::backup::archive::{
    Archive, BackupKey, BackupSettings, BaseLimits, Directory, End, History, Object, ObjectStore, Restored,
    Section, Target, status,
};
use crate::backup::snapshot::Content;
use crate::runtime::lock;
use crate::store::codec::log::piece;
use crate::types::{Digest, Payload};

const INTERVAL_MS: u64 = 50;

pub(super) async fn restore_backup(
    archive: &Archive,
    id: Option<u64>,
    target: Target,
) -> Result<Restored, String> {
    crate::backup::archive::restore(archive, id, target, u64::MAX).await.map(|(restored, ..)| restored)
}

impl Cluster {
    /// Saves a backup in a directory of its own, which all members share.
    pub(super) fn back_up(&mut self, key: Option<&BackupKey>) {
        let store = |name: &str| {
            let disk = TestDisk::at(&self.root.join("backup"));
            Arc::new(Directory::new(disk, name))
        };
        let stores: Vec<_> = self.configs.iter().map(|config| store(&config.name)).collect();
        for (config, store) in self.configs.iter_mut().zip(stores) {
            config.backup = Some(BackupSettings {
                url: "file:///backup".to_owned(),
                store,
                other_keys: Vec::new(),
                has_retention: true,
                key: key.cloned(),
                interval_ms: INTERVAL_MS,
                retention_ms: 600_000,
                bases: BaseLimits { pieces: 8, ..BaseLimits::default() },
            });
        }
    }

    pub(super) fn archive(&self) -> Archive {
        let settings = self.configs[0].backup.clone().expect("a backup");
        Archive::new::<TestRuntime>(settings.store, settings.key).with_other_keys(settings.other_keys)
    }

    /// The newest state in the backup, as soon as it has `revision`.
    pub(super) async fn restored(&self, revision: i64) -> Restored {
        let mut last = None;
        for _ in 0..100 {
            match restore_backup(&self.archive(), None, Target::Newest).await {
                Ok(restored) if restored.view.revision() >= revision => return restored,
                other => last = Some(other.map(|restored| restored.view.revision())),
            }
            TestRuntime::sleep(Duration::from_millis(100)).await;
        }
        panic!("the backup does not get revision {revision}: {last:?}");
    }
}

pub(super) async fn write(node: &Node<TestRuntime>, numbers: std::ops::Range<u32>) -> Vec<(i64, Digest)> {
    let mut states = Vec::new();
    for number in numbers {
        let value = number.to_string();
        let (_, header) = node.put(put("a", &value), RequestContext::default()).await.expect("a put");
        let view = node.view();
        assert_eq!(view.revision(), header.revision);
        states.push((header.revision, view.digest()));
        TestRuntime::sleep(Duration::from_millis(7)).await;
    }
    states
}

#[test]
fn a_backup_follows_the_leader() {
    block_on(async {
        let mut cluster = Cluster::new("continuous", 3);
        let key = BackupKey::parse(&"12".repeat(32)).expect("a key");
        cluster.back_up(Some(&key));
        let mut nodes = Vec::new();
        for n in 0..3 {
            nodes.push(cluster.start(n).await);
        }
        let mut states = write(&nodes[0], 0..60).await;
        let leader = nodes[0].inspect_status().0.leader;
        let at = nodes.iter().position(|node| node.member_id() == leader).expect("a leader");
        nodes[at].stop().await;
        states.extend(write(&nodes[(at + 1) % 3], 60..90).await);
        let last = states.last().expect("a write").0;
        let newest = cluster.restored(last).await;
        assert_eq!(newest.cluster_id, nodes[0].cluster_id());
        let spans = status(&cluster.archive()).await.expect("readable");
        assert_eq!(spans.len(), 1, "the new leader goes on without a gap: {spans:?}");
        for (revision, _) in states.iter().filter(|(revision, _)| *revision >= spans[0].begin.1) {
            let restored = restore_backup(&cluster.archive(), None, Target::Revision(*revision)).await;
            assert_eq!(restored.expect("restored").view.revision(), *revision);
        }
        for node in nodes {
            node.stop().await;
        }
    });
}

#[test]
fn a_cluster_restored_from_a_backup_goes_on() {
    block_on(async {
        let mut source = Cluster::new("continuous-source", 1);
        source.back_up(None);
        let node = source.start(0).await;
        let (revision, _) = write(&node, 0..20).await[10];
        source.restored(node.view().revision()).await;
        node.stop().await;
        let restored = restore_backup(&source.archive(), None, Target::Revision(revision)).await;
        let content = Content::of(&restored.expect("restored").view);
        let cluster = Cluster::new("continuous-restored", 1);
        let disk = TestDisk::at(&cluster.root.join("n0"));
        let data = (content, Default::default());
        restore::<TestRuntime>(&disk, &cluster.configs[0], data, None, Some(0)).await.expect("written");
        drop(disk);
        let node = cluster.start(0).await;
        assert_eq!(get(&node, "a").await.as_deref(), Some(b"10".as_slice()));
        node.stop().await;
    });
}

/// The log behind the backup was purged, so another history begins.
#[test]
fn a_gap_begins_another_history() {
    block_on(async {
        let mut cluster = Cluster::new("continuous-gap", 1);
        cluster.back_up(None);
        (cluster.configs[0].snapshot_count, cluster.configs[0].catchup_entries) = (5, 1);
        let node = cluster.start(0).await;
        write(&node, 0..10).await;
        cluster.restored(node.view().revision()).await;
        node.stop().await;
        let backup = cluster.configs[0].backup.take();
        drop(node);
        tokio::task::yield_now().await;
        let node = cluster.start(0).await;
        write(&node, 10..40).await;
        node.stop().await;
        drop(node);
        tokio::task::yield_now().await;
        cluster.configs[0].backup = backup;
        let node = cluster.start(0).await;
        let (last, digest) = write(&node, 40..50).await[9];
        let restored = cluster.restored(last).await;
        assert_eq!(restored.view.digest(), digest);
        assert_eq!(status(&cluster.archive()).await.expect("readable").len(), 2);
        let error = restore_backup(&cluster.archive(), None, Target::Revision(last - 25)).await;
        assert!(error.expect_err("in the gap").contains("resumes at revision"));
        node.stop().await;
    });
}

/// A supervisor restarts a member that has lost its disk, which gives an empty cluster with the same id.
#[test]
fn an_empty_cluster_does_not_hide_the_backup_of_the_lost_one() {
    let mut cluster = Cluster::new("continuous-lost", 1);
    cluster.back_up(None);
    let lost = block_on(async {
        let node = cluster.start(0).await;
        write(&node, 0..20).await;
        let lost = cluster.restored(21).await;
        node.stop().await;
        lost
    });
    std::fs::rename(cluster.root.join("n0"), cluster.root.join("lost")).expect("moved");
    block_on(async {
        let (node, archive) = (cluster.start(0).await, cluster.archive());
        while status(&archive).await.expect("readable").len() < 2 {
            TestRuntime::sleep(Duration::from_millis(INTERVAL_MS)).await;
        }
        let error = restore_backup(&archive, None, Target::Newest).await.expect_err("two clusters");
        assert!(error.contains("--cluster-id"), "{error}");
        let restored = restore_backup(&archive, Some(lost.cluster_id), Target::Newest).await;
        assert_eq!(restored.expect("restored").view.revision(), 21);
        node.stop().await;
    });
}

/// As a lifecycle rule does, or a person.
#[test]
fn removed_objects_are_saved_again() {
    fn files(folder: &std::path::Path) -> Vec<std::path::PathBuf> {
        let paths = std::fs::read_dir(folder).expect("a folder").flatten().map(|entry| entry.path());
        paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
    }
    block_on(async {
        let mut cluster = Cluster::new("continuous-repair", 1);
        cluster.back_up(None);
        let node = cluster.start(0).await;
        for kind in ["base", "log"] {
            let (revision, _) = write(&node, 0..10).await[9];
            cluster.restored(revision).await;
            let mut doomed = files(&cluster.root.join("backup"));
            doomed.retain(|path| path.file_name().is_some_and(|name| name.to_string_lossy().contains(kind)));
            assert!(!doomed.is_empty());
            doomed.iter().for_each(|path| std::fs::remove_file(path).expect("removed"));
            assert_eq!(cluster.restored(revision).await.view.digest(), node.view().digest(), "{kind}");
        }
        node.stop().await;
    });
}

/// Notes the names that are deleted.
#[derive(Debug)]
struct Deletions {
    store: Arc<dyn ObjectStore>,
    names: Mutex<Vec<String>>,
}

impl ObjectStore for Deletions {
    fn put<'a>(&'a self, name: &'a str, content: Vec<u8>) -> BoxFuture<'a, io::Result<()>> {
        self.store.put(name, content)
    }

    fn get<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        self.store.get(name)
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        self.store.list(folder)
    }

    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        lock(&self.names).push(name.to_owned());
        self.store.delete(name)
    }
}

/// After two concurrent leaders the log of a base can be in an earlier section, and a cleanup can stop anywhere.
#[test]
fn expired_bases_are_deleted_before_any_log() {
    let mut cluster = Cluster::new("continuous-retention", 1);
    cluster.back_up(None);
    let (history, sections) = block_on(async {
        let (node, archive) = (cluster.start(0).await, cluster.archive());
        let history = History { cluster_id: node.cluster_id(), number: 1 };
        while archive.sections(history).await.expect("listed").len() < 4 {
            write(&node, 0..10).await;
        }
        node.stop().await;
        // The newest base may be unfinished.
        (history, archive.sections(history).await.expect("listed")[..3].to_vec())
    });
    let settings = cluster.configs[0].backup.as_mut().expect("a backup");
    let deletions = Arc::new(Deletions { store: settings.store.clone(), names: Mutex::default() });
    (settings.store, settings.retention_ms) = (deletions.clone(), 0);
    block_on(async {
        let (node, archive) = (cluster.start(0).await, cluster.archive());
        while archive.sections(history).await.expect("listed").iter().any(|it| sections.contains(it)) {
            write(&node, 0..10).await;
        }
        node.stop().await;
    });
    let mut names = lock(&deletions.names).clone();
    names.retain(|name| sections.iter().any(|section| name.contains(&format!("/{section}/"))));
    let first_log = names.iter().position(|name| name.contains("/log-")).expect("a log was deleted");
    let last_base = names.iter().rposition(|name| name.contains("/base-")).expect("a base was deleted");
    assert!(last_base < first_log, "{names:#?}");
}

impl Cluster {
    /// Runs the only member on the directory `name` for these writes, until some backup restores its state. Returns the id
    /// of that backup, and the state's digest.
    fn run_on(&self, name: &str, numbers: std::ops::Range<u32>) -> (u64, Digest) {
        let _ = std::fs::rename(self.root.join(name), self.root.join("n0"));
        let saved = block_on(async {
            let node = self.start(0).await;
            write(&node, numbers).await;
            // Less than the time to a verification, which would repair the backup.
            TestRuntime::sleep(Duration::from_millis(10 * INTERVAL_MS)).await;
            let (ids, digest) = (node.cluster_id()..node.cluster_id() + 3, node.view().digest());
            node.stop().await;
            for id in ids {
                if self.newest(id).await == Ok(digest) {
                    return (id, digest);
                }
            }
            panic!("no backup has the state of {name}");
        });
        std::fs::rename(self.root.join("n0"), self.root.join(name)).expect("moved");
        saved
    }

    pub(super) async fn newest(&self, id: u64) -> Result<Digest, String> {
        restore_backup(&self.archive(), Some(id), Target::Newest).await.map(|it| it.view.digest())
    }
}

/// The volume was not mounted once. Both runs have entries with the same terms and indexes.
#[test]
fn a_member_returns_to_its_own_backup_after_a_start_on_an_empty_directory() {
    for (name, is_log_purged) in [("continuous-empty", false), ("continuous-empty-purged", true)] {
        let mut cluster = Cluster::new(name, 1);
        cluster.back_up(None);
        if is_log_purged {
            (cluster.configs[0].snapshot_count, cluster.configs[0].catchup_entries) = (5, 1);
        }
        let (id, _) = cluster.run_on("own", 0..30);
        let (other, stray) = cluster.run_on("empty", 0..1);
        assert_eq!((other, cluster.run_on("own", 30..35).0), (id + 1, id));
        assert_eq!(block_on(cluster.newest(other)), Ok(stray));
    }
}

/// Both runs have the same members, directories and terms.
#[test]
fn a_copy_of_the_disk_does_not_continue_the_backup_of_the_original() {
    fn copy(from: &std::path::Path, to: &std::path::Path) {
        std::fs::create_dir(to).expect("created");
        for entry in std::fs::read_dir(from).expect("a folder").flatten() {
            match entry.path().is_dir() {
                true => copy(&entry.path(), &to.join(entry.file_name())),
                false => drop(std::fs::copy(entry.path(), to.join(entry.file_name())).expect("copied")),
            }
        }
    }
    let mut cluster = Cluster::new("continuous-copy", 1);
    cluster.back_up(None);
    let (id, _) = cluster.run_on("own", 0..5);
    copy(&cluster.root.join("own"), &cluster.root.join("copy"));
    cluster.run_on("own", 5..30);
    let (other, stray) = cluster.run_on("copy", 100..103);
    assert_eq!((other, cluster.run_on("own", 30..35).0), (id + 1, id));
    assert_eq!(block_on(cluster.newest(other)), Ok(stray));
}

/// Each object is there, and has valid checksums.
#[test]
fn only_a_backup_that_restores_counts_as_verified() {
    block_on(async {
        let mut cluster = Cluster::new("continuous-replay", 1);
        cluster.back_up(None);
        cluster.configs[0].backup.as_mut().expect("a backup").bases = BaseLimits::default();
        let (node, archive) = (cluster.start(0).await, cluster.archive());
        TestRuntime::sleep(Duration::from_millis(4 * INTERVAL_MS)).await;
        let (revision, digest) = write(&node, 0..10).await[9];
        cluster.restored(revision).await;
        let End { history, section, .. } =
            archive.end(node.cluster_id()).await.expect("read").expect("there");
        let last = archive.objects(history, section).await.expect("listed").pop().expect("a piece");
        let mut piece = archive.read_piece(history, section, last).await.expect("read");
        piece.entries.iter_mut().for_each(|entry| entry.payload = Payload::Blank);
        archive.write::<TestRuntime>(history, section, last, piece::encode(&piece)).await.expect("written");
        assert!(cluster.newest(node.cluster_id()).await.is_err());
        let metric = |name: &str| {
            let page = node.metrics_page().text();
            page.lines().find_map(|line| line.strip_prefix(name)?.parse::<f64>().ok()).expect("a metric")
        };
        assert_eq!(cluster.restored(revision).await.view.digest(), digest, "repaired");
        assert!(metric("etched_backup_failures_total ") > 0.0);
        assert!(metric("etched_backup_verified_age_seconds ") > 1.4, "not replayed since the repair");
        TestRuntime::sleep(Duration::from_secs(10)).await;
        assert!(metric("etched_backup_verified_age_seconds ") < 2.0);
        node.stop().await;
    });
}

/// As a clone of the cluster's machines does that runs with the same flags.
#[test]
fn a_member_leaves_a_backup_that_another_cluster_continues() {
    block_on(async {
        let mut cluster = Cluster::new("continuous-shared", 1);
        cluster.back_up(None);
        let (node, archive) = (cluster.start(0).await, cluster.archive());
        let (revision, _) = write(&node, 0..10).await[9];
        cluster.restored(revision).await;
        let End { history, section, .. } =
            archive.end(node.cluster_id()).await.expect("read").expect("there");
        let (ahead, head) = (Section { index: 1000, ..section }, Object::Base { part: 0, is_last: false });
        archive.write::<TestRuntime>(history, ahead, head, Vec::new()).await.expect("written");
        TestRuntime::sleep(Duration::from_secs(3)).await;
        assert_eq!(cluster.newest(node.cluster_id() + 1).await, Ok(node.view().digest()));
        node.stop().await;
    });
}

#[test]
fn members_with_the_same_name_do_not_share_a_temporary_file() {
    let root = Cluster::new("continuous-namesakes", 1);
    let disk = TestDisk::at(&root.root);
    // A folder in the way of the object leaves the temporary file, as a crash does.
    let fail = |process, cluster: &str| {
        let (name, directory) =
            (format!("{cluster}-1/object"), Directory::new(disk.clone(), "n").for_process(process));
        std::fs::create_dir_all(root.root.join(&name)).expect("created");
        block_on(directory.put(&name, vec![1])).expect_err("a folder");
        let names = block_on(directory.list("")).expect("listed");
        Vec::from_iter(names.into_iter().filter(|name| name.starts_with("unfinished")))
    };
    let first = fail(1, "a");
    assert_eq!(fail(1, "b").len(), 2, "one for each cluster");
    let later = fail(2, "a");
    assert!(later.len() == 2 && !later.contains(&first[0]), "{first:?} is replaced: {later:?}");
}

#[test]
fn a_lost_value_stops_the_bases_of_a_backup_but_not_its_log() {
    block_on(async {
        let (mut cluster, context) = (Cluster::new("continuous-corrupt", 1), RequestContext::default());
        cluster.back_up(None);
        let node = cluster.start(0).await;
        let (_, header) = node.put(put("lost", &"v".repeat(1000)), context).await.expect("a put");
        cluster.restored(header.revision).await;
        super::storage::evict_all(&node).await;
        super::storage::corrupt(&node, "lost");
        write(&node, 0..200).await;
        let sections = async || {
            let archive = cluster.archive();
            let history = archive.histories().await.expect("readable")[0];
            archive.sections(history).await.expect("readable").len()
        };
        let before = sections().await;
        TestRuntime::sleep(Duration::from_secs(130)).await;
        let (revision, _) = write(&node, 0..1).await[0];
        cluster.restored(revision).await;
        assert_eq!(sections().await, before);

        let (_, header) = node.put(put("lost", "again"), context).await.expect("a put");
        let compaction = crate::types::CompactionRequest { revision: header.revision, physical: true };
        node.compact(compaction, context).await.expect("a compaction");
        write(&node, 0..20).await;
        assert!(sections().await > before);
    });
}
