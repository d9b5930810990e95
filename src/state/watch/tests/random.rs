//! Random operations on a hub, compared with the log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use proptest::prelude::*;

use super::*;
use crate::state::watch::allowance::Steps;

/// An operation on the hub. Streams are numbered from 0.
#[derive(Clone, Debug)]
enum Step {
    Commit(Vec<&'static str>),
    /// Creates a watcher that starts `back` revisions before the newest one.
    Create {
        stream: usize,
        range: (&'static str, &'static str),
        back: i64,
    },
    Take {
        stream: usize,
        bytes: usize,
    },
    /// Gives the catch-up a turn, which ends after so many steps.
    CatchUp(usize),
    /// Gives the sweep so many steps.
    Sweep(usize),
    /// A revision that publishing leaves to the sweep.
    CommitToSweep(Vec<&'static str>),
    Progress {
        stream: usize,
    },
    Cancel {
        stream: usize,
        watch_id: i64,
    },
    ShedQueues,
    /// Compacts at `back` revisions before the newest one.
    Compact {
        back: i64,
    },
    InstallSnapshot(Vec<&'static str>),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let keys = || prop::collection::vec(prop::sample::select(vec!["a", "b", "c", "-a"]), 1..3);
    let range = || prop::sample::select(vec![("a", ""), ("b", ""), ("a", "c"), ("b", "d"), ("a", "\0")]);
    let step = prop_oneof![
        8 => keys().prop_map(Step::Commit),
        2 => (0..3usize, range(), -3..9i64).prop_map(|(stream, range, back)| Step::Create { stream, range, back }),
        4 => (0..3usize, 1..2000usize).prop_map(|(stream, bytes)| Step::Take { stream, bytes }),
        6 => (1..40usize).prop_map(Step::CatchUp),
        4 => (1..40usize).prop_map(Step::Sweep),
        1 => keys().prop_map(Step::CommitToSweep),
        1 => (0..3usize).prop_map(|stream| Step::Progress { stream }),
        1 => (0..3usize, 0..4i64).prop_map(|(stream, watch_id)| Step::Cancel { stream, watch_id }),
        1 => Just(Step::ShedQueues),
        1 => (0..6i64).prop_map(|back| Step::Compact { back }),
        1 => keys().prop_map(Step::InstallSnapshot),
    ];
    prop::collection::vec(step, 0..120)
}

/// One stream, its requests and its messages.
struct Client {
    id: SessionId,
    /// Range and start revision of each requested watcher, in order.
    requested: VecDeque<(KeyRange, i64)>,
    /// Watch ids that the client has cancelled at any time.
    cancelled: BTreeSet<i64>,
    outputs: Vec<WatchOutput>,
}

fn run(world: &mut World, clients: &mut [Client], step: Step) {
    match step {
        Step::Commit(keys) => world.commit(&keys),
        Step::InstallSnapshot(keys) => world.install_snapshot(&keys),
        Step::Create { stream, range: (key, end), back } => {
            let start = (world.log.revision - back).max(0);
            let spec = spec(key, end, start);
            clients[stream].requested.push_back((spec.range.clone(), start));
            world.hub.create(clients[stream].id, spec);
        }
        Step::Take { stream, bytes } => {
            let client = &mut clients[stream];
            world.hub.take(client.id, bytes, &mut client.outputs);
        }
        Step::CatchUp(_) => unreachable!("it needs the hub's lock"),
        Step::Sweep(steps) => world.hub.continue_sweep(&mut Steps(steps)),
        Step::CommitToSweep(keys) => {
            world.log(&keys);
            world.hub.history = world.log.clone();
            world.hub.begin_sweep(world.log.revision);
            world.hub.continue_sweep(&mut Steps(0));
        }
        Step::Progress { stream } => world.hub.request_progress(clients[stream].id),
        Step::Cancel { stream, watch_id } => {
            clients[stream].cancelled.insert(watch_id);
            world.hub.cancel(clients[stream].id, watch_id);
        }
        Step::ShedQueues => world.hub.shed_queues(),
        Step::Compact { back } => {
            world.log.compact_revision = world.log.compact_revision.max(world.log.revision - back);
            world.hub.publish(world.log.clone(), &[], &|_| true);
        }
    }
}

/// The events that a watcher must still get.
struct Expected {
    range: KeyRange,
    /// The first revision whose events it has not got.
    next: i64,
    /// Whether the client may have cancelled it.
    may_be_cancelled: bool,
    is_done: bool,
}

impl Expected {
    fn events(&self, log: &Log, upto: i64) -> Vec<KeyValue> {
        let revisions = self.next..=upto;
        let matches =
            |kv: &&KeyValue| self.range.contains(kv.key()) && revisions.contains(&kv.fields().mod_revision);
        log.records.iter().filter(matches).cloned().collect()
    }

    fn check(&mut self, log: &Log, output: &WatchOutput) {
        match output {
            WatchOutput::Events { events, .. } => {
                assert!(!self.is_done);
                let events: Vec<_> = events.as_slice().iter().map(|event| event.kv().clone()).collect();
                let last = events.last().expect("never empty").fields().mod_revision;
                assert_eq!(events, self.events(log, last));
                self.next = last + 1;
            }
            WatchOutput::Progress { revision, .. } => assert!(self.events(log, *revision).is_empty()),
            WatchOutput::Canceled { compact_revision, .. } => {
                assert!(self.may_be_cancelled || self.next < *compact_revision);
                self.is_done = true;
            }
            _ => {}
        }
    }
}

/// Checks all messages of one stream.
fn check(log: &Log, mut client: Client) {
    let mut watchers: BTreeMap<i64, Expected> = BTreeMap::new();
    let all_events_sent = WatchOutput::Progress { watch_id: -1, revision: log.revision };
    for output in client.outputs.iter().chain([&all_events_sent]) {
        match output {
            WatchOutput::Created { watch_id, revision } => {
                let (range, start) = client.requested.pop_front().expect("a requested watcher");
                let next = if start == 0 { revision + 1 } else { start };
                let may_be_cancelled = client.cancelled.contains(watch_id);
                watchers.insert(*watch_id, Expected { range, next, may_be_cancelled, is_done: false });
            }
            WatchOutput::Events { watch_id, .. } | WatchOutput::Canceled { watch_id, .. } => {
                watchers.get_mut(watch_id).expect("a created watcher").check(log, output);
            }
            WatchOutput::Progress { .. } => {
                let open = watchers.values_mut().filter(|watcher| !watcher.is_done);
                open.for_each(|watcher| watcher.check(log, output));
            }
            WatchOutput::Refused { .. } => {}
        }
    }
}

proptest! {
    /// Each watcher gets all its events, once, in order and by whole revisions, or is cancelled because
    /// compaction has passed it.
    #[test]
    fn no_event_is_lost(steps in steps()) {
        let mut world = World::new();
        let client = |id| Client {
            id,
            requested: VecDeque::new(),
            cancelled: BTreeSet::new(),
            outputs: Vec::new(),
        };
        let mut clients: Vec<Client> = (0..3).map(|_| client(world.hub.open())).collect();
        let shared = Mutex::new(world);
        let mut task = CatchUpTask::new(&shared);
        for step in steps {
            match step {
                Step::CatchUp(steps) => task.turn(steps),
                step => run(&mut shared.lock().expect("no panic"), &mut clients, step),
            }
            shared.lock().expect("no panic").check_invariants();
        }
        drop(task);
        let mut world = shared.into_inner().expect("no panic");
        for mut client in clients {
            world.hub.request_progress(client.id);
            client.outputs.extend(world.drain(client.id));
            check(&world.log, client);
        }
        prop_assert_eq!(world.hub.queued_bytes, 0);
    }
}
