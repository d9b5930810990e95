//! Normal use.

use std::sync::{Arc, Mutex};

use crate::runtime::memory::{observations, run, yield_now};
use crate::tests::{BLOCKING_TIME, TestDisk, TestRuntime, block_on};

use super::*;

#[test]
fn a_restart_recovers_everything() {
    let disk = MemoryDisk::default();
    run(async {
        let (wal, recovered) = open(&disk).await;
        let fresh = Recovered { vote: None, committed: None, purged: None, last: None, incarnation: 1 };
        assert_eq!(recovered, fresh);
        wal.save_vote(vote(1)).await.unwrap();
        let blank = LogEntry { position: at(1, 0), payload: Payload::Blank };
        let membership =
            LogEntry { position: at(1, 1), payload: Payload::Membership(Bytes::from_static(b"m")) };
        append(&wal, vec![blank, membership]).await;
        append(&wal, (2..40).map(|index| entry(1, index, 300)).collect()).await;
        wal.save_committed(Some(at(1, 7)));
        append(&wal, vec![entry(2, 40, 9000)]).await;
        wal.truncate_after(Some(at(1, 30))).await.unwrap();
        append(&wal, vec![entry(3, 31, 10)]).await;
        let before = all(&wal).await;
        assert_eq!(before.len(), 32);
        drop(wal);
        let (wal, recovered) = open(&disk).await;
        let last = Some(at(3, 31));
        let (vote, committed) = (Some(vote(1)), Some(at(1, 7)));
        assert_eq!(recovered, Recovered { vote, committed, purged: None, last, incarnation: 2 });
        assert_eq!(all(&wal).await, before);
        assert_eq!(wal.position(30), Some(at(1, 30)));
        assert_eq!(wal.read(5, 8, usize::MAX).await.unwrap(), before[5..8]);
        assert_eq!(wal.read(5, 8, 0).await.unwrap(), before[5..6]);
    })
    .unwrap();
}

#[test]
fn operations_queued_during_a_sync_form_one_batch() {
    let disk = MemoryDisk::default();
    run(async {
        let (wal, _) = open(&disk).await;
        append(&wal, vec![entry(1, 0, 10)]).await;
        let before = disk.operations();
        let order = Arc::new(Mutex::new(Vec::new()));
        for index in 1..10 {
            let order = order.clone();
            wal.append(vec![entry(1, index, 10)], move |_| order.lock().unwrap().push(index));
            assert_eq!(wal.read(index, index + 1, 0).await.unwrap().len(), 1, "readable at once");
        }
        wal.flush().await.unwrap();
        assert_eq!(*order.lock().unwrap(), (1..10).collect::<Vec<_>>());
        assert_eq!(disk.operations() - before, 2, "one write and one sync");
    })
    .unwrap();
}

#[test]
fn only_a_long_batch_is_encoded_on_another_thread() {
    let path = std::env::temp_dir().join(format!("etched-wal-{}-long-batch", std::process::id()));
    let entries = [entry(1, 0, 3 << 20), entry(1, 1, 5 << 20), entry(1, 2, 10)];
    block_on(async {
        let open = || Wal::<TestRuntime>::open(TestDisk::at(&path), options());
        let (wal, _) = open().await.expect("opens");
        for (batch, is_long) in [(&entries[..1], false), (&entries[1..], true)] {
            let began = TestRuntime::now();
            wal.append(batch.to_vec(), |written| written.expect("durable"));
            wal.flush().await.expect("durable");
            assert_eq!(TestRuntime::now() - began >= BLOCKING_TIME.get(), is_long);
        }
        drop(wal);
        let (wal, _) = open().await.expect("opens");
        for (index, entry) in (0..).zip(&entries) {
            assert!(wal.read(index, index + 1, 0).await.expect("readable")[0] == *entry, "entry {index}");
        }
    });
    std::fs::remove_dir_all(path).expect("removed");
}

#[test]
fn purge_frees_segments_and_keeps_the_vote() {
    let disk = MemoryDisk::default();
    run(async {
        let (wal, _) = open(&disk).await;
        wal.save_vote(vote(4)).await.unwrap();
        for index in 0..100 {
            append(&wal, vec![entry(4, index, 500)]).await;
        }
        let files = disk.names().len();
        wal.purge(at(4, 97)).await.unwrap();
        assert_eq!(disk.names().len(), files, "the writer itself deletes nothing");
        yield_now().await;
        assert!(disk.names().len() <= 3 && files > 10, "{:?}", disk.names());
        assert_eq!(wal.read(97, 98, 0).await.unwrap_err().kind(), io::ErrorKind::NotFound);
        drop(wal);
        let (wal, recovered) = open(&disk).await;
        assert_eq!((recovered.vote, recovered.purged), (Some(vote(4)), Some(at(4, 97))));
        assert_eq!(all(&wal).await, vec![entry(4, 98, 500), entry(4, 99, 500)]);
        // As after the installation of a snapshot: the log continues after the purge.
        wal.purge(at(9, 1_000_000_000)).await.unwrap();
        assert_eq!(wal.last(), Some(at(9, 1_000_000_000)));
        append(&wal, vec![entry(9, 1_000_000_001, 1)]).await;
        drop(wal);
        let (wal, recovered) = open(&disk).await;
        assert_eq!(recovered.last, Some(at(9, 1_000_000_001)));
        assert_eq!(all(&wal).await.len(), 1);
    })
    .unwrap();
}

fn spares(disk: &MemoryDisk) -> Vec<String> {
    disk.names().into_iter().filter(|name| name.ends_with(".spare")).collect()
}

/// A log whose purge has just released many segments.
async fn just_purged(disk: &MemoryDisk) -> Wal<Memory> {
    let (wal, _) = open(disk).await;
    for index in 0..100 {
        append(&wal, vec![entry(1, index, 500)]).await;
    }
    wal.purge(at(1, 99)).await.unwrap();
    wal
}

#[test]
fn a_start_finishes_the_deletion_of_spares() {
    let disk = MemoryDisk::default();
    run(just_purged(&disk)).unwrap();
    assert!(spares(&disk).len() > 10);
    run(async {
        let (wal, _) = open(&disk).await;
        yield_now().await;
        assert_eq!(spares(&disk).len(), options().max_wals);
        wal.remove_spares().await.unwrap();
        assert_eq!(spares(&disk).len(), 0);
    })
    .unwrap();
}

#[test]
fn spares_may_vanish() {
    let disk = MemoryDisk::default();
    run(async {
        let wal = just_purged(&disk).await;
        spares(&disk).iter().for_each(|spare| disk.misplace(spare, None));
        for index in 100..120 {
            append(&wal, vec![entry(1, index, 500)]).await;
        }
        assert_eq!(all(&wal).await.len(), 20);
    })
    .unwrap();
}

#[test]
fn spares_may_have_any_length() {
    for length in [1, 511, 4095, 4097, 8496] {
        let disk = MemoryDisk::default();
        run(async { just_purged(&disk).await.flush().await }).unwrap().unwrap();
        spares(&disk).iter().for_each(|spare| disk.damage(spare, |bytes| bytes.resize(length, 0)));
        run(async {
            let (wal, _) = open(&disk).await;
            for index in 100..120 {
                append(&wal, vec![entry(1, index, 500)]).await;
            }
        })
        .unwrap();
        assert_eq!(run(async { all(&open(&disk).await.0).await.len() }).unwrap(), 20, "{length}");
    }
}

#[test]
fn restarts_do_not_leak_segments() {
    let disk = MemoryDisk::default();
    for incarnation in 1..200 {
        let recovered = run(async { open(&disk).await.1 }).unwrap();
        assert_eq!(recovered.incarnation, incarnation);
    }
    assert!(disk.names().len() < 8, "{:?}", disk.names());
}

#[test]
fn observations_are_in_order() {
    let disk = MemoryDisk::default();
    run(async {
        let (wal, _) = open(&disk).await;
        observations();
        append(&wal, vec![entry(1, 0, 3)]).await;
        wal.save_vote(vote(2)).await.unwrap();
        wal.truncate_after(None).await.unwrap();
    })
    .unwrap();
    let fingerprint = crate::store::codec::log::fingerprint(&entry(1, 0, 3));
    let expected = vec![
        Observation::Appended(vec![fingerprint]),
        Observation::Synced(Some(at(1, 0))),
        Observation::Synced(Some(at(1, 0))),
        Observation::VoteSaved(vote(2)),
        Observation::Truncated(None),
        Observation::Synced(None),
    ];
    assert_eq!(observations(), expected);
}
