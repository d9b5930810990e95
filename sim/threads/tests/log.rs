//! The write-ahead log: its writer, the consensus and readers run at the same time.

use etched_threads::runtime::Runtime;
use etched_threads::runtime::channel::oneshot;
use etched_threads::runtime::memory::MemoryDisk;
use etched_threads::store::wal::{Wal, WalOptions};
use etched_threads::types::{LogEntry, LogPosition, Payload, Vote};
use etched_threads::{ShuttleRuntime, explore};

const ENTRIES: u64 = 4;

fn position(index: u64) -> LogPosition {
    LogPosition { term: 1, leader: 1, index }
}

fn entry(index: u64) -> LogEntry {
    LogEntry { position: position(index), payload: Payload::Command(vec![7; 1500].into()) }
}

async fn open() -> Wal<ShuttleRuntime> {
    // Segments and cache are so small that readers need the disk.
    let options = WalOptions { segment_bytes: 4096, max_wals: 1, recent_bytes: 1000 };
    Wal::open(MemoryDisk::default(), options).await.expect("an empty log opens").0
}

#[test]
fn entries_are_durable_and_readable_while_the_log_is_purged() {
    explore(|| async {
        let wal = open().await;
        let reading = wal.clone();
        let reader = ShuttleRuntime::spawn("replication", async move {
            let mut next = 0;
            while next < ENTRIES {
                match reading.read(next, ENTRIES, 2000).await {
                    Ok(entries) => {
                        entries.iter().zip(next..).for_each(|(read, index)| assert_eq!(*read, entry(index)));
                        next += entries.len() as u64;
                        shuttle::future::yield_now().await;
                    }
                    Err(error) => {
                        assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{error}");
                        next = reading.purged().expect("a purge").index + 1;
                    }
                }
            }
        });
        for index in 0..ENTRIES {
            let (sender, durable) = oneshot::channel();
            wal.append(vec![entry(index)], move |result| drop(sender.send(result)));
            if index % 2 == 1 {
                durable.await.expect("the writer responds").expect("the disk works");
                wal.purge(position(index - 1)).await.expect("the disk works");
            }
        }
        reader.await.expect("all entries were read");
    });
}

#[test]
fn operations_of_several_tasks_complete() {
    explore(|| async {
        let wal = open().await;
        let tasks = [1, 2].map(|term| {
            let wal = wal.clone();
            ShuttleRuntime::spawn("vote", async move {
                let vote = Vote { term, voted_for: Some(1), committed: false };
                wal.save_vote(vote).await.expect("the disk works");
                wal.save_committed(Some(position(term)));
                wal.flush().await.expect("the disk works");
            })
        });
        for task in tasks {
            task.await.expect("the operations complete");
        }
        assert!(wal.vote().is_some() && wal.committed().is_some());
    });
}
