//! All memory that clients and other members can make a member hold (docs/reference/limits.md).
//!
//! A charge is released on drop, and travels inside the `Bytes` that it pays for. A connection needs a `ClientMemory`,
//! every request passes `api/http/door`, and every message is assembled in a `api/grpc/request_buffer`.
//!
//! - Requests: messages above 4 KiB, also once decompressed or converted. An incomplete one counts 8 KiB more.
//! - Reads: a large read holds up to 256 KiB of unsent data, two chunks of 32 KiB and 128 KiB of record references. A
//!   sorted read or a transaction adds 8 bytes per record, and records above 16 KiB add twice the largest one. A snapshot
//!   stream holds 384 KiB, plus about three times the largest record or 12 KiB. `/metrics` counts as a read.
//! - Connections: buffers, streams, watchers and their keys, transaction elements, unread data, large metadata, waiting
//!   lock requests and unsent JSON.
//! - Peers: when this budget is exhausted, connections that hold 1 MiB are not read until they have replied. A frame may
//!   have the size of four budgets, up to 256 MiB. A connection is closed if it pauses within a frame, or reads no reply,
//!   for 60 s.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use super::Origin;
use super::abandoned::AbandonedWrites;
use super::account::{Account, Charge};
use super::budget::{Budget, Limits, Urgency};
use super::eviction::Eviction;
use super::kept_values::{KeptValue, KeptValues};
use super::silent::{Silence, SilentConnections};
use crate::runtime::sync::atomic::{AtomicUsize, Ordering};
use crate::runtime::{MachineMemory, Runtime};
use crate::types::{Error, Gauges};

const MIB: usize = 1024 * 1024;
/// Budget of connections, unless the machine is small or very large.
const CONNECTIONS_BYTES: usize = 1024 * MIB;
const WATCHES_BYTES: usize = 128 * MIB;
const PEERS_BYTES: usize = 256 * MIB;
/// The budget of connections on the smallest machine, and that of a port for metrics.
const MIN_CONNECTIONS_BYTES: usize = 32 * MIB;
/// The other budgets on the smallest machine.
const MIN_BYTES: usize = 8 * MIB;
/// Free memory that no budget grows into. The allocator needs more than is charged while buffers come and go.
const SLACK_BYTES: u64 = 32 << 20;
/// The buffers of an open connection in h2, hyper and rustls.
const CONNECTION_BYTES: usize = 48 * 1024;
/// This many connections without a request are more likely in their handshakes than silent.
const HANDSHAKES: usize = 32;
/// What all connections together may read before it is charged, as a part of their budget.
const READ_AHEAD_PART: usize = 16;
/// A connection's flow-control window, as a part of what it may hold. The maximum is that of gRPC for Go.
const WINDOW_PART: usize = 16;
const MAX_WINDOW_BYTES: usize = 16 * MIB;
/// Unsent watch responses of a connection that need no budget, so that other clients cannot hold up small events.
const FREE_WATCH_BYTES: usize = 32 * 1024;
/// The read buffer of another member's connection.
const FREE_PEER_BYTES: usize = 64 * 1024;

/// What the sizes of the budgets follow from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    pub max_read_bytes: usize,
    pub max_request_bytes: usize,
    /// The largest gRPC message.
    pub message_bytes: usize,
    pub memory: Option<MachineMemory>,
}

/// The budgets of a member. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Budgets(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// Messages, from their first byte until they are freed.
    requests: Budget,
    /// Large responses.
    reads: Budget,
    /// Watch responses that are not sent yet.
    watches: Budget,
    /// All else of a client: buffers, streams, watchers, small messages.
    connections: Budget,
    /// Messages of other members.
    peers: Budget,
    abandoned: AbandonedWrites,
    silent: Arc<SilentConnections>,
    kept_values: Arc<KeptValues>,
    /// Each client connection holds a clone.
    open: Arc<()>,
    /// The client connections that there are open files for.
    max_sockets: AtomicUsize,
    min_request_bytes: usize,
    message_bytes: usize,
}

impl Budgets {
    pub fn new(sizes: Sizes) -> Self {
        let total = sizes.memory.and_then(|memory| usize::try_from(memory.total_bytes).ok());
        let part = |min: usize, max: usize| total.map_or(max, |total| (total / 16).max(min).min(max));
        let budget = |bytes, connection_bytes, error| Budget::new(Limits { bytes, connection_bytes, error });
        // One connection gets half, and must fit the largest JSON with its conversion.
        let min_request_bytes = sizes.message_bytes.saturating_mul(8);
        let requests = part(min_request_bytes, sizes.max_request_bytes);
        let (reads, watches) = (part(MIN_BYTES, sizes.max_read_bytes), part(MIN_BYTES, WATCHES_BYTES));
        let connections = total.map_or(CONNECTIONS_BYTES, |total| {
            (total / 4).clamp(MIN_CONNECTIONS_BYTES, CONNECTIONS_BYTES.max(total / 32))
        });
        let per_connection = (connections / 4).max((connections / 2).min(64 * MIB));
        let peers = part(MIN_BYTES, PEERS_BYTES);
        Budgets(Arc::new(Shared {
            requests: budget(requests, requests / 2, Error::TooManyRequests),
            reads: budget(reads, reads, Error::ReadBudgetExhausted),
            watches: budget(watches, watches / 2, Error::ReadBudgetExhausted),
            connections: budget(connections, per_connection, Error::TooManyRequests),
            peers: budget(peers, peers, Error::TooManyRequests),
            // More than the log's cache holds, which frees no entry until later ones arrive.
            abandoned: AbandonedWrites::new(requests.max(min_request_bytes).max(MIN_BYTES)),
            open: Arc::default(),
            max_sockets: AtomicUsize::new(usize::MAX),
            silent: Arc::default(),
            kept_values: Arc::default(),
            min_request_bytes,
            message_bytes: sizes.message_bytes,
        }))
    }

    /// Those of the smallest machine, for a port that must work while clients use up the member's budgets.
    pub fn smallest() -> Self {
        let memory = Some(MachineMemory { total_bytes: 0, available_bytes: 0 });
        Budgets::new(Sizes {
            max_read_bytes: MIN_BYTES,
            max_request_bytes: MIN_BYTES,
            message_bytes: MIB,
            memory,
        })
    }

    /// Starts the task that ends stalled transfers and tells idle connections from busy ones.
    pub fn start<R: Runtime>(&self, transfer_timeout: Duration) {
        let budgets = [&self.0.reads, &self.0.requests, &self.0.watches, &self.0.connections];
        let ending = budgets.map(|budget| budget.clone().end_idle::<R>(transfer_timeout));
        R::spawn("idle transfers", join_all(ending)).detach();
    }

    /// Keeps the budgets from growing into memory that the store has taken.
    pub fn fit(&self, memory: Option<MachineMemory>) {
        let spare =
            |it: MachineMemory| it.available_bytes.saturating_sub(SLACK_BYTES.min(it.total_bytes / 8));
        let available = memory.and_then(|memory| usize::try_from(spare(memory)).ok());
        let Shared { requests, reads, watches, connections, peers, min_request_bytes, .. } = &*self.0;
        // These come out of the reserve, so they only let one large request through at a time.
        let minimums = [*min_request_bytes / 2, MIN_BYTES, MIN_BYTES, MIN_BYTES / 2, MIN_BYTES];
        for (budget, min) in [requests, reads, watches, connections, peers].into_iter().zip(minimums) {
            budget.restrict(available.map_or(usize::MAX, |available| available / 8), min);
        }
    }

    pub fn gauges(&self, gauges: &mut Gauges) {
        self.0.reads.gauges("node.read_budget_bytes", gauges);
        self.0.requests.gauges("node.request_budget_bytes", gauges);
        self.0.watches.gauges("node.watch_budget_bytes", gauges);
        self.0.connections.gauges("node.connection_budget_bytes", gauges);
        self.0.peers.gauges("node.peer_budget_bytes", gauges);
    }

    pub fn requests(&self) -> &Budget {
        &self.0.requests
    }

    pub fn reads(&self) -> &Budget {
        &self.0.reads
    }

    pub fn abandoned(&self) -> &AbandonedWrites {
        &self.0.abandoned
    }

    pub fn peers(&self) -> &Budget {
        &self.0.peers
    }

    /// The connections of all listeners. A flood of them must not fill the budget, or the busiest client would give way.
    pub fn max_connections(&self) -> usize {
        (self.0.connections.bytes() / 4 * 3 / CONNECTION_BYTES)
            .min(self.0.max_sockets.load(Ordering::Relaxed))
    }

    /// Lowers [`Budgets::max_connections`] to `sockets`.
    pub fn limit_sockets(&self, sockets: usize) {
        self.0.max_sockets.fetch_min(sockets, Ordering::Relaxed);
    }

    fn open_connections(&self) -> usize {
        Arc::strong_count(&self.0.open) - 1
    }

    pub fn is_at_max_connections(&self) -> bool {
        self.open_connections() >= self.max_connections()
    }

    /// Whether a connection that has given way must close its socket before another one is accepted.
    pub fn has_too_many_sockets(&self) -> bool {
        self.open_connections() > self.0.max_sockets.load(Ordering::Relaxed)
    }

    /// Whether a new connection displaces a silent one.
    pub fn is_short_of_connections(&self) -> bool {
        self.is_at_max_connections() || self.0.connections.is_crowded(CONNECTION_BYTES)
    }

    /// The memory of a new client connection. Errors: TooManyRequests.
    pub fn admit(&self, connection: u64) -> Result<ClientMemory, Error> {
        // It counts before the check, so that two threads cannot take the last place.
        let open = self.0.open.clone();
        if self.open_connections() > self.max_connections() {
            self.0.silent.close_oldest(0).then_some(()).ok_or(Error::TooManyRequests)?;
        } else if self.0.connections.is_crowded(CONNECTION_BYTES) {
            self.0.silent.close_oldest(HANDSHAKES);
        }
        let (origin, eviction) = (Origin { user: 0, connection }, Arc::<Eviction>::default());
        let held = Account::new(&self.0.connections, origin, 0, eviction.clone());
        let watches = Account::new(&self.0.watches, origin, FREE_WATCH_BYTES, eviction.clone());
        let mut buffers = held.charge();
        // Leaves room for a stream within the same step of the account.
        buffers.resize(CONNECTION_BYTES - 8 * 1024, Urgency::Fair)?;
        Ok(ClientMemory(Arc::new(Client {
            silence: self.0.silent.add(eviction.clone()),
            budgets: self.clone(),
            origin,
            eviction,
            held,
            watches,
            open,
            _buffers: buffers,
        })))
    }

    /// An empty charge for a connection of another member. Such a connection is never evicted.
    pub fn admit_peer(&self, member: u64) -> Charge {
        Account::new(&self.0.peers, Origin { user: 0, connection: member }, FREE_PEER_BYTES, Arc::default())
            .charge()
    }
}

/// The access of one client connection to the budgets. Clones belong to the same connection.
#[derive(Clone, Debug)]
pub(crate) struct ClientMemory(Arc<Client>);

#[derive(Debug)]
struct Client {
    budgets: Budgets,
    origin: Origin,
    eviction: Arc<Eviction>,
    held: Account,
    watches: Account,
    open: Arc<()>,
    silence: Silence,
    _buffers: Charge,
}

impl ClientMemory {
    /// The connection, without a user.
    pub fn origin(&self) -> Origin {
        self.0.origin
    }

    pub fn request_budget(&self) -> &Budget {
        self.0.budgets.requests()
    }

    /// What the connection may read before its requests charge it.
    pub fn read_ahead_bytes(&self) -> usize {
        (self.0.budgets.0.connections.bytes() / READ_AHEAD_PART).div_ceil(Arc::strong_count(&self.0.open))
    }

    /// The request data that the client may send on one stream, and on all, before it is read. A distant client sends no
    /// more than that per round trip.
    pub fn windows(&self) -> (u32, u32) {
        let budgets = &self.0.budgets.0;
        let all = (budgets.connections.connection_bytes() / WINDOW_PART).clamp(MIB, MAX_WINDOW_BYTES);
        (budgets.message_bytes.clamp(MIB / 2, all / 2) as u32, all as u32)
    }

    /// Memory for new work, such as a request or a watcher. Errors: TooManyRequests.
    pub fn reserve(&self, bytes: usize) -> Result<Charge, Error> {
        if self.0.held.is_nearly_full(bytes) {
            return Err(Error::TooManyRequests);
        }
        let mut charge = self.0.held.charge();
        charge.resize(bytes, Urgency::Fair).map(|()| charge)
    }

    /// Memory for work that cannot be refused any more. See [`Charge::require`].
    pub fn require(&self, bytes: usize) -> Charge {
        let mut charge = self.0.held.charge();
        charge.require(bytes);
        charge
    }

    /// Memory for a response. If there is none, the connection is closed, and the response must not be made.
    pub fn grant(&self, bytes: usize) -> Option<Charge> {
        Some(self.require(bytes)).filter(|charge| charge.bytes() == bytes)
    }

    /// The same for a value that a response keeps in memory.
    pub fn keep(&self, value: &Arc<[u8]>) -> Option<Arc<KeptValue>> {
        self.0.budgets.0.kept_values.keep(value, || self.grant(value.len()))
    }

    /// From now on, the connection does not give way to new ones.
    pub fn note_request(&self) {
        self.0.silence.end();
    }

    /// An empty charge for watch responses.
    pub fn watch_charge(&self) -> Charge {
        self.0.watches.charge()
    }

    /// The largest charge for watch responses that a connection can get.
    pub fn max_watch_bytes(&self) -> usize {
        self.0.budgets.0.watches.connection_bytes()
    }

    /// Closes the connection.
    pub fn evict(&self) {
        self.0.eviction.begin();
    }

    /// Completes when the connection must close, to free its memory.
    pub fn evicted(&self) -> impl Future<Output = ()> {
        poll_fn(|cx| self.0.eviction.poll(cx))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn on_machine(total: usize) -> Budgets {
        let memory = Some(MachineMemory { total_bytes: total as u64, available_bytes: total as u64 });
        let (max_read_bytes, max_request_bytes) = (256 * MIB, 256 * MIB);
        Budgets::new(Sizes { max_read_bytes, max_request_bytes, message_bytes: 2 * MIB, memory })
    }

    fn used(budgets: &Budgets) -> usize {
        let mut gauges = Gauges::default();
        budgets.gauges(&mut gauges);
        gauges.iter().map(|gauge| gauge.value).sum()
    }

    fn is_evicted(client: &ClientMemory) -> bool {
        client.evicted().now_or_never().is_some()
    }

    #[test]
    fn silent_connections_give_way_to_all_others() {
        let budgets = Budgets::smallest();
        let watcher = budgets.admit(0).unwrap();
        watcher.note_request();
        let (_watchers, mut silent) = (watcher.reserve(MIB).unwrap(), Vec::new());
        for number in 1..1500 {
            silent.push(budgets.admit(number).unwrap());
            silent.retain(|client| client.evicted().now_or_never().is_none());
        }
        assert!(watcher.evicted().now_or_never().is_none() && silent.len() < budgets.max_connections());
    }

    #[test]
    fn budgets_follow_the_memory_of_the_machine() {
        let limits = |total| {
            let mut gauges = Gauges::default();
            on_machine(total * MIB).gauges(&mut gauges);
            gauges.iter().map(|gauge| gauge.limit / MIB).collect::<Vec<_>>()
        };
        assert_eq!(limits(64), [8, 16, 8, 32, 8]);
        assert_eq!(limits(1024), [64, 64, 64, 256, 64]);
        assert_eq!(limits(64 * 1024), [256, 256, 128, 2048, 256]);
    }

    #[test]
    fn budgets_do_not_grow_into_the_memory_of_the_store() {
        let budgets = on_machine(8192 * MIB);
        let client = budgets.admit(1).expect("an empty budget");
        budgets.fit(Some(MachineMemory { total_bytes: 8192 << 20, available_bytes: 432 << 20 }));
        assert!(client.reserve(49 * MIB).is_ok() && client.reserve(51 * MIB).is_err());
        budgets.fit(None);
        assert!(client.reserve(200 * MIB).is_ok());
    }

    #[test]
    fn a_connection_is_refused_before_it_is_closed() {
        let budgets = Budgets::smallest();
        let client = budgets.admit(1).expect("an empty budget");
        let held: Vec<Charge> = std::iter::from_fn(|| client.reserve(MIB).ok()).collect();
        let begun = client.require(2 * MIB);
        assert_eq!((held.len(), is_evicted(&client)), (13, false));
        drop(client.require(2 * MIB));
        assert!(is_evicted(&client));
        drop((held, begun, client));
        assert_eq!(used(&budgets), 0);
    }

    #[test]
    fn the_largest_connection_gives_way() {
        let budgets = Budgets::smallest();
        let clients = [1, 2, 3, 4].map(|number| budgets.admit(number).expect("within the budget"));
        let _held = [(0, 13), (1, 12), (2, 5), (3, 4)]
            .map(|(client, size)| clients[client].reserve(size * MIB).expect("its share"));
        assert_eq!(clients.each_ref().map(is_evicted), [true, false, false, false]);
    }
}
