//! Clients in a closed loop. Each has a connection of its own, alternates puts and linearizable gets, and never retries.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use etched::internals::GrpcChannel;
use etched::os::OsRuntime;
use etched::runtime::{Runtime, Task, lock, yield_now};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use tonic::Status;

use crate::journal::{Journal, with_deadline};
use crate::servers::Cluster;

const CLIENTS: usize = 8;
/// Service is steady once the latest requests of each client, this many, have succeeded.
const STEADY_REQUESTS: usize = 4;
/// The time that service gets to become steady.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// What the clients have seen.
#[derive(Default)]
pub struct Experience {
    /// Of any request, failed ones included.
    pub longest_wait: Duration,
    requests: usize,
    /// The number of failed requests for each message.
    errors: BTreeMap<String, usize>,
}

impl Experience {
    /// Number of failed requests.
    pub fn failed(&self) -> usize {
        self.errors.values().sum()
    }
}

impl fmt::Display for Experience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let wait = self.longest_wait.as_millis();
        write!(f, "longest wait {wait} ms, {} of {} requests failed", self.failed(), self.requests)?;
        self.errors.iter().try_for_each(|(message, count)| write!(f, "; {count} with {message:?}"))
    }
}

#[derive(Default)]
struct Progress {
    seen: Experience,
    /// For each client, its successes in a row.
    streaks: [usize; CLIENTS],
    is_stopping: bool,
}

impl Progress {
    fn count(&mut self, client: usize, wait: Duration, result: Result<(), Status>) {
        self.seen.requests += 1;
        self.seen.longest_wait = self.seen.longest_wait.max(wait);
        match result {
            Ok(()) => self.streaks[client] += 1,
            Err(error) => {
                self.streaks[client] = 0;
                *self.seen.errors.entry(error.message().to_owned()).or_default() += 1;
            }
        }
    }
}

/// Running clients.
pub struct Clients {
    progress: Arc<Mutex<Progress>>,
    tasks: Vec<Task<()>>,
}

impl Clients {
    /// Starts half of the clients on each of `members`.
    pub async fn start(cluster: &Cluster, members: [usize; 2], journal: &Arc<Journal>) -> Clients {
        let (progress, mut tasks) = (Arc::<Mutex<Progress>>::default(), Vec::new());
        for client in 0..CLIENTS {
            let kv = cluster.kv(members[client % members.len()]).await.expect("it serves");
            tasks.push(OsRuntime::spawn("client", drive(client, kv, journal.clone(), progress.clone())));
        }
        Clients { progress, tasks }
    }

    /// Forgets the requests that have ended. Those in flight count with their whole wait.
    pub fn begin_counting(&self) {
        lock(&self.progress).seen = Experience::default();
    }

    /// Waits until service is steady from now on, and then for the requests in flight.
    pub async fn stop_when_steady(self) -> Experience {
        let deadline = OsRuntime::now() + RECOVERY_TIMEOUT;
        lock(&self.progress).streaks.fill(0);
        while lock(&self.progress).streaks.iter().any(|streak| *streak < STEADY_REQUESTS) {
            assert!(OsRuntime::now() < deadline, "service does not return: {}", lock(&self.progress).seen);
            OsRuntime::sleep(Duration::from_millis(10)).await;
        }
        lock(&self.progress).is_stopping = true;
        for task in self.tasks {
            task.await.expect("no get is stale");
        }
        std::mem::take(&mut lock(&self.progress).seen)
    }
}

async fn drive(
    client: usize,
    mut kv: KvClient<GrpcChannel>,
    journal: Arc<Journal>,
    progress: Arc<Mutex<Progress>>,
) {
    let mut written = None;
    for is_put in [true, false].into_iter().cycle() {
        if lock(&progress).is_stopping {
            return;
        }
        let began = OsRuntime::now();
        let result = if is_put {
            journal.put(&mut kv).await.map(|key| written = Some(key))
        } else {
            get(&mut kv, written.as_ref()).await
        };
        lock(&progress).count(client, OsRuntime::now() - began, result);
        // On a broken connection requests fail without waiting.
        yield_now().await;
    }
}

/// Reads the key of the client's last acknowledged put, which must be there.
async fn get(kv: &mut KvClient<GrpcChannel>, written: Option<&Bytes>) -> Result<(), Status> {
    let key = written.cloned().unwrap_or_else(|| "absent".into());
    let found = with_deadline(kv.range(pb::RangeRequest { key, ..Default::default() })).await?;
    assert_eq!(found.kvs.first().map(|kv| &kv.key), written, "a get misses an acknowledged put");
    Ok(())
}
