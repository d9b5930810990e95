//! The simulated network: TCP connections over links that may be slow or cut, in one direction or both.
//!
//! Modelled of TCP:
//! - A writer waits when 64 KiB are unacknowledged, or 4 MiB on a long route. Acknowledgements need an open link back.
//! - A cut link delays data until it is opened again. It loses no data, but it loses resets.
//! - A connect over a cut link or to a machine without power retries like SYNs and times out after about
//!   two minutes. A connect to a port without a listener is refused.
//! - The end of a process closes its connections. If the link is cut, the peer gets a reset in response
//!   to its next data, or to its next zero-window probe if it waits for the window.
//! - Closing a connection with unread data resets it.
//! - A link may have a limited bandwidth, which its connections share. Congestion control bounds what each of them has
//!   in the link's queue; the rest waits in its socket.
//!
//! Not modelled: retransmission time-outs of established connections, slow start.

mod control;
mod dial;
mod link;
mod pipe;
mod stream;
#[cfg(test)]
mod tests;

pub use control::{NetControl, OpenConnection};
pub use dial::SimNet;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use super::rng::{Latency, RandomStream};
use super::trace::EventKind;
use super::{Event, Facts, NodeId, WorldConfig, WorldState};
use link::Link;
use pipe::{Payload, Pipe};

/// One direction of one connection. Names no pipe once the connection is freed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PipeId {
    slot: usize,
    generation: u64,
    /// The side that writes: 0 for the dialler, 1 for the acceptor.
    side: usize,
}

/// One side of a connection.
#[derive(Debug)]
struct End {
    node: u32,
    /// The node's incarnation when the connection was opened.
    incarnation: u32,
    address: String,
    /// The socket is closed, or its process has ended.
    gone: bool,
    /// A reset has arrived at this side.
    reset: bool,
}

/// A connection: `pipes[s]` carries what side `s` writes.
#[derive(Debug)]
struct Conn {
    generation: u64,
    ends: [End; 2],
    pipes: [Pipe; 2],
}

/// A connection that the listener has not accepted yet.
struct PendingConnection {
    slot: usize,
    generation: u64,
}

struct ListenerState {
    generation: u64,
    backlog: VecDeque<PendingConnection>,
    waker: Option<Waker>,
}

struct Host {
    name: String,
    /// Further names in the DNS. A reverse lookup returns the first.
    aliases: Vec<String>,
    up: bool,
    incarnation: u32,
    next_port: u16,
}

/// The state of the network.
pub(super) struct NetState {
    seed: u64,
    latency: Latency,
    short_reads_ppm: u32,
    has_vectored_writes: bool,
    facts: Facts,
    hosts: Vec<Host>,
    links: Vec<Vec<Link>>,
    listeners: BTreeMap<(u32, u16), ListenerState>,
    conns: Vec<Option<Box<Conn>>>,
    free: Vec<usize>,
    next_generation: u64,
    chance: RandomStream,
    /// Empty effects whose buffers are used again.
    spare: Option<Box<Effects>>,
}

/// Consequences of an operation that need other locks. They run after the network's lock is released.
#[derive(Default)]
struct Effects {
    wake: Vec<Waker>,
    schedule: Vec<(u64, PipeId)>,
    traced: Vec<(u32, EventKind, [u64; 4])>,
}

impl Effects {
    fn wake(&mut self, waker: &mut Option<Waker>) {
        self.wake.extend(waker.take());
    }

    fn is_empty(&self) -> bool {
        self.wake.is_empty() && self.schedule.is_empty() && self.traced.is_empty()
    }

    /// Carries out the effects and leaves the buffers empty.
    fn run(&mut self, world: &Arc<WorldState>) {
        for (node, kind, words) in self.traced.drain(..) {
            world.trace(kind, node, &words, |line| line.push_str(&format!("{words:x?}")));
        }
        if !self.schedule.is_empty() {
            let mut timers = world.timers();
            for (at, id) in self.schedule.drain(..) {
                timers.add(at, Event::Delivery(id));
            }
        }
        self.wake.drain(..).for_each(Waker::wake);
    }
}

impl NetState {
    pub(super) fn new(seed: u64, config: &WorldConfig) -> NetState {
        NetState {
            seed,
            latency: config.latency,
            short_reads_ppm: config.short_reads_ppm,
            has_vectored_writes: true,
            facts: config.facts.clone(),
            hosts: Vec::new(),
            links: Vec::new(),
            listeners: BTreeMap::new(),
            conns: Vec::new(),
            free: Vec::new(),
            next_generation: 0,
            chance: RandomStream::new(seed, "net.chance", 0, 0, 0),
            spare: None,
        }
    }

    pub(super) fn add_node(&mut self, name: &str) {
        let new = self.hosts.len() as u32;
        self.hosts.push(Host {
            name: name.to_string(),
            aliases: Vec::new(),
            up: true,
            incarnation: 0,
            next_port: 32768,
        });
        for (from, row) in self.links.iter_mut().enumerate() {
            row.push(Link::new(self.seed, from as u32, new, self.latency));
        }
        let row = (0..=new).map(|to| Link::new(self.seed, new, to, self.latency)).collect();
        self.links.push(row);
    }

    pub(super) fn reseed(&mut self, salt: u64) {
        self.links.iter_mut().flatten().for_each(|link| link.stream.reseed(salt));
        self.chance.reseed(salt);
    }

    fn link(&mut self, from: u32, to: u32) -> &mut Link {
        &mut self.links[from as usize][to as usize]
    }

    /// Whether packets sent by `from` reach the machine `to` now.
    fn open(&self, from: u32, to: u32) -> bool {
        self.hosts[to as usize].up
            && self.hosts[from as usize].up
            && !self.links[from as usize][to as usize].blocked
    }

    fn conn(&mut self, slot: usize, generation: u64) -> Option<&mut Conn> {
        self.conns.get_mut(slot)?.as_deref_mut().filter(|conn| conn.generation == generation)
    }

    /// One side of a new connection.
    fn end(&self, node: u32, port: u16) -> End {
        let incarnation = self.hosts[node as usize].incarnation;
        End { node, incarnation, address: NodeId(node).address(port), gone: false, reset: false }
    }

    /// Adds a connection between two sockets. Returns its slot and generation.
    fn connect(&mut self, dialler: End, acceptor: End) -> (usize, u64) {
        self.next_generation += 1;
        let generation = self.next_generation;
        let pipe = |from: &End, to: &End| Pipe::new(&self.facts, generation, from.node, to.node);
        let pipes = [pipe(&dialler, &acceptor), pipe(&acceptor, &dialler)];
        let conn = Box::new(Conn { generation, ends: [dialler, acceptor], pipes });
        let slot = self.free.pop().unwrap_or_else(|| {
            self.conns.push(None);
            self.conns.len() - 1
        });
        self.conns[slot] = Some(conn);
        (slot, generation)
    }

    /// Sends a payload from `side`, behind everything that it has sent before.
    fn send(&mut self, slot: usize, side: usize, payload: Payload, now: u64, effects: &mut Effects) {
        let Some(conn) = self.conns[slot].as_deref_mut() else { return };
        conn.pipes[side].write(payload);
        self.transmit(slot, side, now, effects);
    }

    /// Puts what waits in the socket of `side` on the link, as far as the congestion window allows.
    fn transmit(&mut self, slot: usize, side: usize, now: u64, effects: &mut Effects) {
        let Some(conn) = self.conns[slot].as_deref_mut() else { return };
        let (from, to) = (conn.ends[side].node, conn.ends[1 - side].node);
        let link = &mut self.links[from as usize][to as usize];
        let (pipe, generation) = (&mut conn.pipes[side], conn.generation);
        pipe.is_scaled = link.distance_ns > 0;
        while let Some(payload) = pipe.take_unsent(link.congestion_window()) {
            if let Payload::Data(data) = &payload
                && link.bytes_per_second.is_none()
                && pipe.extend_last(data, now)
            {
                continue;
            }
            let at = link.arrival_of(now, payload.len());
            if let Some(at) = pipe.push(payload, now, at) {
                effects.schedule.push((at, PipeId { slot, generation, side }));
            }
        }
    }

    /// Sends a reset from `side`. It is lost if the link is cut.
    fn send_reset(&mut self, slot: usize, side: usize, now: u64, effects: &mut Effects) {
        let Some(conn) = self.conns[slot].as_deref_mut() else { return };
        let (from, to) = (conn.ends[side].node, conn.ends[1 - side].node);
        if conn.ends[1 - side].gone || conn.ends[1 - side].reset || conn.pipes[side].reset_queued {
            return;
        }
        if self.open(from, to) {
            self.send(slot, side, Payload::Reset, now, effects);
        }
    }

    /// Closes the socket of `side`.
    fn close(&mut self, slot: usize, side: usize, now: u64, effects: &mut Effects) {
        let Some(conn) = self.conns[slot].as_deref_mut() else { return };
        conn.ends[side].gone = true;
        let unread = conn.pipes[1 - side].has_unread();
        conn.pipes[1 - side].forget_inbox();
        let finished = conn.ends[side].reset || conn.pipes[side].finish_sent;
        if unread {
            self.send_reset(slot, side, now, effects);
        } else if !finished {
            self.send(slot, side, Payload::Finish, now, effects);
        }
        self.reap(slot);
    }

    /// Frees a connection whose both sockets are gone.
    fn reap(&mut self, slot: usize) {
        let is_closed = self.conns[slot].as_ref().is_some_and(|conn| conn.ends.iter().all(|end| end.gone));
        if is_closed {
            self.conns[slot] = None;
            self.free.push(slot);
        }
    }

    /// The first segment of a pipe is due: moves all segments that have arrived to the reader.
    fn deliver(&mut self, id: PipeId, now: u64, effects: &mut Effects) {
        let PipeId { slot, generation, side } = id;
        let Some(conn) = self.conn(slot, generation) else { return };
        conn.pipes[side].armed = false;
        let (from, to) = (conn.ends[side].node, conn.ends[1 - side].node);
        if !self.open(from, to) {
            // Data waits until the link is open again. A reset is sent once and is lost.
            if let Some(conn) = self.conn(slot, generation) {
                conn.pipes[side].lose_reset();
            }
            return;
        }
        let Some(conn) = self.conns[slot].as_deref_mut() else { return };
        let mut reply_with_reset = false;
        while let Some(payload) = conn.pipes[side].arrived(now) {
            let mut words = [u64::from(from), generation << 1 | side as u64, 0, 0];
            match payload {
                Payload::Data(data) => {
                    words[2] = data.len() as u64;
                    words[3] = u64::from(crc32c::crc32c(&data));
                    if conn.ends[1 - side].gone {
                        reply_with_reset = true;
                    } else {
                        conn.pipes[side].inbox_push(data);
                    }
                }
                Payload::Finish => {
                    words[2] = u64::MAX;
                    conn.pipes[side].finish_received = true;
                }
                Payload::Reset => {
                    words[2] = u64::MAX - 1;
                    conn.pipes[side].reset_queued = false;
                    conn.ends[1 - side].reset = true;
                    conn.pipes[1 - side].purge();
                    effects.wake(&mut conn.pipes[1 - side].write_waker);
                }
            }
            effects.traced.push((to, EventKind::Delivery, words));
        }
        effects.wake(&mut conn.pipes[side].read_waker);
        if let Some(at) = conn.pipes[side].arm() {
            effects.schedule.push((at, id));
        }
        self.transmit(slot, side, now, effects);
        if reply_with_reset {
            self.send_reset(slot, 1 - side, now, effects);
        }
    }

    /// Continues all deliveries and acknowledgements that a cut link or a machine without power held up.
    fn revive(&mut self, now: u64, effects: &mut Effects) {
        for slot in 0..self.conns.len() {
            for side in 0..2 {
                let Some(conn) = self.conns[slot].as_deref() else { continue };
                let (from, to) = (conn.ends[side].node, conn.ends[1 - side].node);
                let (way, back) = (self.open(from, to), self.open(to, from));
                let link = &mut self.links[from as usize][to as usize];
                let Some(conn) = self.conns[slot].as_deref_mut() else { continue };
                let pipe = &mut conn.pipes[side];
                if back && pipe.acknowledge() {
                    effects.wake(&mut pipe.write_waker);
                }
                if way && pipe.stalled() {
                    let at = pipe.restart(link.arrival(now));
                    effects.schedule.push((at, PipeId { slot, generation: conn.generation, side }));
                }
                self.probe_window(slot, side, now, effects);
            }
        }
    }

    /// Sends a zero-window probe if `side` waits for the window of a socket that is gone. No other probe has an effect.
    fn probe_window(&mut self, slot: usize, side: usize, now: u64, effects: &mut Effects) {
        let Some(conn) = self.conns[slot].as_deref_mut() else { return };
        let (own, other) = (&conn.ends[side], &conn.ends[1 - side]);
        if other.gone
            && !own.gone
            && !own.reset
            && let Some(at) = conn.pipes[side].probe(now)
        {
            effects.schedule.push((at, PipeId { slot, generation: conn.generation, side }));
        }
    }

    /// Segments that wait for the bandwidth of a link arrive without it.
    fn hasten(&mut self, from: u32, to: u32, now: u64, effects: &mut Effects) {
        let at = self.link(from, to).arrival(now);
        for (slot, conn) in self.conns.iter_mut().enumerate() {
            let Some(conn) = conn.as_deref_mut() else { continue };
            for side in 0..2 {
                let is_on_link = conn.ends[side].node == from && conn.ends[1 - side].node == to;
                if is_on_link && conn.pipes[side].hasten(at) {
                    effects.schedule.push((at, PipeId { slot, generation: conn.generation, side }));
                }
            }
        }
    }

    /// The process on `node` has ended; with `power_cut` its machine is off as well.
    fn node_died(&mut self, node: u32, power_cut: bool, now: u64, effects: &mut Effects) {
        self.listeners.retain(|(owner, _), _| *owner != node);
        for slot in 0..self.conns.len() {
            for side in 0..2 {
                let Some(conn) = self.conns[slot].as_deref() else { continue };
                if conn.ends[side].node != node || conn.ends[side].gone {
                    continue;
                }
                let open = self.open(node, conn.ends[1 - side].node);
                let Some(conn) = self.conns[slot].as_deref_mut() else { continue };
                if open && !power_cut {
                    self.close(slot, side, now, effects);
                    continue;
                }
                conn.ends[side].gone = true;
                conn.pipes[1 - side].forget_inbox();
                if !open {
                    conn.pipes[side].purge();
                }
                self.reap(slot);
            }
        }
        if power_cut {
            self.hosts[node as usize].up = false;
        }
    }

    /// Whether a handle of an old incarnation speaks.
    fn is_stale(&self, node: u32, incarnation: u32) -> bool {
        let host = &self.hosts[node as usize];
        !host.up || host.incarnation != incarnation
    }
}

fn with_effects<T>(world: &Arc<WorldState>, act: impl FnOnce(&mut NetState, u64, &mut Effects) -> T) -> T {
    let now = world.true_now();
    let (value, mut effects) = {
        let mut net = world.net();
        let mut effects = net.spare.take().unwrap_or_default();
        let value = act(&mut net, now, &mut effects);
        if effects.is_empty() {
            net.spare = Some(effects);
            return value;
        }
        (value, effects)
    };
    effects.run(world);
    world.net().spare = Some(effects);
    value
}

/// The first segment of a pipe is due.
pub(super) fn deliver(world: &Arc<WorldState>, id: PipeId) {
    with_effects(world, |net, now, effects| net.deliver(id, now, effects));
}

/// A node's process has ended; with `power_cut` its machine is off as well.
pub(super) fn node_died(world: &Arc<WorldState>, node: u32, power_cut: bool) {
    with_effects(world, |net, now, effects| net.node_died(node, power_cut, now, effects));
}

/// A node's machine is on and has a new process.
pub(super) fn node_started(world: &Arc<WorldState>, node: u32, incarnation: u32) {
    with_effects(world, |net, now, effects| {
        let host = &mut net.hosts[node as usize];
        host.incarnation = incarnation;
        let was_down = !std::mem::replace(&mut host.up, true);
        if was_down {
            net.revive(now, effects);
        }
    });
}
