//! A client that keeps a session as etcd's Go client does: it stays with its member, renews a third of the TTL after
//! each response, and gives the session up when a whole TTL passes without one.

use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::{Habits, LeaseHolder};
use crate::clients::session::Session;
use crate::run_context::RunContext;

const TTL_S: i64 = 10;
/// The Go client looks for due keep-alives, and opens a failed stream again, at this interval.
const POLL: Duration = Duration::from_millis(500);

/// Keeps one session after the other until the run is over.
pub async fn keep_sessions(run: RunContext, node: NodeId, number: u64) {
    let (random, session) =
        (RandomStream::new(run.world.seed(), "session", node.0, 0, 0), Session::new(&run, node, number));
    let mut holder =
        LeaseHolder { session, random, habits: Habits::default(), keep_alives: None, is_impatient: false };
    while !run.is_over() {
        let grant = Request::LeaseGrant(pb::LeaseGrantRequest { id: 0, ttl: TTL_S });
        if let Some(Response::LeaseGrant(lease)) = holder.call(grant).await {
            holder.keep_session(lease.id, Duration::from_secs(lease.ttl.cast_unsigned())).await;
            holder.revoke(lease.id).await;
        }
        SimRuntime::sleep(POLL).await;
    }
}

impl LeaseHolder {
    async fn keep_session(&mut self, id: i64, ttl: Duration) {
        let (run, mut pause) = (self.session.run.clone(), Duration::ZERO);
        while !run.is_over() {
            let (answered_ns, member) = (run.world.now_ns(), self.session.member());
            let renewal = async {
                loop {
                    SimRuntime::sleep(std::mem::replace(&mut pause, POLL)).await;
                    if let Some(ttl) = self.keep_all_alive(&[id]).await {
                        return ttl;
                    }
                    // Unlike gRPC's channel, this one does not dial again when its connection has closed.
                    self.session.disconnect();
                }
            };
            let renewed = timeout::<SimRuntime, _>(ttl, renewal).await;
            if renewed.is_none_or(|ttl| ttl == 0) {
                let now_ns = run.world.now_ns();
                run.check(|checks| checks.on_session_lost(now_ns, member.0, id, answered_ns));
                return self.change_member();
            }
            pause = ttl / 3 + Duration::from_millis(self.random.below(POLL.as_millis() as u64));
        }
    }
}
