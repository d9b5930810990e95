//! The operator's requests, each on a new connection to a member that serves clients.

use etched::api::client::GrpcChannel;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use futures_util::future::join;
use sim_check::membership::{Attempt, Change, NOT_FOR_LEARNER, is_refusal};
use sim_check::{Checked, Violation, violation};
use sim_world::NodeId;
use tonic::Status;

use super::Reconfigurer;
use crate::clients::operator::{connect, ended, pause};
use crate::cluster::certificates::is_encrypted;
use crate::counters::Counter;

/// A request that has ended.
struct Ended {
    attempt: Attempt,
    /// The recipient's machine.
    node: NodeId,
    /// The member list of the response, or the text of the error.
    outcome: Result<Vec<pb::Member>, String>,
}

impl Reconfigurer {
    /// Sends a request, and waits until its outcome is known. Returns whether it has changed the member list.
    pub async fn request(&mut self, change: Change) -> Result<bool, Violation> {
        let request = self.prepare(change).await;
        self.judge(request.await).await
    }

    /// Moves the leadership to a member that is down, and to another one while the first request still waits.
    pub(super) async fn change_successor(&mut self, absent: u64) -> Checked {
        let (other, patience_ms) = (self.any_member(), self.random.below(1000));
        let first = self.prepare(Change::MoveLeader(absent)).await;
        let second = self.prepare(Change::MoveLeader(other)).await;
        let later = async {
            pause(patience_ms).await;
            second.await
        };
        let (first, second) = join(first, later).await;
        self.judge(first).await?;
        self.judge(second).await.map(drop)
    }

    /// Connects to a member. The request is sent when the returned future is polled.
    async fn prepare(&mut self, change: Change) -> impl Future<Output = Ended> + use<> {
        let to_leader = matches!(change, Change::MoveLeader(_)) && self.random.below(4) != 0;
        let (node, recipient, channel) = self.connect(self.cluster.leader().filter(|_| to_leader)).await;
        if let Change::Remove(id) = change {
            self.report_health(self.machine_with(id));
        }
        let is_other = |id| self.model.list().contains_key(&id) && id != recipient;
        let may_move = matches!(change, Change::MoveLeader(id) if is_other(id));
        let run = self.run.clone();
        async move {
            let before = run.circumstances();
            if may_move {
                run.checks().on_move_leader(before.now_ns, node.0);
            }
            let clock = run.world.clock(node);
            let first_second = clock.unix_seconds();
            let outcome = ended(&run, send(channel, change.clone())).await;
            run.world.log(node, || {
                format!("operator: {change:x?} ended with {:?}", outcome.as_ref().map(Vec::len))
            });
            let (seconds, after) = (first_second..=clock.unix_seconds(), run.circumstances());
            Ended { attempt: Attempt { change, recipient, seconds, before, after }, node, outcome }
        }
    }

    /// Checks a response, and waits until the outcome is known. Returns whether the member list has changed.
    async fn judge(&mut self, Ended { mut attempt, node, outcome }: Ended) -> Result<bool, Violation> {
        let list = self.model.list().clone();
        match &outcome {
            Ok(members) => self.model.succeeded(&attempt, members)?,
            Err(error) => self.model.failed(&attempt, error)?,
        }
        let is_refused = outcome.as_ref().is_err_and(|error| is_refusal(error));
        let is_unknown = outcome.is_err() && !is_refused;
        while is_unknown && !self.run.circumstances().has_drained(attempt.after.now_ns) {
            pause(100).await;
        }
        if !is_refused || self.random.below(4) == 0 {
            let (called_ns, members) = self.list(true).await;
            attempt.seconds = *attempt.seconds.start()..=self.run.world.clock(node).unix_seconds();
            attempt.after = self.run.circumstances();
            if is_unknown {
                self.model.resolved(&attempt, &members)?;
            }
            self.model.listed(&members, true, called_ns, &attempt.after)?;
        }
        let has_changed = *self.model.list() != list;
        self.run.count(Counter::MemberChanges, has_changed.into());
        self.run.count(Counter::MemberChangesRefused, is_refused.into());
        self.update_initial_clusters();
        self.report_health(None);
        Ok(has_changed)
    }

    /// Connects to `preferred`, or else to any listed member.
    async fn connect(&mut self, mut preferred: Option<NodeId>) -> (NodeId, u64, GrpcChannel) {
        loop {
            let node = preferred
                .unwrap_or(self.run.members[self.random.below(self.run.members.len() as u64) as usize]);
            if let Some(id) = self.member_on(node)
                && let Some(channel) = connect(&self.run, self.node, node).await
                && self.is_admitted(&channel).await
            {
                return (node, id, channel);
            }
            preferred = None;
            pause(10).await;
        }
    }

    /// With TLS 1.3 a client learns only with its first response that its certificate was refused.
    async fn is_admitted(&self, channel: &GrpcChannel) -> bool {
        let mut client = MaintenanceClient::new(channel.clone());
        !is_encrypted(&self.run.world) || ended(&self.run, client.status(pb::StatusRequest {})).await.is_ok()
    }

    /// The member list of any member, and the time of the request.
    async fn list(&mut self, linearizable: bool) -> (u64, Vec<pb::Member>) {
        loop {
            let mut client = ClusterClient::new(self.connect(None).await.2);
            let called_ns = self.run.world.now_ns();
            match ended(&self.run, client.member_list(pb::MemberListRequest { linearizable })).await {
                Ok(response) => {
                    for node in &self.run.members {
                        self.model.advertises(
                            self.run.world.now_ns(),
                            node.0,
                            &self.cluster.client_urls(*node),
                        );
                    }
                    return (called_ns, response.into_inner().members);
                }
                Err(_) => pause(20).await,
            }
        }
    }

    /// Checks a member list, and that a learner serves what it may and nothing else (etcd:CL10).
    pub(super) async fn probe_role(&mut self) -> Checked {
        let is_linearizable = self.random.coin();
        let (called_ns, members) = self.list(is_linearizable).await;
        self.model.listed(&members, is_linearizable, called_ns, &self.run.circumstances())?;
        let learner = self.installed.keys().copied().find(|node| !self.is_voter(*node));
        let (node, _, channel) = self.connect(learner).await;
        if self.is_voter(node) {
            return Ok(());
        }
        let (mut kv, mut lease) = (KvClient::new(channel.clone()), LeaseClient::new(channel.clone()));
        let range = |serializable| pb::RangeRequest { key: "a".into(), serializable, ..Default::default() };
        let status = ended(&self.run, MaintenanceClient::new(channel).status(pb::StatusRequest {})).await;
        if status.as_ref().is_ok_and(|status| !status.get_ref().is_learner) {
            violation!("cluster:status", "the learner {node} reports that it is a voter");
        }
        let outcomes = [
            ("Status", true, status.err()),
            ("a serializable range", true, ended(&self.run, kv.range(range(true))).await.err()),
            ("a linearizable range", false, ended(&self.run, kv.range(range(false))).await.err()),
            ("a transaction", false, ended(&self.run, kv.txn(pb::TxnRequest::default())).await.err()),
            (
                "LeaseLeases",
                false,
                ended(&self.run, lease.lease_leases(pb::LeaseLeasesRequest {})).await.err(),
            ),
        ];
        for (request, is_allowed, error) in outcomes {
            if error.as_deref() == is_allowed.then_some(NOT_FOR_LEARNER) {
                violation!(
                    "cluster:reconfiguration",
                    "the learner {node} ended {request} with the error {error:?}"
                );
            }
        }
        Ok(())
    }
}

/// Returns the member list of the response.
async fn send(channel: GrpcChannel, change: Change) -> Result<Vec<pb::Member>, Status> {
    let mut cluster = ClusterClient::new(channel.clone());
    Ok(match change {
        Change::Add { urls: peer_ur_ls, is_learner } => {
            let added =
                cluster.member_add(pb::MemberAddRequest { peer_ur_ls, is_learner }).await?.into_inner();
            // The new member is in the response twice. If the two differ, the model sees both.
            let apart =
                Some(added.member.unwrap_or_default()).filter(|member| !added.members.contains(member));
            added.members.into_iter().chain(apart).collect()
        }
        Change::Remove(id) => {
            cluster.member_remove(pb::MemberRemoveRequest { id }).await?.into_inner().members
        }
        Change::Update(id, peer_ur_ls) => {
            cluster.member_update(pb::MemberUpdateRequest { id, peer_ur_ls }).await?.into_inner().members
        }
        Change::Promote(id) => {
            cluster.member_promote(pb::MemberPromoteRequest { id }).await?.into_inner().members
        }
        Change::MoveLeader(target_id) => {
            MaintenanceClient::new(channel).move_leader(pb::MoveLeaderRequest { target_id }).await?;
            Vec::new()
        }
    })
}
