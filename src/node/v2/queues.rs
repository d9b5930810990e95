//! The events that v2 watchers have yet to receive.
//!
//! A watcher that cannot be given an event is closed after those that it has. Its client then resumes by index, so it
//! never skips one unawares.
//!
//! Changes wait in a backlog, from which each turn takes a bounded number of them to their watchers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::node::sharing::account::Charge;
use crate::node::sharing::budget::Urgency;
use crate::runtime::channel::Notify;
use crate::state::v2::{Change, Event, Path, Store};

/// Of all events of a queue but the first. Each may keep a deleted value in memory.
const MAX_QUEUED_BYTES: u64 = 4 << 20;
/// While the backlog is larger, watchers are closed instead of given their events, so that it shrinks.
const MAX_BACKLOG_BYTES: u64 = 16 << 20;
/// What a snapshot's store counts in the backlog.
const SNAPSHOT_BYTES: u64 = 1 << 20;
/// Lookups of paths and visits of watchers in one turn.
const TURN_VISITS: usize = 8192;

pub(super) struct Queue {
    pub path: Path,
    pub is_recursive: bool,
    pub is_stream: bool,
    /// The first index of interest.
    pub since: u64,
    pub events: VecDeque<Arc<Event>>,
    /// For all events but the first.
    pub charge: Charge,
    pub is_closed: bool,
    pub wake: Arc<Notify>,
}

impl Queue {
    pub fn push(&mut self, event: &Arc<Event>) {
        if self.is_closed || event.index() < self.since {
            return;
        }
        let bytes = self.charge.bytes() as u64 + if self.events.is_empty() { 0 } else { event.bytes() };
        let fits = bytes <= MAX_QUEUED_BYTES
            && !(self.is_stream && buggify!("full v2 queue"))
            && self.charge.resize(bytes as usize, Urgency::Fair).is_ok();
        sometimes!("a v2 watcher falls too far behind", !fits);
        self.events.extend(fits.then(|| event.clone()));
        self.is_closed = !fits || !self.is_stream;
        self.wake.notify_one();
    }

    fn close(&mut self) {
        self.is_closed = true;
        self.wake.notify_one();
    }

    pub fn pop(&mut self) -> Option<Arc<Event>> {
        let event = self.events.pop_front()?;
        assert!(
            self.is_stream || self.is_closed && self.events.is_empty(),
            "a watch that is not a stream ends with its first event"
        );
        drop(self.charge.split(self.events.front().map_or(0, |first| first.bytes() as usize)));
        assert_eq!(self.charge.bytes() > 0, self.events.len() > 1, "all events but the first are charged");
        Some(event)
    }
}

enum Pending {
    /// With the paths of the watchers that have yet to receive it, and whether those are recursive. All watchers of
    /// the removed paths follow.
    Change(Change, Vec<(Path, bool)>),
    /// The store of a snapshot, and the first index that came with it.
    Snapshot(Arc<Store>, u64),
}

#[derive(Default)]
pub(super) struct Queues {
    by_id: BTreeMap<u64, Queue>,
    /// Invariant: has the paths of `by_id` with `is_recursive`, except for some closed queues.
    by_path: BTreeSet<(Path, bool, u64)>,
    /// The lengths of all paths, so that an event looks up only the ancestors that may be watched.
    by_length: BTreeSet<(usize, u64)>,
    last_id: u64,
    /// Each with its size.
    backlog: VecDeque<(Pending, u64)>,
    /// Invariant: the sum of those sizes.
    backlog_bytes: u64,
    /// The id at which the first of the backlog continues.
    next_id: u64,
}

impl Queues {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn backlog(&self) -> usize {
        self.backlog.len()
    }

    /// The queue's `since` must be after the backlog.
    pub fn add(&mut self, queue: Queue) -> u64 {
        self.last_id += 1;
        self.by_path.insert((queue.path.clone(), queue.is_recursive, self.last_id));
        self.by_length.insert((queue.path.as_bytes().len(), self.last_id));
        self.by_id.insert(self.last_id, queue);
        self.last_id
    }

    pub fn get(&mut self, id: u64) -> &mut Queue {
        self.by_id.get_mut(&id).expect("only its watcher removes a queue")
    }

    pub fn remove(&mut self, id: u64) {
        let queue = self.by_id.remove(&id).expect("a queue is removed once");
        assert!(self.by_length.remove(&(queue.path.as_bytes().len(), id)), "all lengths are listed");
        let was_listed = self.by_path.remove(&(queue.path, queue.is_recursive, id));
        assert!(was_listed || queue.is_closed, "the paths of open queues are listed");
    }

    /// Adds a change to the backlog.
    pub fn notify(&mut self, Change { event, removed }: Change) {
        if self.by_path.is_empty() {
            return;
        }
        // etcd sends a stream the removal of its own path twice: as one of the removed nodes, and as any event.
        let own = event.action.removes().then(|| event.path.clone());
        let exact = own.into_iter().chain([event.path.clone()]);
        let is_watched =
            |length: &usize| self.by_length.range((*length, 0)..(*length + 1, 0)).next().is_some();
        let ancestors = event.path.ancestor_lengths().filter(is_watched).map(|length| event.path.cut(length));
        let directories = ancestors.chain([Path::root()]).filter(|it| event.is_visible_in(it));
        let paths: Vec<(Path, bool)> = exact
            .flat_map(|it| [(it.clone(), false), (it, true)])
            .chain(directories.map(|it| (it, true)))
            .collect();
        let bytes = event.bytes() + paths.iter().map(|(path, _)| path.as_bytes().len() as u64).sum::<u64>();
        self.defer(Pending::Change(Change { event, removed }, paths), bytes);
    }

    /// Adds the events of a snapshot that has replaced the store `before`.
    pub fn catch_up(&mut self, before: &Store, store: &Arc<Store>) {
        if !self.by_path.is_empty() {
            self.defer(Pending::Snapshot(store.clone(), before.index() + 1), SNAPSHOT_BYTES);
        }
    }

    fn defer(&mut self, pending: Pending, bytes: u64) {
        self.backlog.push_back((pending, bytes));
        self.backlog_bytes += bytes;
    }

    /// Works on the backlog for one turn, and a little longer for each of `new_changes`, so as to keep pace with them.
    pub fn fan_out(&mut self, new_changes: usize) {
        let mut visits = knob!(TURN_VISITS, 2) + 8 * new_changes;
        while let Some((mut pending, bytes)) = self.backlog.pop_front() {
            let is_overloaded = self.backlog_bytes - bytes > MAX_BACKLOG_BYTES;
            let flow = match &mut pending {
                Pending::Change(change, paths) => {
                    self.give_change((change, paths), is_overloaded, &mut visits)
                }
                Pending::Snapshot(store, from) => {
                    self.give_snapshot((store, *from), is_overloaded, &mut visits)
                }
            };
            if flow.is_break() {
                sometimes!("v2 watchers get a change in several turns");
                return self.backlog.push_front((pending, bytes));
            }
            (self.backlog_bytes, self.next_id) = (self.backlog_bytes - bytes, 0);
        }
    }

    fn give_change(
        &mut self,
        (Change { event, removed }, paths): (&mut Change, &mut Vec<(Path, bool)>),
        is_overloaded: bool,
        visits: &mut usize,
    ) -> ControlFlow<()> {
        while let Some((path, is_recursive)) = paths.last() {
            spend(visits)?;
            let entry = |id| (path.clone(), *is_recursive, id);
            let Some(&(_, _, id)) = self.by_path.range(entry(self.next_id)..=entry(u64::MAX)).next() else {
                self.next_id = 0;
                paths.pop();
                if paths.is_empty() {
                    paths.extend(removed.pop().into_iter().flat_map(|it| [(it.clone(), false), (it, true)]));
                }
                continue;
            };
            self.next_id = id + 1;
            let queue = self.get(id);
            if is_overloaded {
                queue.close()
            } else {
                queue.push(event)
            }
            if queue.is_closed {
                self.by_path.remove(&entry(id));
            }
        }
        ControlFlow::Continue(())
    }

    fn give_snapshot(
        &mut self,
        (store, from): (&Store, u64),
        is_overloaded: bool,
        visits: &mut usize,
    ) -> ControlFlow<()> {
        for (id, queue) in self.by_id.range_mut(self.next_id..) {
            spend(visits)?;
            self.next_id = id + 1;
            let (path, is_recursive) = (queue.path.clone(), queue.is_recursive);
            let Some(events) = store.events_from(queue.since.max(from)).ok().filter(|_| !is_overloaded)
            else {
                queue.close();
                continue;
            };
            sometimes!("a v2 watcher follows a snapshot");
            for event in events {
                *visits = visits.saturating_sub(1);
                if event.path == path
                    || is_recursive && event.is_visible_in(&path)
                    || event.action.removes() && path.below(&event.path).is_some()
                {
                    queue.push(event);
                }
            }
        }
        ControlFlow::Continue(())
    }
}

fn spend(visits: &mut usize) -> ControlFlow<()> {
    let Some(left) = visits.checked_sub(1) else { return ControlFlow::Break(()) };
    *visits = left;
    ControlFlow::Continue(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::sharing::budgets::Budgets;
    use crate::state::v2::Write;
    use crate::state::v2::tests::{delete, put};

    fn watch(queues: &mut Queues, path: &str, count: usize, is_stream: bool) -> Vec<u64> {
        let memory = Budgets::smallest().admit(1).expect("an empty budget");
        let queue = || Queue {
            path: Path::clean(path.as_bytes()),
            is_recursive: true,
            is_stream,
            since: 1,
            events: VecDeque::new(),
            charge: memory.watch_charge(),
            is_closed: false,
            wake: Arc::default(),
        };
        (0..count).map(|_| queues.add(queue())).collect()
    }

    fn write(queues: &mut Queues, store: &mut Store, write: &Write) {
        let mut changes = Vec::new();
        store.write(write, 0, &mut changes).expect("a valid write");
        changes.into_iter().for_each(|change| queues.notify(change));
    }

    /// Works off the backlog. Returns the most events that one turn has queued.
    fn longest_turn(queues: &mut Queues) -> usize {
        let queued = |queues: &Queues| queues.by_id.values().map(|queue| queue.events.len()).sum::<usize>();
        let mut longest = 0;
        while queues.backlog() > 0 {
            let before = queued(queues);
            queues.fan_out(0);
            longest = longest.max(queued(queues) - before);
        }
        assert_eq!(queues.backlog_bytes, 0);
        longest
    }

    fn indexes(queues: &mut Queues, id: u64) -> Vec<u64> {
        std::iter::from_fn(|| queues.get(id).pop()).map(|event| event.index()).collect()
    }

    #[test]
    fn many_watchers_get_their_changes_in_turns() {
        let (mut queues, mut store) = (Queues::default(), Store::default());
        let (streams, inner) = (watch(&mut queues, "/d", 5, true), watch(&mut queues, "/d/e/k", 1, false));
        let polls = watch(&mut queues, "/", 3 * TURN_VISITS, false);
        let first = store.index() + 1;
        for change in [put("/d/a", "1"), put("/d/b", "2"), put("/d/e/k", "3"), delete("/d/e")] {
            write(&mut queues, &mut store, &change);
        }
        assert!(longest_turn(&mut queues) <= TURN_VISITS);
        assert!(polls.into_iter().all(|id| indexes(&mut queues, id) == [first]));
        assert!(streams.into_iter().all(|id| indexes(&mut queues, id).into_iter().eq(first..first + 4)));
        assert_eq!(indexes(&mut queues, inner[0]), [first + 2]);
        assert_eq!(queues.by_path.len(), 5, "later changes do not visit closed queues");
    }

    #[test]
    fn many_watchers_follow_a_snapshot_in_turns() {
        let (mut queues, before) = (Queues::default(), Store::default());
        let (polls, mut store) = (watch(&mut queues, "/d", 3 * TURN_VISITS, false), before.clone());
        write(&mut Queues::default(), &mut store, &put("/d/a", "1"));
        queues.catch_up(&before, &Arc::new(store));
        assert!(longest_turn(&mut queues) <= TURN_VISITS);
        assert!(polls.into_iter().all(|id| indexes(&mut queues, id) == [before.index() + 1]));
    }

    #[test]
    fn a_long_backlog_closes_only_the_watchers_of_its_changes() {
        let (mut queues, mut store) = (Queues::default(), Store::default());
        let [busy, quiet] = ["/a", "/b"].map(|path| watch(&mut queues, path, 1, true)[0]);
        (0..20).for_each(|_| write(&mut queues, &mut store, &put("/a", &"x".repeat(1 << 20))));
        longest_turn(&mut queues);
        assert!(queues.get(busy).is_closed && queues.get(busy).events.is_empty());
        assert!(!queues.get(quiet).is_closed);
    }
}
