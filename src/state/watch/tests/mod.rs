//! The hub on a small in-memory history.

mod bounded;
mod random;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};

use super::watcher::Place;
use super::*;
use crate::node::catch_up::{Allowance, catch_up};
use crate::types::{Event, KeyRange, KeyValueFields, Revision};

#[derive(Clone, Default)]
struct Log {
    records: Arc<Vec<KeyValue>>,
    compact_revision: i64,
    revision: i64,
    /// The indexes of each key's records.
    by_key: Arc<BTreeMap<Vec<u8>, Vec<usize>>>,
    /// The records that were read through any clone.
    reads: Arc<AtomicUsize>,
}

impl Log {
    fn read(&self, index: usize) -> &KeyValue {
        self.reads.fetch_add(1, Ordering::Relaxed);
        &self.records[index]
    }
}

impl History for Log {
    fn revision(&self) -> i64 {
        self.revision
    }
    fn compact_revision(&self) -> i64 {
        self.compact_revision
    }
    fn changes(&self, from: Revision) -> impl Iterator<Item = &KeyValue> + Send {
        assert!(from.main >= self.compact_revision);
        (self.records.partition_point(|kv| kv.revision() < from)..self.records.len()).map(|it| self.read(it))
    }
    fn versions(&self, range: &KeyRange, from: i64) -> impl Iterator<Item = &KeyValue> + Send {
        assert!(from >= self.compact_revision);
        let keys = self.by_key.range(range.key.to_vec()..).take_while(|(key, _)| range.contains(key));
        keys.flat_map(move |(_, indexes)| {
            let versions = indexes.iter().rev().map(|it| self.read(*it)).enumerate();
            versions.take_while(move |(age, kv)| *age == 0 || kv.revision().main >= from).map(|(_, kv)| kv)
        })
    }
    fn event(&self, kv: &KeyValue) -> Event {
        Event { kv: kv.clone(), prev_kv: None }
    }
}

struct World {
    log: Log,
    hub: Hub<Log>,
}

impl World {
    fn new() -> Self {
        let log = Log { revision: 1, ..Log::default() };
        World { hub: Hub::new(log.clone()), log }
    }

    /// One revision that changes `keys`; a leading `-` deletes.
    fn commit(&mut self, keys: &[&str]) {
        let records = self.log(keys);
        let events: Vec<Event> = records.iter().map(|kv| Event { kv: kv.clone(), prev_kv: None }).collect();
        self.hub.publish(self.log.clone(), &events, &|_| true);
    }

    /// The same, but the revision comes with a snapshot.
    fn install_snapshot(&mut self, keys: &[&str]) {
        self.log(keys);
        self.hub.reset_history(self.log.clone());
    }

    fn log(&mut self, keys: &[&str]) -> Vec<KeyValue> {
        let main = self.log.revision + 1;
        let record = |(sub, key): (usize, &&str)| {
            let sub = u32::try_from(sub).expect("small");
            match key.strip_prefix('-') {
                Some(key) => KeyValue::tombstone(key.as_bytes(), Revision { main, sub }, Revision::default()),
                None => {
                    let fields =
                        KeyValueFields { mod_revision: main, sub, version: 1, ..KeyValueFields::default() };
                    KeyValue::new(fields, key.as_bytes(), b"v")
                }
            }
        };
        let records: Vec<KeyValue> = keys.iter().enumerate().map(record).collect();
        for (index, kv) in (self.log.records.len()..).zip(&records) {
            Arc::make_mut(&mut self.log.by_key).entry(kv.key().to_vec()).or_default().push(index);
        }
        Arc::make_mut(&mut self.log.records).extend(records.iter().cloned());
        self.log.revision = main;
        records
    }

    /// Checks the invariants of the hub's fields.
    fn check_invariants(&self) {
        let (hub, sessions) = (&self.hub, || self.hub.sessions.iter());
        assert_eq!(hub.queued_bytes, sessions().map(|(_, session)| session.queued_bytes()).sum::<usize>());
        assert_eq!(hub.watchers.len(), sessions().map(|(_, session)| session.watchers.len()).sum::<usize>());
        assert_eq!(hub.due.len(), sessions().map(|(_, session)| session.due).sum::<usize>());
        for (index, session) in sessions() {
            for (watch_id, number) in &session.watchers {
                let watcher = &hub.watchers[*number];
                assert_eq!((watcher.session, watcher.watch_id), (index, *watch_id));
                let is_it =
                    |other| if other == *number { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
                assert_eq!(
                    hub.index.visit(&watcher.spec.range.key, is_it).is_break(),
                    watcher.place == Place::Synced
                );
                assert_eq!(session.parked.contains_key(&watcher.ticket), watcher.place == Place::Parked);
                if let Place::Due(pass) = watcher.place {
                    assert!(hub.due.contains(&(pass, watcher.next, *number)));
                }
            }
        }
    }

    /// All messages that the stream gets until it is idle.
    fn drain(&mut self, id: SessionId) -> Vec<WatchOutput> {
        let mut outputs = Vec::new();
        while !self.hub.is_idle(id) {
            let before = outputs.len();
            self.hub.take(id, 1, &mut outputs);
            if outputs.len() == before {
                self.hub.catch_up_now(&|_| true);
            }
        }
        outputs
    }
}

impl SharedHub<Log> for Mutex<World> {
    fn change<T>(&self, change: impl FnOnce(&mut Hub<Log>) -> T) -> T {
        change(&mut self.lock().expect("no panic").hub)
    }
}

/// The member's task of the catch-up.
struct CatchUpTask<'a> {
    world: &'a Mutex<World>,
    batch: Option<Pin<Box<dyn Future<Output = ()> + 'a>>>,
}

impl<'a> CatchUpTask<'a> {
    fn new(world: &'a Mutex<World>) -> Self {
        CatchUpTask { world, batch: None }
    }

    /// Continues the present batch, or begins one whose turns have `steps`.
    fn turn(&mut self, steps: usize) {
        let world = self.world;
        let batch = self.batch.get_or_insert_with(|| {
            Box::pin(async move {
                catch_up(world, &|_| true, &mut Allowance::with_steps(steps, |_| {})).await;
            })
        });
        if batch.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready() {
            self.batch = None;
        }
    }
}

fn spec(key: &str, end: &str, start: i64) -> WatcherSpec {
    WatcherSpec {
        range: KeyRange::new(key.as_bytes().to_vec(), end.as_bytes().to_vec()),
        start_revision: start,
        watch_id: 0,
        filters: Filters::default(),
        prev_kv: false,
        progress_notify: false,
        fragment: false,
    }
}

/// (watch id, mod revision, key) of each event.
fn events(outputs: &[WatchOutput]) -> Vec<(i64, i64, String)> {
    let mut found = Vec::new();
    for output in outputs {
        if let WatchOutput::Events { watch_id, events, .. } = output {
            for event in events.as_slice() {
                let key = String::from_utf8_lossy(event.kv().key()).into_owned();
                found.push((*watch_id, event.kv().fields().mod_revision, key));
            }
        }
    }
    found
}

/// etcd:W6.
#[test]
fn without_a_start_revision_gets_later_events() {
    let mut world = World::new();
    world.commit(&["a"]);
    let id = world.hub.open();
    world.hub.create(id, spec("a", "", 0));
    world.commit(&["a", "b"]);
    world.commit(&["b"]);
    let outputs = world.drain(id);
    assert_eq!(outputs[0], WatchOutput::Created { watch_id: 0, revision: 2 });
    assert_eq!(events(&outputs), [(0, 3, "a".to_string())]);
}

/// etcd:W7.
#[test]
fn a_past_start_revision_is_replayed() {
    let mut world = World::new();
    for _ in 0..5 {
        world.commit(&["a"]);
    }
    let id = world.hub.open();
    world.hub.create(id, spec("a", "b", 4));
    let first = events(&world.drain(id));
    world.commit(&["a"]);
    let second = events(&world.drain(id));
    assert_eq!(first.iter().map(|(_, rev, _)| *rev).collect::<Vec<_>>(), [4, 5, 6]);
    assert_eq!(second.iter().map(|(_, rev, _)| *rev).collect::<Vec<_>>(), [7]);
}

#[test]
fn watchers_stay_synced_if_only_compacted_records_are_removed() {
    let mut world = World::new();
    let id = world.hub.open();
    world.hub.create(id, spec("a", "", 0));
    world.commit(&["b"]);
    world.drain(id);
    assert!(world.hub.reset_history(world.log.clone()).is_empty());
    assert!(world.hub.is_idle(id));
}

/// etcd:W8.
#[test]
fn a_future_start_revision_delivers_nothing_before() {
    let mut world = World::new();
    let id = world.hub.open();
    world.hub.create(id, spec("a", "", 4));
    world.hub.request_progress(id);
    world.commit(&["a"]);
    world.commit(&["a"]);
    assert_eq!(world.drain(id), [WatchOutput::Created { watch_id: 0, revision: 1 }]);
    world.commit(&["a"]);
    assert_eq!(events(&world.drain(id)).len(), 1);
}

/// etcd:W3, etcd:W5, etcd:W9.
#[test]
fn refused_watchers() {
    let mut world = World::new();
    let id = world.hub.open();
    world.hub.create(id, spec("b", "a", 0));
    world.hub.create(id, spec("a", "", -1));
    world.hub.create(id, WatcherSpec { watch_id: 7, ..spec("a", "", 0) });
    world.hub.create(id, WatcherSpec { watch_id: 7, ..spec("a", "", 0) });
    // A negative start revision is reported before other errors, as in etcd.
    world.hub.create(id, WatcherSpec { watch_id: 7, ..spec("b", "a", -1) });
    let outputs = world.drain(id);
    let reason = |output: &WatchOutput| match output {
        WatchOutput::Refused { reason, .. } => Some(*reason),
        _ => None,
    };
    let empty = "mvcc: watcher range is empty";
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    let duplicate = "mvcc: duplicate watch ID provided on the WatchStream";
    let reasons: Vec<&str> = outputs.iter().filter_map(reason).collect();
    assert_eq!(reasons, [empty, compacted, duplicate, compacted]);
}

/// etcd:W10, etcd:W11.
#[test]
fn compaction_cancels_with_the_compact_revision() {
    let mut world = World::new();
    for _ in 0..4 {
        world.commit(&["a"]);
    }
    world.log.compact_revision = 4;
    world.hub.publish(world.log.clone(), &[], &|_| true);
    let id = world.hub.open();
    world.hub.create(id, spec("a", "", 3));
    world.hub.create(id, spec("a", "", 4));
    let outputs = world.drain(id);
    assert!(outputs.contains(&WatchOutput::Canceled {
        watch_id: 0,
        revision: 5,
        compact_revision: 4,
        reason: ""
    }));
    assert_eq!(events(&outputs).iter().map(|(id, rev, _)| (*id, *rev)).collect::<Vec<_>>(), [(1, 4), (1, 5)]);
}

#[test]
fn a_watcher_with_a_full_queue_gets_all_events() {
    let mut world = World::new();
    let id = world.hub.open();
    world.hub.create(id, spec("a", "z", 0));
    world.hub.create(id, spec("b", "", 0));
    for i in 0..3000 {
        world.commit(if i % 2 == 0 { &["a", "b"] } else { &["b", "-a"] });
    }
    let seen = events(&world.drain(id));
    let of = |id: i64| seen.iter().filter(|(w, ..)| *w == id).map(|(_, rev, _)| *rev).collect::<Vec<_>>();
    let both: Vec<i64> = (2..=3001).flat_map(|rev| [rev, rev]).collect();
    assert_eq!(of(0), both);
    assert_eq!(of(1), (2..=3001).collect::<Vec<_>>());
}

/// etcd:W14.
#[test]
fn events_of_one_revision_stay_together() {
    let mut world = World::new();
    let id = world.hub.open();
    world.hub.create(id, spec("a", "z", 0));
    world.hub.create(id, spec("b", "z", 0));
    world.commit(&["a", "b", "c"]);
    let outputs = world.drain(id);
    let size = |o: &WatchOutput| {
        if let WatchOutput::Events { events, .. } = o { Some(events.as_slice().len()) } else { None }
    };
    let sizes: Vec<usize> = outputs.iter().filter_map(size).collect();
    assert_eq!(sizes, [3, 2]);
}

/// etcd:W13.
#[test]
fn cancel_drops_queued_events() {
    let mut world = World::new();
    let id = world.hub.open();
    world.hub.create(id, spec("a", "", 0));
    world.commit(&["a"]);
    world.hub.cancel(id, 0);
    world.hub.cancel(id, 99);
    world.commit(&["a"]);
    let outputs = world.drain(id);
    assert!(events(&outputs).is_empty());
    assert_eq!(
        outputs.last(),
        Some(&WatchOutput::Canceled { watch_id: 0, revision: 2, compact_revision: 0, reason: "" })
    );
}

/// etcd:W16.
#[test]
fn filters() {
    let mut world = World::new();
    let id = world.hub.open();
    let filters = Filters { no_put: true, no_delete: false };
    world.hub.create(id, WatcherSpec { filters, ..spec("a", "", 0) });
    world.commit(&["a"]);
    world.commit(&["-a"]);
    assert_eq!(events(&world.drain(id)), [(0, 3, "a".to_string())]);
}

/// etcd:W19, etcd:W20.
#[test]
fn progress_comes_after_all_events() {
    let mut world = World::new();
    let id = world.hub.open();
    world.hub.create(id, spec("a", "", 0));
    world.commit(&["a"]);
    world.hub.request_progress(id);
    let outputs = world.drain(id);
    assert_eq!(outputs.last(), Some(&WatchOutput::Progress { watch_id: -1, revision: 2 }));
    world.hub.create(id, spec("a", "", 1));
    world.hub.request_progress(id);
    assert!(!world.drain(id).contains(&WatchOutput::Progress { watch_id: -1, revision: 2 }));
}

/// etcd:W20.
#[test]
fn cancel_keeps_events_before_progress() {
    let mut world = World::new();
    let id = world.hub.open();
    world.hub.create(id, spec("a", "", 0));
    world.hub.create(id, spec("b", "", 0));
    world.commit(&["a"]);
    world.hub.request_progress(id);
    world.commit(&["a"]);
    world.hub.cancel(id, 0);
    let outputs = world.drain(id);
    let events =
        |output: &WatchOutput| matches!(output, WatchOutput::Events { watch_id: 0, revision: 2, .. });
    assert!(events(&outputs[2]), "{outputs:?}");
    let ends = [
        WatchOutput::Progress { watch_id: -1, revision: 2 },
        WatchOutput::Canceled { watch_id: 0, revision: 3, compact_revision: 0, reason: "" },
    ];
    assert_eq!(outputs[3..], ends, "no events of revision 3");
}

#[test]
fn the_watcher_index_agrees_with_a_scan() {
    let mut index = super::watcher_index::WatcherIndex::default();
    let mut all = Vec::new();
    let key = |n: usize| format!("{:04}", n * 7919 % 5000).into_bytes();
    for n in 0..600 {
        let (a, b) = (key(n), key(n + 31));
        let end = if n % 50 == 0 { vec![0] } else { b };
        let range = KeyRange::new(a, end);
        if !range.is_empty() {
            index.insert(&range, n);
            all.push((range, n));
        }
    }
    for (range, n) in all.iter().filter(|(_, n)| n % 3 == 0) {
        index.remove(range, *n);
    }
    all.retain(|(_, n)| n % 3 != 0);
    for n in 0..200 {
        let key = key(n * 13);
        let mut found = Vec::new();
        let _ = index.visit(&key, |watcher| {
            found.push(watcher);
            ControlFlow::Continue(())
        });
        found.sort_unstable();
        let plain: Vec<usize> = all.iter().filter(|(r, _)| r.contains(&key)).map(|(_, n)| *n).collect();
        assert_eq!(found, plain);
    }
}

#[test]
fn queues_of_slow_streams_are_shed() {
    let mut world = World::new();
    let ids: Vec<SessionId> = (0..40).map(|_| world.hub.open()).collect();
    for id in &ids {
        world.hub.create(*id, spec("a", "z", 0));
    }
    let reader = ids[39];
    let mut read = Vec::new();
    for _ in 0..300 {
        world.commit(&["a"]);
        read.extend(world.drain(reader));
        world.hub.keep_up();
        assert!(world.hub.queued_bytes <= 70 * 1024, "{}", world.hub.queued_bytes);
    }
    let revisions =
        |outputs: &[WatchOutput]| events(outputs).iter().map(|(_, main, _)| *main).collect::<Vec<_>>();
    let all: Vec<i64> = (2..=301).collect();
    assert_eq!(revisions(&read), all);
    for id in &ids[..39] {
        assert_eq!(revisions(&world.drain(*id)), all);
    }
    assert_eq!(world.hub.queued_bytes, 0);
}

#[test]
fn a_revision_that_does_not_fit_into_memory_cancels_only_its_watchers() {
    let keys: Vec<String> = (0..5000).map(|n| format!("-k{n:04}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    for (bytes, is_cancelled) in [(3 << 20, false), (1 << 20, true)] {
        let (mut world, take_memory) = (World::new(), |needed| needed <= bytes);
        let id = world.hub.open();
        world.hub.create(id, spec("k", "l", 0));
        world.hub.create(id, spec("k0007", "", 0));
        world.drain(id);
        let deleted: Vec<Event> =
            world.log(&keys).into_iter().map(|kv| Event { kv, prev_kv: None }).collect();
        world.hub.publish(world.log.clone(), &deleted, &take_memory);
        assert_eq!(world.hub.is_lagging(0), is_cancelled);
        world.hub.make_due(id.0);
        world.hub.catch_up_now(&take_memory);
        world.check_invariants();
        let outputs = world.drain(id);
        let cancelled = WatchOutput::Canceled { watch_id: 0, revision: 2, compact_revision: 3, reason: "" };
        assert_eq!(outputs.contains(&cancelled), is_cancelled);
        assert_eq!(events(&outputs).len(), if is_cancelled { 1 } else { 5001 });
    }
}
