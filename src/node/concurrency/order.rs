//! The order of a queue. The store sorts keys by name, so finding one by its age takes a scan. A short queue is scanned
//! each time. A long one is scanned once, into an index that then follows the store's history until nobody uses it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::queue_range;
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::channel::Notify;
use crate::runtime::{Instant, Runtime, select, yield_to_io};
use crate::state::{ReadSet, View};
use crate::types::{ByKey, Error, Gauges, KeyValue, RangeRequest, Revision};

/// A queue with more keys, deleted ones included, gets an index.
const SHORT_KEYS: usize = 64;
/// Keys and changes that are examined before other tasks run.
const TURN_STEPS: usize = 2048;
/// A longer prefix gets no index, which bounds the work for each change.
const MAX_PREFIX_BYTES: usize = 1024;
/// The memory of an index without keys, in keys.
const EMPTY_WEIGHT: usize = 64;
/// The indexes take the memory for twice the store's keys at most, plus this many. Only nested names reach that.
const SPARE_WEIGHT: usize = 1 << 16;
/// Time between two updates of indexes that no request updates.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// Time after its last use at which an index is dropped.
const UNUSED: Duration = Duration::from_secs(60);

/// The key of a queue that a request looks for.
#[derive(Clone, Copy)]
pub(super) enum Wanted {
    Oldest,
    /// The newest of those that were created before this revision.
    Before(i64),
}

/// Live records by create revision and key. `None` occurs only in bounds.
#[derive(Default)]
struct Order(BTreeSet<(i64, Option<ByKey>)>);

impl Order {
    fn entry(record: &KeyValue) -> (i64, Option<ByKey>) {
        (record.fields().create_revision, Some(ByKey(record.clone())))
    }

    /// `view` has the same keys. The result is its record, which may be another object after a snapshot.
    fn find(&self, wanted: Wanted, view: &View) -> Option<KeyValue> {
        let (_, found) = match wanted {
            Wanted::Oldest => self.0.first(),
            Wanted::Before(revision) => self.0.range(..(revision, None)).next_back(),
        }?;
        let record = view.record_at(found.as_ref()?.0.revision()).expect("an order has only live records");
        record.verify_head();
        Some(record.clone())
    }
}

/// The indexes of a member.
#[derive(Default)]
pub(in crate::node) struct Orders {
    indexes: tokio::sync::Mutex<Indexes>,
    added: Notify,
}

#[derive(Default)]
struct Indexes {
    /// With the time of their last use.
    by_prefix: BTreeMap<Bytes, (Order, Instant)>,
    /// Invariant: all orders have the changes before this one, and no others.
    next: Revision,
    /// Invariant: the number of keys, plus [`EMPTY_WEIGHT`] for each order.
    weight: usize,
    /// Keys and changes that were examined so far.
    steps: u64,
}

impl Orders {
    pub fn gauges(&self, gauges: &mut Gauges, view: &View) {
        let weight = self.indexes.try_lock().map_or(0, |indexes| indexes.weight);
        gauges.add("node.indexed_queue_keys", weight).idle_limit(max_weight(view));
    }

    #[cfg(test)]
    pub async fn steps(&self) -> u64 {
        self.indexes.lock().await.steps
    }
}

fn max_weight(view: &View) -> usize {
    2 * view.key_count() + SPARE_WEIGHT
}

impl Indexes {
    /// Brings all orders to `view`, which is no older than they are. It is safe to cancel.
    async fn follow<R: Runtime>(&mut self, view: &View) {
        if self.next.main <= view.compact_revision() {
            sometimes!("a compaction overtakes the index of a queue", !self.by_prefix.is_empty());
            self.drop_where::<R>(|_| true).await;
        }
        while !self.by_prefix.is_empty() && self.follow_for_a_turn(view) {
            yield_to_io::<R>().await;
        }
        self.next = Revision { main: view.revision() + 1, sub: 0 };
        if self.weight > max_weight(view) {
            self.drop_where::<R>(|_| true).await;
        }
    }

    /// Returns whether changes are left.
    fn follow_for_a_turn(&mut self, view: &View) -> bool {
        let end = self.steps + knob!(TURN_STEPS, 3) as u64;
        for change in view.physical_records_from(self.next) {
            if self.steps >= end {
                self.next = change.revision();
                return true;
            }
            self.steps += 1;
            let head = &change.key()[..change.key().len().min(MAX_PREFIX_BYTES)];
            for slash in (0..head.len()).filter(|at| head[*at] == b'/') {
                self.steps += 1;
                let Some((Order(keys), _)) = self.by_prefix.get_mut(&head[..=slash]) else { continue };
                self.weight -= keys.len();
                if !change.is_tombstone() {
                    keys.replace(Order::entry(change));
                } else if let Some(deleted) = change.previous().and_then(|at| view.record_at(at)) {
                    let was_listed = keys.remove(&Order::entry(deleted));
                    debug_assert!(was_listed, "an order has all live keys of its queue");
                }
                self.weight += keys.len();
            }
        }
        false
    }

    /// Drops the orders whose last use `is_old`, on another thread.
    async fn drop_where<R: Runtime>(&mut self, is_old: impl Fn(Instant) -> bool) {
        let old: Vec<_> = self.by_prefix.extract_if(.., |_, (_, used)| is_old(*used)).collect();
        if !old.is_empty() {
            self.weight -= old.iter().map(|(_, (order, _))| order.0.len() + EMPTY_WEIGHT).sum::<usize>();
            let _ = R::spawn_blocking("queue indexes", move || drop(old)).await;
        }
    }
}

/// Reads `queue` in turns. Returns its order and the number of keys examined.
async fn scan<R: Runtime>(view: &View, queue: &RangeRequest) -> Result<(Order, u64), Error> {
    let (mut walk, mut order) = (view.walk(queue)?, Order::default());
    loop {
        walk.step(knob!(TURN_STEPS, 3), |record| order.0.insert(Order::entry(record)));
        if walk.is_done() {
            return Ok((order, walk.examined()));
        }
        yield_to_io::<R>().await;
    }
}

impl<R: Runtime> Node<R> {
    /// The `wanted` key in the queue of `name`, and the view that it is from. Errors: those of a range.
    pub(super) async fn find_queued(
        &self,
        (name, wanted): (&[u8], Wanted),
        serializable: bool,
        context: RequestContext,
    ) -> Result<(Option<KeyValue>, View), Error> {
        let queue = RangeRequest { keys_only: true, ..RangeRequest::newest(queue_range(name)) };
        let view = self.view_for(ReadSet::Range(&queue), serializable, context).await?;
        view.permit_range(context.login, &queue.range)?;
        let mut first_keys = view.walk(&queue)?;
        first_keys.step(knob!(SHORT_KEYS, 2), |_| true);
        // A view that is not published is the preview of a large delete, whose history is incomplete.
        if first_keys.is_done()
            || queue.range.key.len() > MAX_PREFIX_BYTES
            || view.revision() > self.view().revision()
        {
            return Ok((scan::<R>(&view, &queue).await?.0.find(wanted, &view), view));
        }
        drop((first_keys, view));
        Box::pin(self.find_indexed(&queue, wanted)).await
    }

    async fn find_indexed(
        &self,
        queue: &RangeRequest,
        wanted: Wanted,
    ) -> Result<(Option<KeyValue>, View), Error> {
        sometimes!("a key of a long queue is found in its index");
        let mut indexes = self.inner.queue_orders.indexes.lock().await;
        // Taken under the lock, because the indexes cannot go back.
        let (view, prefix) = (self.view(), &queue.range.key);
        indexes.follow::<R>(&view).await;
        if !indexes.by_prefix.contains_key(prefix) {
            let (order, steps) = scan::<R>(&view, queue).await?;
            indexes.steps += steps;
            indexes.weight += order.0.len() + EMPTY_WEIGHT;
            indexes.by_prefix.insert(prefix.clone(), (order, R::now()));
            self.inner.queue_orders.added.notify_one();
        }
        let (order, used) = indexes.by_prefix.get_mut(prefix).expect("it was just added");
        *used = R::now();
        Ok((order.find(wanted, &view), view))
    }
}

/// Keeps the indexes ahead of compactions, and drops the unused ones. Runs until the node stops.
pub(in crate::node) async fn keep_orders<R: Runtime>(node: Node<R>) {
    let orders = &node.inner.queue_orders;
    let keep = async {
        loop {
            let mut indexes = orders.indexes.lock().await;
            let now = R::now();
            indexes.drop_where::<R>(|used| now - used >= UNUSED).await;
            indexes.follow::<R>(&node.view()).await;
            let is_idle = indexes.by_prefix.is_empty();
            drop(indexes);
            if is_idle { orders.added.notified().await } else { R::sleep(FOLLOW_INTERVAL).await }
        }
    };
    select(node.stopping(), keep).await;
}
