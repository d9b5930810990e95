//! Clients that hold leases, one at a time.
//!
//! A client attaches keys to its lease and queries its remaining time. The plan chooses the fate of each
//! lease ([`LeaseFate`]).

mod collider;
mod election;
mod keep_alive;
mod last_round;
mod lock;
mod steady;

use std::collections::BTreeMap;
use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_testkit::{Request, Response};
use futures_util::future::join;
use sim_check::{Awaited, Outcome};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::session::{CALL_TIMEOUT, Session};
use crate::run_context::RunContext;
use crate::scenario::plan::LeaseFate;
use crate::timeline::ClientCall;
use keep_alive::KeepAliveStream;

pub use collider::{COLLIDERS, collide};
pub use election::{ELECTIONS, query_leader};
pub use steady::keep_sessions;

/// Keys that several leases and other clients use.
const KEYS: [&str; 8] = ["l/1", "l/2", "l/3", "l/4", "a", "b", "a/1", "z"];
/// Requested TTLs in seconds. The members grant at least 2.
const TTLS_S: [i64; 6] = [1, 2, 2, 3, 4, 6];
/// Greatest distance of a late keep-alive from the end of its lease.
const LATE_MS: u64 = 150;

/// Behaviour of the lease holders of a run.
#[derive(Clone, Debug, Default)]
pub struct Habits {
    /// Weights of the fates of leases.
    pub fates: BTreeMap<LeaseFate, u32>,
    /// Whether half of the locks are elections.
    pub campaigns: bool,
    /// Whether a lease is sometimes kept alive while its remaining time is queried.
    pub renews_during_queries: bool,
    /// Whether some requests of the last round leave the lease to the member.
    pub locks_without_lease: bool,
}

/// A client that holds leases until the run is over, and then takes part in the last round.
pub async fn run(context: RunContext, node: NodeId, number: u64, habits: Habits) {
    let random = RandomStream::new(context.world.seed(), "lease holder", node.0, 0, 0);
    let session = Session::new(&context, node, number);
    let mut holder = LeaseHolder { session, random, habits, keep_alives: None, is_impatient: false };
    while context.goes_on().await {
        let pause = 1 + holder.random.below(300);
        SimRuntime::sleep(Duration::from_millis(pause)).await;
        if let Some((id, ttl)) = holder.grant().await {
            context.leases().insert(id);
            holder.hold(id, ttl).await;
            context.leases().remove(&id);
        }
    }
    holder.last_round().await;
}

struct LeaseHolder {
    session: Session,
    random: RandomStream,
    habits: Habits,
    /// An open keep-alive stream. It uses the session's connection.
    keep_alives: Option<KeepAliveStream>,
    /// Whether the client leaves the next queue after a moment.
    is_impatient: bool,
}

impl LeaseHolder {
    /// Acquires a lease. Returns its id and TTL.
    async fn grant(&mut self) -> Option<(i64, i64)> {
        let id = match self.random.below(8) {
            // Few ids, so that they collide with those of other clients.
            0 | 1 => 1 + self.random.below(12) as i64,
            2 | 3 => -1 - self.random.below(6) as i64,
            4 => *self.random.pick(&[i64::MIN, i64::MAX, i64::from(u32::MAX)]).unwrap_or(&1),
            _ => 0,
        };
        self.grant_as(id).await
    }

    /// The same with the given id, or with one that the member picks for 0.
    async fn grant_as(&mut self, id: i64) -> Option<(i64, i64)> {
        let ttl = *self.random.pick(&TTLS_S).unwrap_or(&2);
        match self.call(Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl })).await? {
            Response::LeaseGrant(response) => Some((response.id, response.ttl)),
            _ => None,
        }
    }

    /// Holds a lease until its end.
    async fn hold(&mut self, id: i64, ttl: i64) {
        let ttl_ms = ttl.cast_unsigned() * 1000;
        if self.random.coin() {
            // The member may not have applied the grant yet.
            self.keep_alive(id).await;
        } else {
            self.ask_at_once(id).await;
        }
        for _ in 0..self.random.below(4) {
            self.attach(id).await;
        }
        // The rounds of a long lease could use up the time that the cluster has to recover.
        let run = self.session.run.clone();
        match self.draw_fate() {
            LeaseFate::KeepAlive => {
                for _ in (0..1 + self.random.below(5)).take_while(|_| !run.is_over()) {
                    let wait_ms = ttl_ms * self.random.between(20, 80) / 100;
                    self.use_lease(id, wait_ms).await;
                    self.keep_alive(id).await;
                }
            }
            LeaseFate::KeepAliveLate => {
                for _ in (0..1 + self.random.below(3)).take_while(|_| !run.is_over()) {
                    let wait_ms = ttl_ms - LATE_MS + self.random.below(2 * LATE_MS);
                    self.use_lease(id, wait_ms).await;
                    self.keep_alive(id).await;
                }
            }
            LeaseFate::Revoke => {
                let wait_ms = self.random.below(ttl_ms);
                self.use_lease(id, wait_ms).await;
                self.revoke(id).await;
                self.ask_at_once(id).await;
                self.use_lease(id, 200).await;
            }
            LeaseFate::Lock if self.habits.campaigns && self.random.coin() => self.campaign(id, ttl_ms).await,
            LeaseFate::Lock => self.lock(id, ttl_ms).await,
            LeaseFate::Expire => {
                if self.random.coin() {
                    self.use_lease(id, ttl_ms + 1500).await;
                }
            }
        }
    }

    /// After a hop, the member may not know yet that the lease has begun or ended.
    async fn ask_at_once(&mut self, id: i64) {
        if self.session.run.clients_hop {
            match self.random.below(4) {
                0 => self.keep_alive(id).await,
                1 => self.attach(id).await,
                _ => self.time_to_live(id).await,
            }
        }
    }

    fn draw_fate(&mut self) -> LeaseFate {
        let sum: u32 = self.habits.fates.values().sum();
        let mut pick = self.random.below(u64::from(sum)) as u32;
        for (fate, weight) in &self.habits.fates {
            if pick < *weight {
                return *fate;
            }
            pick -= weight;
        }
        LeaseFate::Expire
    }

    /// Uses a lease for some time: queries its remaining time, lists leases, attaches keys.
    async fn use_lease(&mut self, id: i64, duration_ms: u64) {
        let end = SimRuntime::now() + Duration::from_millis(duration_ms);
        while !self.session.run.is_over() {
            let left = end - SimRuntime::now();
            let pause = Duration::from_millis(30 + self.random.below(900));
            if left <= pause {
                SimRuntime::sleep(left).await;
                return;
            }
            SimRuntime::sleep(pause).await;
            match self.random.below(6) {
                0..=2 => self.time_to_live(id).await,
                3 => self.list().await,
                _ => self.attach(id).await,
            }
        }
    }

    async fn attach(&mut self, lease: i64) {
        let key = self.random.pick(&KEYS).unwrap_or(&"l/1").as_bytes().to_vec().into();
        let value = format!("{}.{}", self.session.client, self.session.sequence()).into_bytes().into();
        self.call(Request::Put(pb::PutRequest { key, value, lease, ..Default::default() })).await;
    }

    async fn revoke(&mut self, id: i64) {
        self.call(Request::LeaseRevoke(pb::LeaseRevokeRequest { id })).await;
    }

    /// Sends a request. `None` if it failed or its outcome is unknown.
    async fn call(&mut self, request: Request) -> Option<Response> {
        match self.session.call(request).await? {
            Outcome::Response(response) => {
                if self.session.run.clients_hop {
                    self.keep_alives = None;
                    self.session.hop();
                }
                Some(response)
            }
            Outcome::Failure(_) => None,
            Outcome::Unknown => {
                self.change_member();
                None
            }
        }
    }

    /// Drops the connection, with the keep-alive stream, and uses the next member.
    fn change_member(&mut self) {
        self.keep_alives = None;
        self.session.next_member();
    }

    async fn time_to_live(&mut self, id: i64) {
        let Some(channel) = self.session.connect().await else { return };
        let keys = self.random.coin();
        let run = self.session.run.clone();
        let sent = run.checks().on_time_to_live_call(id);
        let mut client = LeaseClient::new(channel);
        let query = client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys });
        let call = || ClientCall::new(format!("query the TTL of lease {id}")).with_lease(id);
        let op = self.session.next_op();
        let query = self.session.exchange(op, call).response(query);
        let awaited = Awaited::Response("a query of a TTL");
        // A buggify site delays some of these responses.
        let is_fast = !self.habits.renews_during_queries;
        let expected = is_fast.then(|| run.expect(self.session.client, self.session.member(), awaited));
        let renews = self.habits.renews_during_queries && self.random.below(6) == 0;
        let renewal = async {
            if renews {
                SimRuntime::sleep(Duration::from_millis(1050)).await;
                self.keep_alive(id).await;
            }
        };
        let query = async move {
            let response = timeout::<SimRuntime, _>(CALL_TIMEOUT, query).await;
            drop(expected);
            response
        };
        let Some(Ok(response)) = join(query, renewal).await.0 else { return self.change_member() };
        let local_ns = |node| run.world.clock(NodeId(node)).now_ns();
        run.check(|checks| checks.on_time_to_live_return(&sent, keys, response.get_ref(), local_ns));
    }

    async fn list(&mut self) {
        let Some(channel) = self.session.connect().await else { return };
        let mut client = LeaseClient::new(channel);
        let op = self.session.next_op();
        let recipient = self.session.recipient();
        let list = client.lease_leases(pb::LeaseLeasesRequest {});
        match self.session.service_call(op, || ClientCall::new("list the leases"), list).await {
            Some(Ok(response)) => {
                self.session.run.check(|checks| checks.on_lease_list_return(&recipient, &response));
            }
            _ => self.change_member(),
        }
    }
}
