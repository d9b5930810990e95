//! Pods of 10 to 20 kB that are updated, deleted and created at random, and what the client knows about each.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use bytes::Bytes;
use etched::internals::GrpcChannel;
use etched::os::OsRuntime;
use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::KeyValue;
use futures_util::{StreamExt, stream};
use pb::kv_client::KvClient;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tonic::Status;

use crate::generator::pod;
use crate::generator::workload::Shape;
use crate::kubernetes::calls::{self, List, connect};
use crate::kubernetes::objects::{Resource, pods_in, ready_pod};
use crate::kubernetes::offer::Requests;
use crate::servers::Cluster;

const LARGE: Shape = &[4, 5];
/// Pods in one transaction of the initial load.
const LOAD_PODS: usize = 50;
/// Pods that are read back after a restart.
const AUDITED_PODS: usize = 10_000;

/// The place of a pod. After a delete, a pod with another name takes it.
#[derive(Clone, Copy)]
struct Slot {
    name: u64,
    /// Both are 0 while the pod does not exist.
    revision: i64,
    version: i64,
    /// Size of the value that was sent last.
    bytes: u32,
    /// Whether a request for the pod is in flight.
    is_busy: bool,
}

impl Slot {
    fn key(&self) -> Bytes {
        pod::key(self.name).into()
    }

    fn value(&self, version: i64) -> Bytes {
        ready_pod(self.name, version as u64, LARGE).into()
    }

    /// Writes the next version.
    fn put(&mut self) -> pb::RequestOp {
        let value = self.value(self.version + 1);
        self.bytes = value.len() as u32;
        let put = pb::PutRequest { key: self.key(), value, ..Default::default() };
        pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Change {
    Put,
    Delete,
}

pub struct Pods {
    /// A connection to each member for requests, and one for its watch.
    channels: Vec<[GrpcChannel; 2]>,
    slots: RefCell<Vec<Slot>>,
    /// The slots without a pod.
    vacant: RefCell<Vec<usize>>,
    rng: RefCell<ChaCha8Rng>,
    list: List,
    /// The revision up to which the watch on each member has received every event.
    watched: Vec<Cell<i64>>,
    pub newest_revision: Cell<i64>,
    /// Value bytes of all acknowledged puts.
    pub written_bytes: Cell<u64>,
    /// Those of the requests that have ended since the last sample, in microseconds.
    pub latencies: RefCell<Vec<u32>>,
}

impl Pods {
    /// Creates pods whose values have about `bytes` together.
    pub async fn create(cluster: &Cluster, bytes: u64) -> Pods {
        let count = pods_in(bytes, LARGE).max(1000) as usize;
        let slot = |name| Slot { name, revision: 0, version: 0, bytes: 0, is_busy: false };
        let pods = Pods {
            channels: connect(cluster).await,
            slots: RefCell::new((0..count as u64).map(slot).collect()),
            vacant: RefCell::default(),
            rng: RefCell::new(ChaCha8Rng::seed_from_u64(0)),
            list: List::default(),
            watched: vec![Cell::new(0); cluster.size()],
            newest_revision: Cell::new(0),
            written_bytes: Cell::new(0),
            latencies: RefCell::default(),
        };
        let leader = cluster.leader().await as u64;
        let parts = (0..count).step_by(LOAD_PODS).map(|at| at..count.min(at + LOAD_PODS));
        stream::iter(parts).for_each_concurrent(8, |part| pods.create_part(leader, part)).await;
        pods.watched.iter().for_each(|watched| watched.set(pods.newest_revision.get()));
        pods
    }

    async fn create_part(&self, member: u64, part: std::ops::Range<usize>) {
        let success = self.slots.borrow_mut()[part.clone()].iter_mut().map(Slot::put).collect();
        let response = self.kv(member).txn(pb::TxnRequest { success, ..Default::default() }).await;
        let revision = response.expect("pods are created").into_inner().header.expect("a header").revision;
        self.slots.borrow_mut()[part].iter_mut().for_each(|slot| self.note(slot, Change::Put, revision));
    }

    pub fn kv(&self, turn: u64) -> KvClient<GrpcChannel> {
        let [channel, _] = &self.channels[turn as usize % self.channels.len()];
        KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX)
    }

    /// Notes an acknowledged change.
    fn note(&self, slot: &mut Slot, change: Change, revision: i64) {
        self.newest_revision.set(self.newest_revision.get().max(revision));
        if change == Change::Delete {
            (slot.revision, slot.version) = (0, 0);
            return;
        }
        (slot.revision, slot.version) = (revision, slot.version + 1);
        self.written_bytes.update(|bytes| bytes + u64::from(slot.bytes));
    }

    /// Draws a pod that exists and has no request in flight. Unlike a stride, this leaves some pods alone for long, so
    /// that old files keep live records.
    fn draw(&self) -> usize {
        let (slots, mut rng) = (self.slots.borrow(), self.rng.borrow_mut());
        let draws = std::iter::repeat_with(|| (rng.next_u64() % slots.len() as u64) as usize);
        let mut draws = draws.take(1_000_000);
        draws.find(|at| slots[*at].revision != 0 && !slots[*at].is_busy).expect("more pods than requests")
    }

    /// Changes the pod in slot `at` by compare-and-swap. That fails only after a change with an unknown outcome.
    async fn swap(&self, turn: u64, at: usize, change: Change) -> Result<(), Status> {
        let mut slot = self.slots.borrow()[at];
        self.slots.borrow_mut()[at].is_busy = true;
        let key = slot.key();
        let delete = pb::DeleteRangeRequest { key: key.clone(), ..Default::default() };
        let operation = match change {
            Change::Put => slot.put(),
            Change::Delete => {
                pb::RequestOp { request: Some(pb::request_op::Request::RequestDeleteRange(delete)) }
            }
        };
        let response = self.kv(turn).txn(calls::swap(key, slot.revision, operation, true)).await;
        let outcome = response.map(tonic::Response::into_inner).map(|mut response| {
            match response.responses.pop().and_then(|op| op.response) {
                Some(pb::response_op::Response::ResponseRange(found)) => {
                    let found = found.kvs.first();
                    (slot.revision, slot.version) = found.map_or((0, 0), |it| (it.mod_revision, it.version));
                }
                _ => self.note(&mut slot, change, response.header.expect("a header").revision),
            }
        });
        if slot.revision == 0 {
            slot.name += if change == Change::Delete { self.slots.borrow().len() as u64 } else { 0 };
            self.vacant.borrow_mut().push(at);
        }
        self.slots.borrow_mut()[at] = slot;
        outcome
    }

    /// Reads a pod, and checks that it is no older than the client knows.
    async fn read(&self, turn: u64, at: usize) -> Result<Option<KeyValue>, Status> {
        let slot = self.slots.borrow()[at];
        let response = self.kv(turn).range(calls::get(slot.key())).await?;
        let found = response.into_inner().kvs.pop();
        if let Some(pod) = &found {
            assert!(pod.mod_revision >= slot.revision, "pod {} is stale", slot.name);
            assert!(pod.value == slot.value(pod.version), "pod {} has a wrong value", slot.name);
        }
        Ok(found)
    }

    /// Watches all pods on `member`. Each revision has one event.
    pub async fn watch(&self, member: usize) {
        let ([_, channel], watched) = (&self.channels[member], &self.watched[member]);
        let mut responses = calls::watch(channel.clone(), Resource::Pod, watched.get() + 1).await;
        while let Some(response) = responses.message().await.expect("the watch goes on") {
            assert!(!response.canceled, "the watch is canceled: {}", response.cancel_reason);
            for event in response.events {
                watched.update(|revision| revision + 1);
                assert_eq!(event.kv.map(|pod| pod.mod_revision), Some(watched.get()), "no event is missed");
            }
        }
    }

    /// Waits until no watch is more than `events` behind.
    pub async fn await_watches(&self, events: i64) {
        let wanted = self.newest_revision.get() - events;
        while self.watched.iter().any(|watched| watched.get() < wanted) {
            OsRuntime::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Connects again after a restart, and checks a sample of the pods. `unknown` writes had no response.
    pub async fn audit(&mut self, cluster: &Cluster, unknown: u64) {
        self.channels = connect(cluster).await;
        let mut missing = 0;
        for turn in 0..AUDITED_PODS.min(self.slots.get_mut().len()) {
            missing += u64::from(self.read(turn as u64, self.draw()).await.expect("a read").is_none());
        }
        assert!(missing <= unknown, "{missing} pods are gone");
    }
}

impl Requests for Pods {
    /// Of 1,000 requests, 700 update a pod, 50 delete one, 50 create one, 199 read one and one reads a page of pods.
    async fn request(&self, number: u64) -> Result<(), Status> {
        let began = OsRuntime::now();
        let vacant = (number % 20 == 11).then(|| self.vacant.borrow_mut().pop()).flatten();
        let outcome = match number % 20 {
            _ if number % 1000 == 999 => self.list.read_page(self.kv(number / 1000)).await,
            1 => self.swap(number, self.draw(), Change::Delete).await,
            4 | 9 | 14 | 19 => self.read(number, self.draw()).await.map(drop),
            _ => self.swap(number, vacant.unwrap_or_else(|| self.draw()), Change::Put).await,
        };
        self.latencies.borrow_mut().push((OsRuntime::now() - began).as_micros() as u32);
        outcome
    }

    async fn await_events(&self) {
        let received = timeout::<OsRuntime, _>(Duration::from_secs(600), self.await_watches(0));
        received.await.expect("the watches catch up");
    }
}
