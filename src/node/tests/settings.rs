//! Settings belong to the cluster, whatever the flags of its leader say.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::continuous::{restore_backup, write};
use super::members::NONE;
use super::*;
use crate::backup::archive::{
    Archive, BackupKey, BackupSettings, Directory, Target, audit, status, unreadable_sections,
};
use crate::tests::shows;
use crate::types::Error;
use crate::types::limits::{DELEGATION_LEVEL, MAX_LEVEL};

type Member = Node<TestRuntime>;

fn key(digits: &str) -> BackupKey {
    BackupKey::parse(&digits.repeat(32)).expect("a key")
}

async fn pause(seconds: u64) {
    TestRuntime::sleep(Duration::from_secs(seconds)).await;
}

fn metric(node: &Member, name: &str) -> Option<f64> {
    node.metrics_page().text().lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Moves leadership to `nodes[n]`, which may hand it on at once.
async fn lead(nodes: &[Member], n: usize) {
    let leader = nodes.iter().find(|node| node.leads()).expect("a leader");
    let term = leader.inner.consensus.leadership().term();
    let transfer = leader.inner.consensus.transfer_leadership_to(nodes[n].member_id());
    crate::runtime::timeout::<TestRuntime, _>(Duration::from_secs(1), transfer).await;
    assert!(nodes[n].leads() || nodes[n].inner.consensus.leadership().term() > term + 1);
}

impl Cluster {
    async fn start_all(&self) -> Vec<Member> {
        let nodes = futures_util::future::join_all((0..self.configs.len()).map(|n| self.start(n))).await;
        pause(5).await;
        nodes
    }

    async fn restart(&self, nodes: &mut Vec<Member>, n: usize) {
        nodes.remove(n).stop().await;
        pause(2).await;
        nodes.insert(n, self.start(n).await);
        pause(3).await;
    }

    fn backup_of(&mut self, n: usize) -> &mut BackupSettings {
        self.configs[n].backup.as_mut().expect("a backup")
    }

    fn folder(&self, name: &str) -> Arc<Directory<TestDisk>> {
        Arc::new(Directory::new(TestDisk::at(&self.root.join(name)), "other"))
    }

    fn has_cleartext(&self) -> bool {
        let is_clear = |path: &PathBuf| std::fs::read(path).is_ok_and(|it| shows(&it, "secret"));
        files(&self.root.join("backup")).iter().any(is_clear)
    }
}

#[test]
fn a_leader_that_cannot_continue_the_backup_hands_over() {
    let mistakes: [fn(&mut Cluster); 5] = [
        |cluster| cluster.configs[2].backup = None,
        |cluster| cluster.backup_of(2).key = None,
        |cluster| cluster.backup_of(2).key = Some(key("34")),
        |cluster| {
            (cluster.backup_of(2).store, cluster.backup_of(2).url) = (cluster.folder("other"), "x".into())
        },
        // Its share is not mounted.
        |cluster| cluster.backup_of(2).store = cluster.folder("other"),
    ];
    for (case, level) in (0..mistakes.len()).flat_map(|case| [(case, DELEGATION_LEVEL), (case, MAX_LEVEL)]) {
        block_on(async {
            let mut cluster = Cluster::new(&format!("settings-odd-{case}-{level}"), 3);
            cluster.back_up(Some(&key("12")));
            cluster.configs[0].newest_level = level;
            let mut nodes = cluster.start_all().await;
            mistakes[case](&mut cluster);
            cluster.restart(&mut nodes, 2).await;
            lead(&nodes, 2).await;
            let (_, header) = nodes[0].put(put("a", "secret"), NONE).await.expect("a put");
            pause(15).await;
            assert!(!nodes[2].leads(), "case {case} at level {level}");
            cluster.restored(header.revision).await;
            assert_eq!(unreadable_sections(&cluster.archive()).await, Ok(0));
            assert!(!cluster.has_cleartext() && files(&cluster.root.join("other")).is_empty());
            assert_eq!(metric(&nodes[2], "etched_cluster_settings_differing") > Some(0.0), case < 4);
        });
    }
}

#[test]
fn a_single_member_without_its_key_uploads_nothing() {
    for level in [DELEGATION_LEVEL, MAX_LEVEL] {
        block_on(async {
            let mut cluster = Cluster::new(&format!("settings-keyless-{level}"), 1);
            cluster.back_up(Some(&key("12")));
            cluster.configs[0].newest_level = level;
            let mut nodes = cluster.start_all().await;
            for odd in [None, Some(key("34"))] {
                cluster.backup_of(0).key = odd;
                cluster.restart(&mut nodes, 0).await;
                let before = files(&cluster.root.join("backup"));
                nodes[0].put(put("a", "secret"), NONE).await.expect("a put");
                pause(10).await;
                assert_eq!(files(&cluster.root.join("backup")), before);
                assert!(metric(&nodes[0], "etched_backup_lag_seconds") >= Some(10.0));
            }
        });
    }
}

/// It may have been restored from that backup.
#[test]
fn a_new_cluster_writes_no_cleartext_beside_an_encrypted_backup() {
    block_on(async {
        let mut first = Cluster::new("settings-first", 1);
        first.back_up(Some(&key("12")));
        first.start_all().await[0].stop().await;
        let (mut second, before) = (Cluster::new("settings-second", 1), files(&first.root.join("backup")));
        second.configs[0].backup = Some(BackupSettings { key: None, ..first.backup_of(0).clone() });
        second.start_all().await[0].stop().await;
        assert_eq!(files(&first.root.join("backup")), before);
    });
}

#[test]
fn every_member_reports_a_lost_backup_across_elections_and_restarts() {
    block_on(async {
        let mut cluster = Cluster::new("settings-health", 3);
        cluster.back_up(None);
        let mut nodes = cluster.start_all().await;
        let ages = |nodes: &[Member]| {
            let names = ["etched_backup_lag_seconds", "etched_backup_verified_age_seconds"];
            Vec::from_iter(
                nodes.iter().flat_map(|node| names.map(|name| metric(node, name).expect("reported"))),
            )
        };
        assert!(ages(&nodes).iter().all(|age| *age < 4.0), "{:?}", ages(&nodes));
        std::fs::rename(cluster.root.join("backup"), cluster.root.join("lost")).expect("renamed");
        write(&nodes[0], 0..1).await;
        pause(30).await;
        for n in 0..3 {
            lead(&nodes, n).await;
            cluster.restart(&mut nodes, (n + 1) % 3).await;
            assert!(ages(&nodes).iter().all(|age| *age >= 30.0), "{:?}", ages(&nodes));
        }
        futures_util::future::join_all(nodes.iter().map(Node::stop)).await;
        drop(nodes);
        pause(2).await;
        let nodes = cluster.start_all().await;
        assert!(ages(&nodes).iter().all(|age| *age >= 30.0), "{:?}", ages(&nodes));
    });
}

#[test]
fn a_clean_stop_completes_the_backup() {
    for (size, has_base) in [(1, false), (1, true), (3, true)] {
        block_on(async {
            let mut cluster = Cluster::new(&format!("settings-stop-{size}-{has_base}"), size);
            cluster.back_up(None);
            (0..size).for_each(|n| cluster.backup_of(n).interval_ms = if has_base { 3000 } else { 60_000 });
            let nodes = if has_base { cluster.start_all().await } else { vec![cluster.start(0).await] };
            let (_, header) = nodes[0].put(put("a", "last"), NONE).await.expect("a put");
            futures_util::future::join_all(nodes.iter().map(Node::stop)).await;
            let restored = restore_backup(&cluster.archive(), None, Target::Newest).await;
            assert_eq!(restored.map(|it| it.view.revision()), Ok(header.revision), "{size} members");
        });
    }
}

#[test]
fn a_key_is_rotated_without_a_gap() {
    block_on(async {
        let (mut cluster, old, new) = (Cluster::new("settings-rotation", 3), key("12"), key("34"));
        cluster.back_up(Some(&old));
        let (mut nodes, mut written) = (cluster.start_all().await, Vec::new());
        for other_keys in [vec![Some(old.clone())], Vec::new()] {
            for n in 0..3 {
                (cluster.backup_of(n).key, cluster.backup_of(n).other_keys) =
                    (Some(new.clone()), other_keys.clone());
                cluster.restart(&mut nodes, n).await;
                written.push(write(&nodes[n], 0..1).await[0].0);
            }
        }
        cluster.restored(written[5]).await;
        let begin = async |archive: &Archive| status(archive).await.expect("readable")[0].begin.1;
        assert!(
            begin(&cluster.archive()).await >= written[1]
                && unreadable_sections(&cluster.archive()).await != Ok(0)
        );
        let both = cluster.archive().with_other_keys(vec![Some(old)]);
        assert_eq!((begin(&both).await, unreadable_sections(&both).await), (1, Ok(0)));
        let audits = audit(&both, None).await.expect("readable");
        assert!(audits.len() == 1 && audits[0].problems.is_empty(), "{audits:?}");
        for revision in written {
            let restored = restore_backup(&both, None, Target::Revision(revision)).await;
            assert_eq!(restored.map(|it| it.view.revision()), Ok(revision));
        }
    });
}

#[test]
fn a_backup_ends_only_when_told_to() {
    block_on(async {
        let mut cluster = Cluster::new("settings-end", 1);
        cluster.back_up(None);
        let mut nodes = cluster.start_all().await;
        cluster.configs[0].backup = None;
        cluster.restart(&mut nodes, 0).await;
        assert!(metric(&nodes[0], "etched_backup_lag_seconds") >= Some(3.0));
        cluster.configs[0].ends_backup = true;
        cluster.restart(&mut nodes, 0).await;
        assert_eq!(metric(&nodes[0], "etched_backup_lag_seconds"), None);
    });
}

#[test]
fn an_odd_leader_keeps_the_history_and_the_rules_of_the_cluster() {
    for level in [DELEGATION_LEVEL, MAX_LEVEL] {
        block_on(async {
            let mut cluster = Cluster::new(&format!("settings-compaction-{level}"), 3);
            cluster.back_up(None);
            for config in &mut cluster.configs {
                (config.auto_compaction, config.revision_compaction_interval_ms) =
                    (AutoCompaction::Revision(50), 1000);
                (config.max_learners, config.newest_level) = (0, level);
            }
            (cluster.configs[1].auto_compaction, cluster.configs[1].max_learners) =
                (AutoCompaction::Revision(1), 1);
            cluster.backup_of(1).retention_ms = 50;
            let mut nodes = cluster.start_all().await;
            for _ in 0..2 {
                lead(&nodes, 1).await;
                let (revision, _) = write(&nodes[1], 0..200).await[199];
                pause(6).await;
                assert_eq!(nodes[1].view().compact_revision(), revision - 50);
                assert_eq!(status(&cluster.archive()).await.expect("readable")[0].begin.1, 1);
                let added = nodes[1].member_add(vec!["http://127.0.0.1:1".to_owned()], true, NONE).await;
                assert_eq!(added.err(), Some(Error::TooManyLearners));
                cluster.configs[1].auto_compaction = AutoCompaction::Off;
                cluster.restart(&mut nodes, 1).await;
            }
        });
    }
}
