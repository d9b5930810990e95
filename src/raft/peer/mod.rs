//! Links between members: framed requests and replies over byte streams.
//!
//! Each purpose has its own connection (votes and heartbeats, appends, snapshots, forwarded requests), so
//! that none delays another, and TCP shares a slow link among them.
//!
//! A connection begins with a handshake that names the cluster, both members and
//! their data directories, the protocol versions and the levels of the state machine. Each side refuses a
//! mismatch with a reason, and both members log the reason. So members of different clusters never exchange
//! votes, and a member that has forgotten its votes is never counted ([`Roster`]).

mod accept;
mod accepted;
mod callbacks;
mod contacts;
mod dial;
mod exchange;
mod frames;
mod holdings;
mod incarnations;
mod link;
mod objections;
mod probes;
mod pull;
mod quorum;
mod replies;
mod roster;
mod traffic;

pub(super) use accept::{RequestHandler, SnapshotHandler, serve};
pub(crate) use exchange::{ask_to_join, exchange};
pub(crate) use holdings::PeerLimits;
pub(super) use holdings::SharedLimits;
pub(super) use link::{Connected, Link};
pub use objections::Objection;
pub(crate) use objections::Standing;
pub(super) use pull::{PULL_TIMEOUT, Pull};
pub(super) use replies::{LinkError, reply_of, reply_within};
pub(super) use roster::{Claim, Origin, Refused, Roster};
pub(crate) use traffic::LinkStatistics;
pub(super) use traffic::Traffic;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::metrics::{Counter, Page};
use crate::runtime::{Instant, Runtime, dial_any, lock, timeout};
use crate::store::codec::peer::{self, DataDirectory, Hello, Purpose, Reply, Request};
use crate::transport::tls::{SecureNet, SecureStream};
use crate::types::{Gauges, limits};

/// One for each [`Purpose`].
const LINKS_PER_MEMBER: usize = 4;
/// Maximum heartbeats to one member without a reply.
pub(super) const MAX_HEARTBEATS: usize = 16;
/// Timeout for the handshake on a new connection, on both sides. On a slow link certificates need a while, and each
/// attempt that is given up slows down the next one.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The identity that this member presents in handshakes.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalMember {
    pub cluster_id: u64,
    pub member_id: u64,
    pub incarnation: u64,
    /// Newest level of the state machine that this member supports.
    pub newest_level: u32,
    /// Timeout of a dial, without the handshake.
    pub connect_timeout: Duration,
}

impl LocalMember {
    fn hello(&self, directory: DataDirectory, to: u64, to_directory: u64, purpose: Purpose) -> Hello {
        Hello {
            protocol: peer::PROTOCOL,
            cluster_id: self.cluster_id,
            from: self.member_id,
            to,
            incarnation: self.incarnation,
            level: (limits::MIN_LEVEL, self.newest_level),
            purpose,
            directory,
            to_directory,
        }
    }

    /// Checks that a hello fits to this member, whose state machine has `level` if that is known. The reason names no
    /// ids, because unknown clients may receive it.
    fn check(&self, hello: &Hello, level: Option<u32>) -> Result<(), Refused> {
        let reason = if hello.cluster_id != self.cluster_id {
            let (theirs, ours) = (format!("{:x}", hello.cluster_id), format!("{:x}", self.cluster_id));
            tracing::warn!(theirs, ours, "a member of another cluster tried to connect");
            "cluster id mismatch: the members belong to different clusters; check --initial-cluster and \
             --initial-cluster-token, and restore all members from the same snapshot"
                .to_owned()
        } else if hello.to != self.member_id && hello.to != peer::ANY_MEMBER {
            "the address belongs to another member; check the peer URLs".to_owned()
        } else if hello.protocol.0 > peer::PROTOCOL.1 || hello.protocol.1 < peer::PROTOCOL.0 {
            let (theirs, ours) = (hello.protocol, peer::PROTOCOL);
            format!(
                "peer protocols {}..{} and {}..{} do not overlap; upgrade one release at a time, \
                 or stop all members first",
                theirs.0, theirs.1, ours.0, ours.1
            )
        } else if let Some(level) = level.filter(|level| !(hello.level.0..=hello.level.1).contains(level)) {
            format!(
                "the cluster is at state machine version {level}, but the member supports versions {:?}",
                hello.level
            )
        } else {
            return Ok(());
        };
        Err(Refused::because(reason))
    }
}

/// Links with the addresses that they connect to, by member and purpose.
type Links = BTreeMap<(u64, Purpose), (Vec<String>, Arc<Link>)>;

/// The links from this member to others. A link is opened when it is first used.
pub(super) struct Peers<R: Runtime> {
    local: LocalMember,
    pub net: SecureNet<R>,
    pub roster: Arc<Roster<R>>,
    links: Mutex<Links>,
    /// Heartbeats that were sent more than two intervals after the one before.
    pub late_heartbeats: Counter,
    /// Requests with entries.
    pub received_appends: Counter,
    quorum: Mutex<quorum::Quorum>,
}

impl<R: Runtime> Peers<R> {
    pub fn new(local: LocalMember, net: SecureNet<R>, roster: Arc<Roster<R>>) -> Arc<Self> {
        let (links, late_heartbeats, received_appends, quorum) = Default::default();
        Arc::new(Peers { local, net, roster, links, late_heartbeats, received_appends, quorum })
    }

    /// The link to `member` for `purpose`. Errors when no address is known.
    pub fn link(&self, member: u64, purpose: Purpose) -> Result<Arc<Link>, LinkError> {
        let addresses = self.roster.addresses(member);
        let mut links = lock(&self.links);
        let Some(addresses) = addresses else {
            links.remove(&(member, purpose));
            return Err(LinkError::Unreachable(format!("the address of member {member:x} is not known")));
        };
        if let Some((_, link)) = links.get(&(member, purpose)).filter(|(known, _)| *known == addresses) {
            return Ok(link.clone());
        }
        let (net, roster) = (self.net.clone(), self.roster.clone());
        let route =
            dial::Route { net, addresses: addresses.clone(), local: self.local, to: member, purpose, roster };
        let link = Arc::new(Link::open(route));
        links.insert((member, purpose), (addresses, link.clone()));
        Ok(link)
    }

    /// The ids of the other members.
    pub fn others(&self) -> Vec<u64> {
        self.roster.ids().into_iter().filter(|id| *id != self.local.member_id).collect()
    }

    /// Sends a message and waits for its reply, at most `limit`.
    pub async fn call(
        &self,
        member: u64,
        purpose: Purpose,
        message: Request,
        limit: Duration,
    ) -> Result<Reply, LinkError> {
        let link = self.link(member, purpose)?;
        link.call::<R>(message, limit).await
    }

    /// Opens a connection that belongs to no link.
    async fn dial(&self, member: u64) -> io::Result<SecureStream<R>> {
        let addresses = self.roster.addresses(member).ok_or(io::ErrorKind::NotFound)?;
        let dial = async |address: String| self.net.dial_within(&address, self.local.connect_timeout).await;
        dial_any::<R, _, _, _>(addresses, dial).await
    }

    /// Whether all ports of `member` refuse a connection now.
    pub async fn is_refused_by(&self, member: u64) -> bool {
        let dialed = timeout::<R, _>(self.local.connect_timeout, self.dial(member)).await;
        matches!(dialed, Some(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Whether `member` has a connection for its heartbeats to this one.
    pub fn is_called_by(&self, member: u64) -> bool {
        self.roster.accepted.has_control(member)
    }

    /// Waits until it has had one, and has none any more.
    pub async fn hangs_up(&self, member: u64) {
        self.roster.accepted.control_ended(member).await;
    }

    /// Since when `member` has been connected without interruption. `None` if it is not.
    pub fn connected_since(&self, member: u64) -> Option<Instant> {
        self.connected(member).map(|connected| connected.since)
    }

    /// The number of starts of `member`; 0 before the first handshake.
    pub fn incarnation(&self, member: u64) -> u64 {
        self.roster.incarnations.of(member)
    }

    /// The lowest and the highest of the newest levels that the members support. `None` unless all are connected.
    pub fn newest_levels(&self) -> Option<(u32, u32)> {
        let own = self.local.newest_level;
        let others = self.roster.ids().into_iter().filter(|id| *id != self.local.member_id);
        others.map(|id| self.connected(id)).try_fold((own, own), |(lowest, highest), other| {
            let newest = other?.newest_level;
            Some((lowest.min(newest), highest.max(newest)))
        })
    }

    pub fn newest_level_of(&self, member: u64) -> Option<u32> {
        let own = (member == self.local.member_id).then_some(self.local.newest_level);
        own.or_else(|| Some(self.connected(member)?.newest_level))
    }

    fn connected(&self, member: u64) -> Option<Connected> {
        lock(&self.links).get(&(member, Purpose::Control)).and_then(|(_, link)| link.connected())
    }

    /// Adds the gauges of the links.
    pub fn gauges(&self, gauges: &mut Gauges) {
        let ids = self.roster.ids();
        let others = ids.iter().filter(|id| **id != self.local.member_id).count();
        let links = lock(&self.links);
        // Links to a removed member are closed within a second.
        let current = links.keys().filter(|(member, _)| ids.contains(member)).count();
        let open_requests = |is_forward: bool| {
            let links = links.iter().filter(|((_, purpose), _)| (*purpose == Purpose::Forward) == is_forward);
            links.map(|(_, (_, link))| link.open_requests()).sum()
        };
        gauges
            .add("raft.links", current)
            .limit(LINKS_PER_MEMBER * others)
            .idle_limit(LINKS_PER_MEMBER * others);
        gauges.add("raft.unanswered_forwards", open_requests(true));
        // Heartbeats and pings go on in an idle cluster. On a slow link they do not wait for earlier replies.
        gauges
            .add("raft.unanswered_messages", open_requests(false))
            .idle_limit((MAX_HEARTBEATS + 4) * others);
    }

    /// Adds the members and the traffic with them to the page.
    pub fn metrics(&self, page: &mut Page) {
        let own = format!("{:x}", self.local.member_id);
        for member in self.roster.ids() {
            let labels = [("Local", own.as_str()), ("Remote", &format!("{member:x}"))];
            page.gauge("etcd_network_known_peers", "1 for each member.").labelled(&labels, true);
            if member != self.local.member_id {
                let is_connected = self.connected(member).is_some();
                page.gauge("etcd_network_active_peers", "1 if this member has a connection to the other.")
                    .labelled(&labels, is_connected);
                page.counter("etcd_network_disconnected_peers_total", "Connections that were lost.")
                    .labelled(&labels, self.roster.traffic.of(member).disconnects.get());
            }
        }
        page.counter(
            "etcd_server_heartbeat_send_failures_total",
            "Heartbeats that this leader has sent late, because it was overloaded.",
        )
        .value(self.late_heartbeats.get());
        self.roster.traffic.metrics(page);
    }

    /// Closes all links.
    pub fn close(&self) {
        lock(&self.links).clear();
        self.roster.callbacks.close();
    }
}
