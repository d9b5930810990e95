//! Copies of a running member's directory, as `cp -r` makes them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::members::NONE;
use super::*;
use crate::types::{CompactionRequest, Error};

const KEYS: i64 = 12;
const ROUNDS: i64 = 8;
const TABLE_BYTES: u64 = 16 * 1024;

type Files = BTreeMap<PathBuf, Vec<u8>>;

/// The directory at one moment, and the revision that was acknowledged by then.
struct Moment {
    files: Files,
    revision: i64,
}

fn files_in(top: &Path) -> Files {
    let folders = ["", "checkpoint", "wal"].map(|name| std::fs::read_dir(top.join(name)).expect("a folder"));
    let paths = folders.into_iter().flatten().map(|entry| entry.expect("a name").path());
    let entry = |path: PathBuf| Some((path.strip_prefix(top).ok()?.to_owned(), std::fs::read(&path).ok()?));
    paths.filter_map(entry).collect()
}

/// The put that makes `revision`.
fn put_at(revision: i64) -> PutRequest {
    put(&format!("k{}", revision % KEYS), &format!("{revision:010}").repeat(300))
}

/// Overwrites the keys of a single member in rounds, and stops it. Returns the moments between the rounds.
async fn history(cluster: &mut Cluster) -> Vec<Moment> {
    let config = &mut cluster.configs[0];
    (config.segment_bytes, config.max_wals, config.snapshot_count) = (TABLE_BYTES, 1, 10);
    config.catchup_entries = 5;
    let (node, mut moments) = (cluster.start(0).await, Vec::new());
    for round in 0..ROUNDS {
        for _ in 0..[2 * KEYS, 3, KEYS / 2][round as usize % 3] {
            node.put(put_at(node.view().revision() + 1), NONE).await.expect("a put");
        }
        let revision = node.view().revision();
        node.compact(CompactionRequest { revision, physical: true }, NONE).await.expect("a compaction");
        if round == ROUNDS - 1 {
            node.inner.consensus.defragment().await.expect("space");
        }
        TestRuntime::sleep(Duration::from_secs(6)).await;
        moments.push(Moment { files: files_in(&cluster.root.join("n0")), revision });
    }
    node.stop().await;
    moments
}

#[test]
fn names_outlast_their_files_until_the_member_stops() {
    block_on(async {
        let mut cluster = Cluster::new("names", 1);
        let moments = history(&mut cluster).await;
        for [earlier, later] in moments.array_windows() {
            let gone: Vec<_> = earlier.files.keys().filter(|path| !later.files.contains_key(*path)).collect();
            assert!(gone.is_empty(), "{gone:?}");
        }
        let (last, stopped) = (&moments[moments.len() - 1].files, files_in(&cluster.root.join("n0")));
        let bytes: usize = last.values().map(Vec::len).sum();
        assert!(bytes as u64 <= 6 * TABLE_BYTES, "{bytes} bytes are left");
        assert_eq!(last.get(Path::new("checkpoint/manifest.tmp")), Some(&Vec::new()));
        for kind in ["table", "copy", "log", "spare"] {
            let has_empty = |files: &Files| {
                files.iter().any(|(path, it)| it.is_empty() && path.extension().is_some_and(|it| it == kind))
            };
            assert!(has_empty(last) && !has_empty(&stopped), "{kind}");
        }
    });
}

/// All copies, in the order of the names or its reverse, during which the directory changes at one point.
fn copies(earlier: &Files, later: &Files) -> Vec<Files> {
    let mut copies = Vec::new();
    for is_reversed in [false, true] {
        for (point, _) in earlier.iter().filter(|(path, bytes)| later.get(*path) != Some(*bytes)) {
            let is_late = |path: &PathBuf| path == point || (path > point) != is_reversed;
            let is_listed_late = |path: &PathBuf| path.parent() != point.parent() && is_late(path);
            let names = later.keys().filter(|path| earlier.contains_key(*path) || is_listed_late(path));
            let read = |path: &PathBuf| if is_late(path) { later } else { earlier }[path].clone();
            copies.push(names.map(|path| (path.clone(), read(path))).collect());
        }
    }
    copies
}

/// Whether a member serves all keys from `files`. What it serves must be from `revision` or a later one.
async fn serves(cluster: &Cluster, files: &Files, revision: i64, top: &Path) -> bool {
    for (path, bytes) in files {
        std::fs::create_dir_all(top.join(path).parent().expect("a folder")).expect("created");
        std::fs::write(top.join(path), bytes).expect("written");
    }
    // The last member may still have the port.
    TestRuntime::sleep(Duration::from_secs(1)).await;
    let opened = Node::<TestRuntime>::open(cluster.configs[0].clone(), TestNet, TestDisk::at(top)).await;
    let Ok(node) = opened else { return false };
    let read = node.range(RangeRequest::newest(KeyRange::new("k", "l")), NONE).await;
    node.stop().await;
    let (response, header) = match read {
        Err(Error::Corrupt) => return false,
        read => read.expect("a read"),
    };
    assert!(header.revision >= revision, "writes from before the copy are lost");
    let expected = (0..KEYS).map(|age| put_at(header.revision - age));
    assert_eq!(
        BTreeMap::from_iter(response.kvs.iter().map(|it| (it.key().to_vec(), it.value().to_vec()))),
        BTreeMap::from_iter(expected.map(|it| (it.key.to_vec(), it.value.to_vec())))
    );
    true
}

#[test]
fn a_copy_that_took_time_is_right_or_is_refused() {
    block_on(async {
        let mut cluster = Cluster::new("copies", 1);
        let (moments, mut outcomes) = (history(&mut cluster).await, [0, 0]);
        for Moment { files, revision } in &moments {
            let top = cluster.root.join(format!("at-{revision}"));
            assert!(serves(&cluster, files, *revision, &top).await, "a copy without a change starts");
        }
        for [earlier, later] in moments.array_windows() {
            for files in copies(&earlier.files, &later.files) {
                let top = cluster.root.join(format!("copy-{}", outcomes[0] + outcomes[1]));
                outcomes[usize::from(serves(&cluster, &files, earlier.revision, &top).await)] += 1;
            }
        }
        assert!(outcomes.iter().all(|count| *count > 10), "{outcomes:?} are refused and right");
    });
}
