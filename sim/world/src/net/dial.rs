//! Establishing connections: listen, dial, accept.

use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::Poll;

use etched::runtime::{Listener, Net};

use super::stream::SimStream;
use super::{ListenerState, NetState, PendingConnection, with_effects};
use crate::process_id::ProcessId;
use crate::trace::EventKind;
use crate::{NodeId, WorldState};

/// Maximum of connections that a listener has not accepted. Further SYNs are dropped.
const BACKLOG: usize = 128;
/// Time until the first SYN is sent again; doubles each time.
const SYN_RETRY_NS: u64 = 1_000_000_000;
/// SYNs after the first, as in Linux: a dial times out after about 127 s.
const SYN_RETRIES: u32 = 6;

/// The network as one machine's programs use it.
#[derive(Clone)]
pub struct SimNet {
    pub(crate) world: Arc<WorldState>,
    pub(crate) node: u32,
}

impl std::fmt::Debug for SimNet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SimNet({})", NodeId(self.node))
    }
}

fn invalid(address: &str, why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("address {address:?}: {why}"))
}

fn dead() -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, "the calling process is dead")
}

/// Splits `host:port`. The host may be an address of this world, a node's name or a name of this machine.
fn resolve(net: &NetState, own: u32, address: &str) -> io::Result<(u32, u16)> {
    let (host, port) = address.rsplit_once(':').ok_or_else(|| invalid(address, "no port"))?;
    let port = port.parse::<u16>().map_err(|_| invalid(address, "the port is no number"))?;
    if matches!(host, "localhost" | "127.0.0.1" | "[::1]" | "0.0.0.0" | "[::]" | "") {
        return Ok((own, port));
    }
    let by_name = net
        .hosts
        .iter()
        .position(|known| known.name == host || known.aliases.iter().any(|alias| alias == host));
    let found = by_name.or_else(|| (0..net.hosts.len()).find(|n| NodeId(*n as u32).ip() == host));
    match found {
        Some(node) if node != 0 => Ok((node as u32, port)),
        _ => Err(io::Error::new(io::ErrorKind::NotFound, format!("unknown host in {address:?}"))),
    }
}

/// The result of one SYN.
enum SynResult {
    Lost,
    Refused,
    Connected(SimStream),
}

impl SimNet {
    /// A SYN arrives at the machine `to`.
    fn receive_syn(&self, here: ProcessId, to: u32, port: u16) -> SynResult {
        with_effects(&self.world, |net, _, effects| {
            let from = here.node;
            let lost = !net.open(from, to) || net.link(from, to).loses_attempt();
            if lost || !net.open(to, from) || net.link(to, from).loses_attempt() {
                return SynResult::Lost;
            }
            let is_refused = net.link(from, to).refused;
            let Some(listener) = net.listeners.get(&(to, port)).filter(|_| !is_refused) else {
                effects.traced.push((to, EventKind::Connection, [u64::from(from), u64::from(port), 0, 0]));
                return SynResult::Refused;
            };
            if listener.backlog.len() >= BACKLOG {
                return SynResult::Lost;
            }
            let own_port = net.next_port(from);
            let (dialler, acceptor) = (net.end(from, own_port), net.end(to, port));
            let (slot, generation) = net.connect(dialler, acceptor);
            if let Some(listener) = net.listeners.get_mut(&(to, port)) {
                listener.backlog.push_back(PendingConnection { slot, generation });
                effects.wake(&mut listener.waker);
            }
            effects.traced.push((
                to,
                EventKind::Connection,
                [u64::from(from), u64::from(port), 1, generation],
            ));
            let peer = NodeId(to).address(port);
            SynResult::Connected(SimStream { world: self.world.clone(), slot, generation, side: 0, peer })
        })
    }
}

impl NetState {
    fn next_port(&mut self, node: u32) -> u16 {
        let host = &mut self.hosts[node as usize];
        let port = host.next_port;
        host.next_port = if port == u16::MAX { 32768 } else { port + 1 };
        port
    }
}

impl Net for SimNet {
    type Stream = SimStream;
    type Listener = SimListener;

    async fn listen(&self, address: &str) -> io::Result<SimListener> {
        let here = self.world.acting_process(self.node);
        let mut net = self.world.net();
        if net.is_stale(here.node, here.incarnation) {
            return Err(dead());
        }
        let (node, mut port) = resolve(&net, self.node, address)?;
        if node != self.node {
            let why = format!("{address} is not an address of {}", NodeId(self.node));
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, why));
        }
        while port == 0 || (address.ends_with(":0") && net.listeners.contains_key(&(node, port))) {
            port = net.next_port(node);
        }
        if net.listeners.contains_key(&(node, port)) {
            let why = format!("{address} is already in use");
            return Err(io::Error::new(io::ErrorKind::AddrInUse, why));
        }
        net.next_generation += 1;
        let generation = net.next_generation;
        let state = ListenerState { generation, backlog: VecDeque::new(), waker: None };
        net.listeners.insert((node, port), state);
        drop(net);
        Ok(SimListener { world: self.world.clone(), node, port, generation })
    }

    async fn addresses(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        let (node, _) = resolve(&self.world.net(), self.node, &format!("{host}:0"))?;
        Ok(NodeId(node).ip().parse().into_iter().collect())
    }

    async fn names(&self, address: IpAddr) -> io::Result<Vec<String>> {
        let net = self.world.net();
        let (node, _) = resolve(&net, self.node, &format!("{address}:0"))?;
        Ok(net.hosts[node as usize].aliases.iter().take(1).map(|name| format!("{name}.")).collect())
    }

    async fn dial(&self, address: &str) -> io::Result<SimStream> {
        let here = self.world.acting_process(self.node);
        let (to, port) = {
            let net = self.world.net();
            if net.is_stale(here.node, here.incarnation) {
                return Err(dead());
            }
            resolve(&net, self.node, address)?
        };
        for attempt in 0..=SYN_RETRIES {
            let now = self.world.true_now();
            let way = self.world.net().link(here.node, to).arrival(now) - now;
            self.world.sleep_true(way).await;
            let outcome = self.receive_syn(here, to, port);
            if matches!(outcome, SynResult::Lost) {
                self.world.sleep_true(SYN_RETRY_NS << attempt).await;
                continue;
            }
            let now = self.world.true_now();
            let back = self.world.net().link(to, here.node).arrival(now) - now;
            self.world.sleep_true(back).await;
            return match outcome {
                SynResult::Connected(stream) => Ok(stream),
                _ => {
                    let why = format!("{address} refused the connection");
                    Err(io::Error::new(io::ErrorKind::ConnectionRefused, why))
                }
            };
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("{address} did not respond")))
    }
}

/// A bound port. Dropping it closes the port and resets connections that were not accepted.
pub struct SimListener {
    world: Arc<WorldState>,
    node: u32,
    port: u16,
    generation: u64,
}

impl std::fmt::Debug for SimListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SimListener({})", NodeId(self.node).address(self.port))
    }
}

impl Listener for SimListener {
    type Stream = SimStream;

    async fn accept(&mut self) -> io::Result<SimStream> {
        std::future::poll_fn(|cx| {
            let mut net = self.world.net();
            let state = net.listeners.get_mut(&(self.node, self.port));
            let Some(state) = state.filter(|state| state.generation == self.generation) else {
                return Poll::Ready(Err(dead()));
            };
            let Some(PendingConnection { slot, generation }) = state.backlog.pop_front() else {
                state.waker = Some(cx.waker().clone());
                return Poll::Pending;
            };
            let peer = net.conn(slot, generation).map(|conn| conn.ends[0].address.clone());
            let peer = peer.unwrap_or_default();
            let world = self.world.clone();
            Poll::Ready(Ok(SimStream { world, slot, generation, side: 1, peer }))
        })
        .await
    }

    fn local_address(&self) -> String {
        NodeId(self.node).address(self.port)
    }
}

impl Drop for SimListener {
    fn drop(&mut self) {
        with_effects(&self.world, |net, now, effects| {
            let key = (self.node, self.port);
            if net.listeners.get(&key).is_none_or(|state| state.generation != self.generation) {
                return;
            }
            let Some(state) = net.listeners.remove(&key) else { return };
            for PendingConnection { slot, generation } in state.backlog {
                if let Some(conn) = net.conn(slot, generation) {
                    conn.ends[1].gone = true;
                    net.send_reset(slot, 1, now, effects);
                    net.reap(slot);
                }
            }
        });
    }
}
