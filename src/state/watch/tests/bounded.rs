//! Each turn is short, and all turns together cost about what they deliver. Work is counted in records read, watchers
//! moved and events queued.

use proptest::prelude::*;

use super::*;
use crate::state::watch::allowance::{TURN_STEPS, WATCHER_STEPS};
use crate::state::watch::watcher_index::WatcherIndex;

const MANY: usize = 2 * TURN_STEPS;
/// The most watchers that one turn moves.
const TURN_WATCHERS: usize = TURN_STEPS / WATCHER_STEPS;

/// The [`events`] of one stream.
type Seen = Vec<(i64, i64, String)>;

impl World {
    fn commit_all(&mut self, keys: impl Iterator<Item = String>, per_revision: usize) {
        let keys: Vec<String> = keys.collect();
        for keys in keys.chunks(per_revision) {
            self.log(&keys.iter().map(String::as_str).collect::<Vec<_>>());
        }
        self.hub.reset_history(self.log.clone());
    }

    /// A stream whose client has read the responses to its requests.
    fn stream(&mut self, specs: impl IntoIterator<Item = WatcherSpec>) -> SessionId {
        let id = self.hub.open();
        specs.into_iter().for_each(|spec| self.hub.create(id, spec));
        self.hub.take(id, usize::MAX, &mut Vec::new());
        id
    }

    fn gauge(&self, name: &str) -> usize {
        let mut gauges = crate::types::Gauges::default();
        self.hub.gauges(&mut gauges);
        gauges.get(name).expect("a gauge of the hub")
    }

    fn take_reads(&self) -> usize {
        self.log.reads.swap(0, Ordering::Relaxed)
    }
}

/// Runs rounds of the scheduler until all `streams` are idle. Returns their events, and the records that were read.
fn settle(world: World, streams: &[SessionId]) -> (Vec<Seen>, usize) {
    let (shared, mut seen, mut reads) = (Mutex::new(world), vec![Vec::new(); streams.len()], 0);
    let mut task = CatchUpTask::new(&shared);
    while !shared.change(|hub| streams.iter().all(|id| hub.is_idle(*id))) {
        task.turn(TURN_STEPS);
        let mut world = shared.lock().expect("no panic");
        let (read, mut queued) = (world.take_reads(), 0);
        assert!(read <= TURN_STEPS, "the catch-up has read {read} records in one turn");
        for (id, seen) in streams.iter().zip(&mut seen) {
            let mut outputs = Vec::new();
            world.hub.take(*id, usize::MAX, &mut outputs);
            queued += outputs.iter().map(WatchOutput::event_count).skip(1).sum::<usize>();
            seen.extend(events(&outputs));
        }
        assert!(queued <= 2 * TURN_STEPS, "{queued} events in one round");
        let lagging = world.gauge("watch.lagging_watchers");
        world.hub.keep_up();
        assert!(world.gauge("watch.lagging_watchers") <= lagging + TURN_WATCHERS);
        let swept = world.take_reads();
        assert!(swept <= TURN_STEPS, "the sweep has read {swept} records in one turn");
        reads += read + swept;
    }
    (seen, reads)
}

fn prefix(name: &str, start: i64) -> WatcherSpec {
    spec(&format!("{name}/"), &format!("{name}0"), start)
}

proptest! {
    #[test]
    fn the_index_finds_nested_and_equal_ranges(changes in prop::collection::vec((1..20u8, 0..20u8, 0..3usize), 0..200)) {
        let (mut index, mut all) = (WatcherIndex::default(), BTreeMap::new());
        for (number, (key, end, copy)) in changes.into_iter().enumerate() {
            let range = KeyRange::new(vec![key], if end == 0 || end > key { vec![end] } else { vec![] });
            match all.remove(&(range.clone(), copy)) {
                Some(number) => index.remove(&range, number),
                None => {
                    index.insert(&range, number);
                    all.insert((range, copy), number);
                }
            }
            let mut found = Vec::new();
            let _ = index.visit(&[end], |watcher| {
                found.push(watcher);
                ControlFlow::Continue(())
            });
            let mut expected: Vec<usize> = all.iter().filter(|(it, _)| it.0.contains(&[end])).map(|(_, n)| *n).collect();
            found.sort_unstable();
            expected.sort_unstable();
            prop_assert_eq!(found, expected);
        }
    }
}

#[test]
fn the_watchers_of_a_closed_stream_are_removed_in_turns() {
    let mut world = World::new();
    let id = world.stream((0..MANY).map(|n| if n % 2 == 0 { spec("a", "", 0) } else { spec("a", "b", 0) }));
    world.hub.close(id);
    assert!(world.hub.counts().1 > MANY - TURN_WATCHERS);
    assert_ne!(world.hub.open(), id, "its number is not free yet");
    world.commit(&["a"]);
    while world.hub.needs_upkeep() {
        let before = world.hub.counts().1;
        world.hub.keep_up();
        assert!(before - world.hub.counts().1 <= TURN_WATCHERS);
    }
    assert_eq!((world.hub.counts(), world.hub.queued_bytes), ((1, 0), 0));
    assert!(world.hub.index.is_empty());
}

#[test]
fn one_event_reaches_many_watchers_in_turns() {
    let mut world = World::new();
    let streams: Vec<_> = (0..64).map(|_| world.stream(vec![spec("a", "", 0); MANY / 64])).collect();
    world.commit(&["a"]);
    world.commit(&["a"]);
    assert!(world.gauge("watch.lagging_watchers") + world.gauge("watch.queued_messages") <= TURN_WATCHERS);
    for mut seen in settle(world, &streams).0 {
        seen.sort_by_key(|(watch_id, ..)| *watch_id);
        let expected = (0..).take(MANY / 64).flat_map(|id| [2, 3].map(|main| (id, main, "a".to_string())));
        assert!(seen.into_iter().eq(expected));
    }
}

#[test]
fn a_large_revision_reaches_its_watchers_whole_and_in_turns() {
    let mut world = World::new();
    let streams = [world.stream(vec![prefix("k", 0); 3]), world.stream([spec("z", "", 0)])];
    let keys: Vec<String> = (0..MANY).map(|n| format!("-k/{n:05}")).chain(["z".into()]).collect();
    world.commit(&keys.iter().map(String::as_str).collect::<Vec<_>>());
    assert!(world.take_reads() <= TURN_STEPS && world.hub.queued_bytes == 0);
    let seen = settle(world, &streams).0;
    let expected = (0..3).flat_map(|id| keys[..MANY].iter().map(move |key| (id, 2, key[1..].to_string())));
    assert!(seen[0].iter().cloned().eq(expected));
    assert_eq!(seen[1], [(0, 2, "z".to_string())]);
}

#[test]
fn a_sweep_delays_progress_and_outlasts_a_compaction() {
    let mut world = World::new();
    world.stream(vec![spec("a", "", 0); MANY]);
    let quiet = world.stream([WatcherSpec { progress_notify: true, ..spec("q", "", 0) }]);
    world.commit(&["a"]);
    world.commit(&["a"]);
    world.log.compact_revision = 3;
    world.hub.publish(world.log.clone(), &[], &|_| true);
    world.hub.request_progress(quiet);
    world.hub.notify_progress(quiet);
    assert!(world.hub.sessions[quiet.0].is_drained());
    assert_eq!(world.drain(quiet), [0, -1].map(|watch_id| WatchOutput::Progress { watch_id, revision: 3 }));
}

#[test]
fn watchers_of_few_keys_do_not_scan_the_history() {
    let mut world = World::new();
    let keys =
        (0..100_000).map(|n| if n % 10_000 == 9999 { format!("q/{}", n % 3) } else { format!("b/{n}") });
    world.commit_all(keys, 100);
    let streams = [world.stream([spec("q/0", "", 2)]), world.stream([prefix("q", 2)])];
    let (seen, reads) = settle(world, &streams);
    let revisions = |events: &[(i64, i64, String)]| events.iter().map(|it| it.1).collect::<Vec<_>>();
    assert_eq!(revisions(&seen[0]), [101, 401, 701, 1001]);
    assert!(revisions(&seen[1]).into_iter().eq((101..=1001).step_by(100)));
    assert!(reads < 200, "{reads}");
}

#[test]
fn streams_with_large_quiet_ranges_share_one_scan() {
    let mut world = World::new();
    world.commit_all((0..50_000).map(|n| format!("q/{n}")), 50_000);
    world.commit_all((0..50_000).map(|n| format!("b/{n}")).chain(["q/x".into()]), 100);
    let streams: Vec<_> =
        (0..1000).map(|n| world.stream([spec("q/", &format!("r{n}"), 3 + n % 400)])).collect();
    let (seen, reads) = settle(world, &streams);
    assert!(seen.iter().all(|events| events[..] == [(0, 503, "q/x".to_string())]));
    assert!(reads < 2 * 50_000, "{reads}");
}

#[test]
fn watchers_of_different_keys_share_their_reads() {
    let mut world = World::new();
    world.commit_all((0..20_000).map(|n| format!("k{}", n % 500)), 1);
    let stream = world.stream((0..500).map(|n| spec(&format!("k{n}"), "", 2)));
    let (mut seen, reads) = settle(world, &[stream]);
    seen[0].sort_by_key(|(watch_id, ..)| *watch_id);
    let expected = (0..500).flat_map(|n| (0..40).map(move |round| (n, 2 + n + 500 * round, format!("k{n}"))));
    assert!(seen.remove(0).into_iter().eq(expected));
    assert!(reads < 10 * 20_000, "{reads}");
}

#[test]
fn a_recent_watcher_does_not_wait_for_a_long_catch_up() {
    let mut world = World::new();
    world.commit_all((0..20_000).map(|_| "a".to_string()), 1);
    let [old, recent] = [2, 20_001].map(|start| world.stream([spec("a", "", start)]));
    for _ in 0..2 {
        world.hub.catch_up_now(&|_| true);
        world.hub.take(old, usize::MAX, &mut Vec::new());
    }
    assert_eq!([old, recent].map(|id| world.hub.sessions[id.0].lagging()), [1, 0]);
}

#[test]
fn a_compaction_cancels_many_lagging_watchers_in_turns() {
    let mut world = World::new();
    world.commit_all((0..3).map(|_| "a".to_string()), 1);
    let id = world.stream(vec![spec("a", "", 2); MANY]);
    world.log.compact_revision = 4;
    world.hub.publish(world.log.clone(), &[], &|_| true);
    world.hub.catch_up_now(&|_| true);
    assert!(world.hub.counts().1 >= MANY - TURN_WATCHERS);
    let is_compacted =
        |output: &&WatchOutput| matches!(output, WatchOutput::Canceled { compact_revision: 4, .. });
    assert_eq!(world.drain(id).iter().filter(is_compacted).count(), MANY);
}

#[test]
fn periodic_progress_of_many_watchers_is_queued_as_the_client_reads() {
    let mut world = World::new();
    let id = world.stream(vec![WatcherSpec { progress_notify: true, ..spec("a", "", 0) }; MANY]);
    world.hub.notify_progress(id);
    assert!(world.gauge("watch.queued_messages") <= TURN_WATCHERS);
    let expected = (0..).take(MANY).map(|watch_id| WatchOutput::Progress { watch_id, revision: 1 });
    assert!(world.drain(id).into_iter().eq(expected));
}

#[test]
fn permissions_of_many_watchers_are_checked_in_turns_before_their_events_are_sent() {
    let mut world = World::new();
    let id = world.stream((0..MANY).map(|n| spec(&format!("k{n}"), "", 0)));
    let (last, checks) = (format!("k{}", MANY - 1), Arc::new(AtomicUsize::new(0)));
    world.commit(&["k0", &last]);
    let recheck = |world: &mut World| {
        let (last, checks) = (last.clone(), checks.clone());
        let objection = move |_: &Log, range: &KeyRange| {
            checks.fetch_add(1, Ordering::Relaxed);
            range.contains(last.as_bytes()).then_some("denied")
        };
        world.hub.recheck(id, Box::new(objection));
    };
    recheck(&mut world);
    world.commit(&["k0"]);
    world.hub.request_progress(id);
    let mut outputs = Vec::new();
    while world.hub.is_rechecking(id) {
        world.hub.take(id, usize::MAX, &mut outputs);
        assert!(outputs.is_empty() && checks.swap(0, Ordering::Relaxed) <= TURN_WATCHERS);
        world.hub.keep_up();
    }
    // The next change of users holds back only what the first check has not covered.
    recheck(&mut world);
    world.hub.take(id, usize::MAX, &mut outputs);
    assert_eq!(events(&outputs), [(0, 2, "k0".to_string())]);
    let rest = world.drain(id);
    assert_eq!(events(&rest), [(0, 3, "k0".to_string())]);
    let canceled = WatchOutput::Canceled {
        watch_id: MANY as i64 - 1,
        revision: 3,
        compact_revision: 0,
        reason: "denied",
    };
    assert_eq!(rest[1..], [canceled, WatchOutput::Progress { watch_id: -1, revision: 3 }]);
}

#[test]
fn one_check_covers_all_watchers_of_a_stream_within_one_permission() {
    let mut world = World::new();
    let id = world.stream((0..1000).map(|n| spec(&format!("k{n}"), "", 0)));
    let checks = Arc::new(AtomicUsize::new(0));
    let counted = checks.clone();
    let objection = move |_: &Log, _: &KeyRange| {
        counted.fetch_add(1, Ordering::Relaxed);
        None
    };
    world.hub.recheck(id, Box::new(objection));
    assert_eq!((checks.load(Ordering::Relaxed), world.hub.is_rechecking(id)), (1, false));
}

#[test]
fn a_watcher_that_is_compacted_before_its_check_leaves_no_unchecked_event() {
    let mut world = World::new();
    let id = world.stream((0..1000).map(|n| spec(&format!("k{n}"), "", 0)));
    world.commit(&["k999"]);
    world.hub.park(999, 3);
    world.hub.recheck(id, Box::new(|_, range| range.contains(b"k999").then_some("denied")));
    world.hub.take(id, usize::MAX, &mut Vec::new());
    world.commit_all((0..2).map(|_| "x".to_string()), 1);
    world.log.compact_revision = 4;
    world.hub.publish(world.log.clone(), &[], &|_| true);
    let shared = Mutex::new(world);
    CatchUpTask::new(&shared).turn(TURN_STEPS);
    let outputs = shared.lock().expect("no panic").drain(id);
    assert_eq!(
        outputs,
        [WatchOutput::Canceled { watch_id: 999, revision: 4, compact_revision: 4, reason: "" }]
    );
}
