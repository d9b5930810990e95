//! The agenda: all pending events in order of true time.
//!
//! Each node's sleepers wait in a queue ordered by the node's own clock. Only the first sleeper of a
//! queue has a true time, which is compared with the agenda.
//!
//! madsim's timers cannot be cancelled, and its `Sleep` adds a timer on every poll. So `Sleep` has a
//! single use: to wake the driver task at the next event. Deadlines are exact to the nanosecond,
//! because `Sleep::reset` has no lower bound, unlike madsim's `sleep` with 1 ms.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use madsim::time::TimeHandle;

use super::Event;
use super::clock::NodeClock;

/// The next thing that is due.
pub(super) enum Due {
    Event(Event),
    /// The first sleeper of a node, and perhaps more of them.
    Sleepers(u32),
}

/// Position in the agenda: true time, then order of insertion.
pub(super) type Key = (u64, u64);

struct NodeQueue {
    clock: NodeClock,
    sleepers: BTreeMap<Key, Waker>,
    /// Position of the first sleeper in the order of the agenda.
    armed: Option<Key>,
}

/// The agenda and the clocks.
pub(super) struct Timers {
    time: TimeHandle,
    agenda: BTreeMap<Key, Event>,
    nodes: Vec<NodeQueue>,
    /// The earliest `armed` of all nodes, kept up to date by `rearm_node`.
    first_sleeper: Option<(Key, u32)>,
    next_seq: u64,
    /// Pending madsim timers for the driver. Invariant: strictly decreasing, because a timer is only added
    /// if it is earlier than all others.
    outstanding: Vec<u64>,
    driver: Option<Waker>,
    driving: bool,
}

impl Timers {
    pub(super) fn new(time: TimeHandle) -> Timers {
        Timers {
            time,
            agenda: BTreeMap::new(),
            nodes: Vec::new(),
            first_sleeper: None,
            next_seq: 0,
            outstanding: Vec::new(),
            driver: None,
            driving: false,
        }
    }

    fn seq(&mut self) -> u64 {
        self.next_seq += 1;
        self.next_seq
    }

    /// True time in nanoseconds since the start of the world.
    fn true_now(&self) -> u64 {
        self.time.elapsed().as_nanos() as u64
    }

    pub(super) fn add_node(&mut self, clock: NodeClock) {
        self.nodes.push(NodeQueue { clock, sleepers: BTreeMap::new(), armed: None });
    }

    pub(super) fn clock(&self, node: u32) -> &NodeClock {
        &self.nodes[node as usize].clock
    }

    /// The clock of `node` now, in nanoseconds.
    pub(super) fn local_now(&self, node: u32) -> u64 {
        self.clock(node).local(self.true_now())
    }

    /// Adds an event; past times mean "as soon as possible".
    pub(super) fn add(&mut self, at_ns: u64, event: Event) {
        let key = (at_ns, self.seq());
        self.agenda.insert(key, event);
        self.arm();
    }

    /// The position of the next event, and the node if the event is its first sleeper.
    fn head(&self) -> Option<(Key, Option<u32>)> {
        let event = self.agenda.first_key_value().map(|(key, _)| *key);
        match (event, self.first_sleeper) {
            (Some(event), Some((first, _))) if event < first => Some((event, None)),
            (_, Some((first, node))) => Some((first, Some(node))),
            (event, None) => event.map(|event| (event, None)),
        }
    }

    /// Registers a sleeper at `deadline_ns` of the node's own clock.
    pub(super) fn add_sleeper(&mut self, node: u32, deadline_ns: u64, waker: Waker) -> Key {
        let key = (deadline_ns, self.seq());
        let queue = &mut self.nodes[node as usize];
        let is_head = queue.sleepers.first_key_value().is_none_or(|(head, _)| key < *head);
        queue.sleepers.insert(key, waker);
        if is_head {
            self.rearm_node(node);
        }
        key
    }

    /// Number of timers that run on `node`.
    pub(super) fn sleepers(&self, node: u32) -> usize {
        self.nodes[node as usize].sleepers.len()
    }

    pub(super) fn update_sleeper(&mut self, node: u32, key: Key, waker: &Waker) {
        if let Some(held) = self.nodes[node as usize].sleepers.get_mut(&key)
            && !held.will_wake(waker)
        {
            *held = waker.clone();
        }
    }

    pub(super) fn remove_sleeper(&mut self, node: u32, key: Key) -> Option<Waker> {
        self.nodes[node as usize].sleepers.remove(&key)
    }

    /// Changes a clock and computes the true time of the node's first sleeper anew.
    pub(super) fn change_clock(&mut self, node: u32, change: impl FnOnce(&mut NodeClock, u64)) {
        let now = self.true_now();
        change(&mut self.nodes[node as usize].clock, now);
        self.rearm_node(node);
    }

    fn rearm_node(&mut self, node: u32) {
        let queue = &self.nodes[node as usize];
        let at = queue.sleepers.first_key_value().map(|(head, _)| queue.clock.true_time_of(head.0));
        self.nodes[node as usize].armed = at.map(|at| (at, self.seq()));
        let nodes = self.nodes.iter().zip(0..);
        self.first_sleeper = nodes.filter_map(|(queue, node)| Some((queue.armed?, node))).min();
        self.arm();
    }

    /// Moves the sleepers of `node` that are due now to `due`.
    pub(super) fn due_sleepers(&mut self, node: u32, due: &mut Vec<Waker>) {
        let now = self.true_now();
        let queue = &mut self.nodes[node as usize];
        let local = queue.clock.local(now);
        while let Some(entry) = queue.sleepers.first_entry()
            && entry.key().0 <= local
        {
            due.push(entry.remove());
        }
        self.rearm_node(node);
    }

    /// The driver task was woken: it will look at every event that is due.
    pub(super) fn begin_drive(&mut self, waker: &Waker) {
        self.driving = true;
        if !self.driver.as_ref().is_some_and(|driver| driver.will_wake(waker)) {
            self.driver = Some(waker.clone());
        }
        let now = self.true_now();
        while self.outstanding.pop_if(|at| *at <= now).is_some() {}
    }

    /// No event is due any more: the driver task waits for the next one.
    pub(super) fn end_drive(&mut self) {
        self.driving = false;
        self.arm();
    }

    /// Removes and returns the next event if it is due.
    pub(super) fn due(&mut self) -> Option<Due> {
        let now = self.true_now();
        match self.head()? {
            (key, _) if key.0 > now => None,
            (_, Some(node)) => Some(Due::Sleepers(node)),
            (_, None) => self.agenda.pop_first().map(|(_, event)| Due::Event(event)),
        }
    }

    /// Makes sure that madsim wakes the driver no later than the next event. Does nothing while the driver
    /// runs, which calls it at its end.
    fn arm(&mut self) {
        if self.driving {
            return;
        }
        let (Some(waker), Some(((at, _), _))) = (&self.driver, self.head()) else { return };
        if self.outstanding.last().is_some_and(|earliest| *earliest <= at) {
            return;
        }
        let instant = self.time.now_instant();
        let mut sleep = pin!(self.time.sleep_until(instant));
        let wait = Duration::from_nanos(at.saturating_sub(self.true_now()));
        sleep.as_mut().reset(instant + wait);
        if sleep.poll(&mut Context::from_waker(waker)).is_ready() {
            waker.wake_by_ref();
        } else {
            self.outstanding.push(at);
        }
    }
}
