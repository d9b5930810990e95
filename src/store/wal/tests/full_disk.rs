//! Disks without space for another segment, or for any write.

use std::cell::Cell;
use std::pin::pin;
use std::sync::{Arc, Mutex};

use crate::runtime::memory::{Loss, run, yield_now};
use crate::runtime::{Either, select};

use super::*;

/// Appends entries until the disk has no space for one. Returns how many are durable, and the result of the last, which
/// waits.
async fn fill(wal: &Wal<Memory>) -> (u64, Arc<Mutex<Option<io::Result<()>>>>) {
    for index in 0.. {
        let result = Arc::new(Mutex::new(None));
        let sender = result.clone();
        wal.append(vec![entry(1, index, 100)], move |done| *sender.lock().unwrap() = Some(done));
        for _ in 0..20 {
            yield_now().await;
        }
        if result.lock().unwrap().is_none() {
            return (index, result);
        }
    }
    unreachable!("a segment has an end")
}

#[test]
fn a_log_waits_for_space() {
    let disk = MemoryDisk::default();
    run(async {
        let (wal, _) = open(&disk).await;
        disk.set_full(true);
        let (durable, last) = fill(&wal).await;
        assert!(durable > 10 && wal.is_full());
        assert_eq!(all(&wal).await.len() as u64, durable + 1, "it can be read");
        wal.close();
        wal.flush().await.expect_err("nothing is written after a failure");
        assert!(last.lock().unwrap().take().expect("called back").is_err());
    })
    .unwrap();
}

/// A start counts itself and saves its vote.
#[test]
fn a_start_needs_no_space() {
    let disk = MemoryDisk::default();
    run(async {
        let (wal, _) = open(&disk).await;
        disk.set_full(true);
        let (durable, _) = fill(&wal).await;
        drop(wal);
        let (wal, recovered) = open(&disk).await;
        assert_eq!((recovered.incarnation, recovered.last), (2, Some(at(1, durable - 1))));
        disk.set_full(false);
        append(&wal, vec![entry(1, durable, 100)]).await;
        assert!(!wal.is_full());
        assert_eq!(all(&wal).await.len() as u64, durable + 1);
    })
    .unwrap();
}

/// Writes entries and votes over several segments, and counts the pairs that are acknowledged.
async fn write_pairs(wal: &Wal<Memory>, acknowledged: &Cell<u64>) {
    for index in 0..8 {
        append(wal, vec![entry(1, index, 1000)]).await;
        wal.save_vote(vote(index + 1)).await.expect("durable");
        acknowledged.set(index + 1);
    }
}

async fn until_full(wal: &Wal<Memory>) {
    while !wal.is_full() {
        yield_now().await;
    }
}

#[test]
fn a_sync_that_finds_the_disk_full_is_waited_out_and_never_trusted() {
    for (step, is_freed) in (1..).flat_map(|step| [(step, false), (step, true)]) {
        let (disk, acknowledged) = (MemoryDisk::default(), Cell::new(0));
        disk.fail_full_syncs();
        let has_waited = run(async {
            let (wal, _) = open(&disk).await;
            disk.fill_at(disk.operations() + step);
            let mut writes = pin!(write_pairs(&wal, &acknowledged));
            let has_waited = matches!(select(writes.as_mut(), until_full(&wal)).await, Either::Second(()));
            if has_waited && is_freed {
                disk.set_full(false);
                wal.note_freed_space();
                writes.await;
            }
            has_waited
        });
        if !has_waited.unwrap() {
            return assert!(step > 40, "only {step} operations were tried");
        }
        disk.set_full(false);
        disk.cut(Loss::All);
        run(async {
            let ((wal, recovered), pairs) = (open(&disk).await, acknowledged.get());
            let expected: Vec<_> = (0..pairs).map(|index| entry(1, index, 1000)).collect();
            assert!(all(&wal).await.starts_with(&expected), "at operation {step}");
            assert_eq!(recovered.vote.map_or(0, |vote| vote.term), pairs, "at operation {step}");
        })
        .unwrap();
    }
}

#[test]
fn a_write_that_waits_fails_when_the_log_is_closed() {
    let disk = MemoryDisk::default();
    disk.fail_full_syncs();
    run(async {
        let (wal, _) = open(&disk).await;
        disk.set_full(true);
        let (durable, last) = fill(&wal).await;
        assert!(durable == 0 && wal.is_full() && wal.needs_space_to_overwrite());
        wal.close();
        wal.flush().await.expect_err("nothing is written after a failure");
        assert!(last.lock().unwrap().take().expect("called back").is_err());
        assert!(Wal::<Memory>::open(disk.clone(), options()).await.is_err(), "a start does not wait");
    })
    .unwrap();
}
