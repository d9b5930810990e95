//! Puts whose fate can be checked afterwards: each has a key of its own, so the key's version tells how often it was
//! applied.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use etched::internals::GrpcChannel;
use etched::os::OsRuntime;
use etched::runtime::{lock, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use tonic::{Response, Status};

use super::servers::Cluster;

/// How long a client waits for a response.
const DEADLINE: Duration = Duration::from_secs(10);

/// The result of `call`, or an error after [`DEADLINE`].
pub async fn with_deadline<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    let response = timeout::<OsRuntime, _>(DEADLINE, call).await;
    response.ok_or_else(|| Status::deadline_exceeded("the client gave up"))?.map(Response::into_inner)
}

/// The puts of a run.
#[derive(Default)]
pub struct Journal {
    next: AtomicU64,
    acknowledged: Mutex<Vec<Bytes>>,
}

/// What a member has made of the puts.
#[derive(Debug)]
pub struct Audit {
    /// Keys of acknowledged puts that it lacks.
    pub lost: Vec<Bytes>,
    /// Keys of puts that it has applied more than once, acknowledged or not.
    pub repeated: Vec<Bytes>,
}

impl Audit {
    pub fn is_clean(&self) -> bool {
        self.lost.is_empty() && self.repeated.is_empty()
    }
}

impl Journal {
    /// Number of acknowledged puts.
    pub fn acknowledged(&self) -> usize {
        lock(&self.acknowledged).len()
    }

    /// Puts a new key, without a retry, and returns it.
    pub async fn put(&self, kv: &mut KvClient<GrpcChannel>) -> Result<Bytes, Status> {
        let key = Bytes::from(format!("w{:012}", self.next.fetch_add(1, Ordering::Relaxed)));
        let request = pb::PutRequest { key: key.clone(), value: key.clone(), ..Default::default() };
        with_deadline(kv.put(request)).await?;
        lock(&self.acknowledged).push(key.clone());
        Ok(key)
    }

    /// Compares the puts so far with the keys of member `n`.
    pub async fn audit(&self, cluster: &Cluster, n: usize) -> Audit {
        let mut lost = lock(&self.acknowledged).clone();
        let versions = versions(cluster, n).await;
        lost.retain(|key| !versions.contains_key(key));
        let repeated = versions.into_iter().filter(|(_, version)| *version > 1).map(|(key, _)| key);
        Audit { lost, repeated: repeated.collect() }
    }
}

/// The version of each key of a journal on member `n`.
async fn versions(cluster: &Cluster, n: usize) -> BTreeMap<Bytes, i64> {
    let mut kv = cluster.kv(n).await.expect("it serves");
    let mut found = BTreeMap::new();
    let mut from: Bytes = "w".into();
    loop {
        let request =
            pb::RangeRequest { key: from, range_end: "x".into(), limit: 10_000, ..Default::default() };
        let page = kv.range(request).await.expect("a range").into_inner();
        found.extend(page.kvs.iter().map(|kv| (kv.key.clone(), kv.version)));
        match page.kvs.last() {
            Some(last) if page.more => from = [last.key.as_ref(), &[0]].concat().into(),
            _ => return found,
        }
    }
}
