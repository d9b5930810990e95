//! Control of the network by the runner: cuts, heals, delays, resets.

use std::sync::Arc;

use super::{Link, NetState, with_effects};
use crate::rng::Latency;
use crate::trace::EventKind;
use crate::{Fact, NodeId, WorldState};

/// A connection that is open at one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenConnection {
    /// The node at the other end.
    pub peer: NodeId,
    /// Whether the other node has opened the connection.
    pub is_accepted: bool,
    /// Whether the other node has restarted since.
    pub is_outdated: bool,
}

/// Controls the network.
pub struct NetControl {
    pub(crate) world: Arc<WorldState>,
}

impl NetControl {
    /// Gives the machine one more name in the DNS. A reverse lookup returns the first of them.
    pub fn add_name(&self, node: NodeId, name: &str) {
        self.world.net().hosts[node.0 as usize].aliases.push(name.to_owned());
    }

    /// Whether streams offer vectored writes. Those of another runtime may not.
    pub fn set_vectored_writes(&self, has_vectored_writes: bool) {
        self.world.net().has_vectored_writes = has_vectored_writes;
    }

    fn fault(&self, what: &'static str, nodes: &[&[NodeId]], act: impl FnOnce(&mut NetState)) {
        act(&mut self.world.net());
        let cut_links = || Fact::CutLinks(self.world.net().cut_links());
        self.world.config.facts.add(self.world.true_now(), cut_links);
        self.world.trace(EventKind::Fault, 0, &(what, nodes), |line| {
            line.push_str(&format!("{what} {nodes:?}"));
        });
    }

    fn revive(&self) {
        with_effects(&self.world, |net, now, effects| net.revive(now, effects));
    }

    /// Cuts one direction between two machines. A machine always reaches itself.
    pub fn block(&self, from: NodeId, to: NodeId) {
        self.fault("block", &[&[from], &[to]], |net| set_blocked(net, from, to, true));
    }

    /// Opens one direction again.
    pub fn unblock(&self, from: NodeId, to: NodeId) {
        self.fault("unblock", &[&[from], &[to]], |net| set_blocked(net, from, to, false));
        self.revive();
    }

    /// Cuts both directions between every machine of `a` and every machine of `b`.
    pub fn partition(&self, a: &[NodeId], b: &[NodeId]) {
        self.fault("partition", &[a, b], |net| {
            each_pair(a, b, |a, b| {
                set_blocked(net, a, b, true);
                set_blocked(net, b, a, true);
            });
        });
    }

    /// Resets the connections that the machines `from` have dialled to `to`, and refuses new ones. Does nothing and returns
    /// false while any are refused.
    pub fn refuse(&self, from: &[NodeId], to: NodeId) -> bool {
        if self.world.net().links.iter().flatten().any(|link| link.refused) {
            return false;
        }
        for from in from {
            self.fault("refuse", &[&[*from], &[to]], |net| net.link(from.0, to.0).refused = true);
            self.reset(*from, to, false);
        }
        true
    }

    pub fn is_refused(&self, from: NodeId, to: NodeId) -> bool {
        self.world.net().link(from.0, to.0).refused
    }

    /// Ends [`NetControl::refuse`].
    pub fn stop_refusing(&self) {
        self.fault("stop refusing", &[], |net| each_link(net, |link| link.refused = false));
    }

    /// Opens every link.
    pub fn heal(&self) {
        self.fault("heal", &[], |net| {
            net.links.iter_mut().flatten().for_each(|link| (link.blocked, link.refused) = (false, false));
        });
        self.revive();
    }

    /// Opens both directions between every machine of `a` and every machine of `b`.
    pub fn heal_between(&self, a: &[NodeId], b: &[NodeId]) {
        self.fault("heal between", &[a, b], |net| {
            each_pair(a, b, |a, b| {
                set_blocked(net, a, b, false);
                set_blocked(net, b, a, false);
            });
        });
        self.revive();
    }

    /// Sets the delay of one direction. Segments on their way keep their time and their order.
    pub fn set_latency(&self, from: NodeId, to: NodeId, latency: Latency) {
        self.fault("latency", &[&[from], &[to]], |net| net.link(from.0, to.0).latency = latency);
    }

    /// Makes the route between two machines longer by `round_trip_ms`, also for open connections.
    pub fn set_distance(&self, a: NodeId, b: NodeId, round_trip_ms: u32) {
        self.fault("distance", &[&[a], &[b]], |net| {
            for (from, to) in [(a, b), (b, a)] {
                net.link(from.0, to.0).distance_ns = u64::from(round_trip_ms) * 500_000;
            }
        });
    }

    /// Sets the chance that a segment from one machine to another has to be sent again.
    pub fn set_loss_ppm(&self, from: NodeId, to: NodeId, ppm: u32) {
        self.fault("loss", &[&[from], &[to]], |net| net.link(from.0, to.0).loss_ppm = ppm);
    }

    /// Sets the delay of every link but the loop-backs, also for machines added later.
    pub fn set_latency_all(&self, latency: Latency) {
        self.fault("latency", &[], |net| {
            net.latency = latency;
            each_link(net, |link| link.latency = latency);
        });
    }

    /// Chance that a SYN over this direction is lost (and sent again after 1 s, 2 s, ...).
    pub fn set_connect_loss_ppm(&self, from: NodeId, to: NodeId, ppm: u32) {
        self.fault("connect loss", &[&[from], &[to]], |net| net.link(from.0, to.0).connect_loss_ppm = ppm);
    }

    /// Sets the bandwidth of one direction; `None` for no limit.
    pub fn set_bandwidth(&self, from: NodeId, to: NodeId, bytes_per_second: Option<u64>) {
        let mut was_limited = false;
        self.fault("bandwidth", &[&[from], &[to]], |net| {
            let limit = &mut net.link(from.0, to.0).bytes_per_second;
            was_limited = std::mem::replace(limit, bytes_per_second).is_some();
        });
        if was_limited && bytes_per_second.is_none() {
            with_effects(&self.world, |net, now, effects| net.hasten(from.0, to.0, now, effects));
        }
    }

    /// The same for every link.
    pub fn set_connect_loss_all_ppm(&self, ppm: u32) {
        self.fault("connect loss", &[], |net| each_link(net, |link| link.connect_loss_ppm = ppm));
    }

    /// The open connections of a node.
    pub fn connections(&self, node: NodeId) -> Vec<OpenConnection> {
        let net = self.world.net();
        let mut connections = Vec::new();
        for conn in net.conns.iter().flatten() {
            for side in 0..2 {
                let (own, other) = (&conn.ends[side], &conn.ends[1 - side]);
                if own.node == node.0 && !own.gone {
                    let is_outdated = other.incarnation != net.hosts[other.node as usize].incarnation;
                    connections.push(OpenConnection {
                        peer: NodeId(other.node),
                        is_accepted: side == 1,
                        is_outdated,
                    });
                }
            }
        }
        connections
    }

    /// Resets every connection between two machines, at both ends, at once. Returns their number.
    pub fn reset_connections(&self, a: NodeId, b: NodeId) -> usize {
        self.reset(a, b, true)
    }

    /// Resets the connections that `a` has dialled to `b`, and with `is_mutual` those that `b` has dialled to `a`.
    fn reset(&self, a: NodeId, b: NodeId, is_mutual: bool) -> usize {
        with_effects(&self.world, |net, _, effects| {
            let mut count = 0;
            for slot in 0..net.conns.len() {
                let Some(conn) = net.conns[slot].as_deref_mut() else { continue };
                let ends = (conn.ends[0].node, conn.ends[1].node);
                if ends != (a.0, b.0) && (ends != (b.0, a.0) || !is_mutual) {
                    continue;
                }
                count += 1;
                for side in 0..2 {
                    conn.ends[side].reset = true;
                    conn.pipes[side].purge();
                    effects.wake(&mut conn.pipes[side].read_waker);
                    effects.wake(&mut conn.pipes[side].write_waker);
                }
            }
            effects.traced.push((0, EventKind::Fault, [u64::from(a.0), u64::from(b.0), count as u64, 0]));
            count
        })
    }
}

impl NetState {
    /// The directions between two machines that are cut.
    fn cut_links(&self) -> Vec<(u32, u32)> {
        let cut_from = |(row, from): (&Vec<Link>, u32)| {
            let cut = row.iter().zip(0..).filter(|(link, _)| link.blocked);
            cut.map(move |(_, to)| (from, to)).collect::<Vec<(u32, u32)>>()
        };
        self.links.iter().zip(0..).flat_map(cut_from).collect()
    }
}

fn set_blocked(net: &mut NetState, from: NodeId, to: NodeId, blocked: bool) {
    if from != to {
        net.link(from.0, to.0).blocked = blocked;
    }
}

fn each_pair(a: &[NodeId], b: &[NodeId], mut act: impl FnMut(NodeId, NodeId)) {
    for a in a {
        for b in b {
            act(*a, *b);
        }
    }
}

fn each_link(net: &mut NetState, act: impl Fn(&mut Link)) {
    for (from, row) in net.links.iter_mut().enumerate() {
        row.iter_mut().enumerate().filter(|(to, _)| *to != from).for_each(|(_, link)| act(link));
    }
}
