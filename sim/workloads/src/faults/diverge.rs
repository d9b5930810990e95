//! One member applies its log wrongly, as after a bug in the state machine. An operator looks at the excluded member,
//! and tries a restart.

use std::time::Duration;

use etched::runtime::{Runtime, lock, timeout};
use etched::state::{State, Tamper};
use etched::types::{Command, Envelope, PutRequest, RequestOp, TxnRequest};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use futures_util::future::join;
use serde::{Deserialize, Serialize};
use sim_check::complete_digest::{self, PLANTED_LEASE, add_role, add_user, apply};
use sim_check::state_difference::difference;
use sim_check::{Checked, WrongData, violation};
use sim_world::{Cause, NodeId, SimRuntime};

use super::{Draw, Effect, Inject, Nemesis};
use crate::counters::Counter;
use crate::idle_streams;

const NAME: &str = "cluster:divergence-ends";
const POLL: Duration = Duration::from_millis(10);
/// Time for which the fault waits for a command that it can change.
const ARMED_NS: u64 = 1_000_000_000;
/// Time from the injection until the member is out, a restart included.
const LASTS_NS: u64 = 6_000_000_000;

/// Changes the data of one member. Has no effect while another member or a link has a fault, or if more than a minority
/// would have wrong data.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Diverge {
    member: u32,
    #[serde(default)]
    part: Part,
    #[serde(default)]
    restart: Restart,
}

/// What becomes wrong.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Part {
    Value,
    /// A put goes to another key.
    Key,
    ExtraKey,
    /// A put is applied twice.
    Version,
    Lease,
    User,
    #[default]
    Role,
}

/// Whether the member saves the wrong data and restarts before it has noticed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Restart {
    #[default]
    No,
    Plain,
    /// With `InitialCorruptCheck`.
    Checked,
}

impl Part {
    fn spoil(self, state: &mut State, command: &mut Command) {
        let with = |put: &PutRequest, second| {
            let success = vec![RequestOp::Put(put.clone()), RequestOp::Put(second)];
            Command::Txn(TxnRequest { success, ..TxnRequest::default() })
        };
        match (self, &mut *command) {
            (Part::Value, Command::Put(put)) => put.value = "wrong".into(),
            (Part::Key, Command::Put(put)) => put.key = "wrong".into(),
            (Part::ExtraKey, Command::Put(put)) => {
                *command = with(put, PutRequest { key: "wrong".into(), ..PutRequest::default() })
            }
            (Part::Version, Command::Put(put)) => *command = with(put, put.clone()),
            (Part::Lease, _) => apply(state, Command::LeaseGrant { id: PLANTED_LEASE, ttl: 3600 }),
            (Part::User, _) => apply(state, add_user("wrong", "hash")),
            (Part::Role, _) => apply(state, add_role("wrong")),
            _ => {}
        }
    }

    /// The difference that spoiling this command would make.
    fn effect(self, state: &State, envelope: &Envelope) -> Option<String> {
        // This runs on Raft's thread, which must not read values from the disk.
        if matches!(envelope.command, Command::Txn(_) | Command::Put(PutRequest { ignore_value: true, .. })) {
            return None;
        }
        let (mut right, mut wrong, mut spoiled) = (state.clone(), state.clone(), envelope.clone());
        self.spoil(&mut wrong, &mut spoiled.command);
        right.apply(envelope);
        wrong.apply(&spoiled);
        difference(&wrong.view(), &right.view())
    }
}

impl Inject for Diverge {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let parts =
            [Part::Value, Part::Key, Part::ExtraKey, Part::Version, Part::Lease, Part::User, Part::Role];
        let restarts =
            [Restart::No, Restart::No, Restart::No, Restart::Plain, Restart::Checked, Restart::Checked];
        Diverge {
            member: draw.leader_or_member(),
            part: draw.random.pick(&parts).copied().unwrap_or_default(),
            restart: draw.random.pick(&restarts).copied().unwrap_or_default(),
        }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let (run, world) = (&nemesis.run, &nemesis.run.world);
        let node = nemesis.member(self.member)?;
        let has_users = run.checks().permissions().counts().changes > 0;
        let is_visible = has_users || !matches!(self.part, Part::User | Part::Role);
        let end_ns = world.now_ns() + LASTS_NS;
        // The end of the run opens all links, also those that keep wrong responses from clients.
        let has_time = !is_visible || end_ns < run.until_ns;
        if !has_time || !nemesis.has_equal_data(node) || !world.atlas().claim(node) {
            return None;
        }
        // On slow disks and links an incident lasts longer, and its end would open the links that the next has blocked.
        nemesis.reserve_data(u64::MAX);
        let operator = world.add_node("operator");
        world.start(
            operator,
            Incident { fault: *self, nemesis: nemesis.clone(), node, operator, is_visible }.run(end_ns),
        );
        Some(Effect::Struck)
    }
}

impl Nemesis {
    /// Whether all members vote and have the same data, and none but `node` has had a lasting fault. A member that
    /// has to catch up might receive the wrong data, or overwrite it.
    pub(super) fn has_equal_data(&self, node: NodeId) -> bool {
        let world = &self.run.world;
        let is_current = |member: &NodeId| {
            let open = self.cluster.node(*member);
            let is_suspect = self.run.checks().divergence().is_suspect(member.0);
            !is_suspect
                && open.is_some_and(|open| world.look(*member, || open.inspect_vote() && open.has_leader()))
        };
        let is_quiet = self.run.checks().is_quiet_beside(node.0);
        is_quiet
            && self.cluster.members.iter().all(is_current)
            && lock(&self.wrong_data).values().all(|end_ns| *end_ns < world.now_ns())
    }

    /// Keeps other wrong data from all members until `end_ns`.
    pub(super) fn reserve_data(&self, end_ns: u64) {
        lock(&self.wrong_data).extend(self.cluster.members.iter().map(|member| (*member, end_ns)));
    }
}

/// One injection, followed from the machine of an operator.
struct Incident {
    fault: Diverge,
    nemesis: Nemesis,
    node: NodeId,
    operator: NodeId,
    /// Whether responses could show the difference. Until it is excluded the member may serve wrong data, which no
    /// model predicts, so its responses are dropped.
    is_visible: bool,
}

impl Incident {
    async fn run(self, end_ns: u64) {
        let (run, node) = (&self.nemesis.run, self.node);
        let Some(channel) = idle_streams::connect(&run.world, self.operator, node).await else {
            return self.nemesis.reserve_data(end_ns);
        };
        let streams = join(idle_streams::watch(channel.clone()), idle_streams::reports_not_serving(channel));
        let streams = SimRuntime::spawn("idle streams", streams);
        self.nemesis.impairments.begin_of_member(node);
        let clients = (1..self.operator.0).map(NodeId).filter(|other| !run.members.contains(other));
        let muted: Vec<NodeId> = clients.filter(|_| self.is_visible).collect();
        for client in &muted {
            run.checks().on_muted(node.0);
            run.world.net().block(node, *client);
        }
        self.spoil().await;
        while run.checks().divergence().is_unnoticed(node.0) && self.nemesis.cluster.usable().contains(&node)
        {
            SimRuntime::sleep(POLL).await;
        }
        // Responses that were under way at the exclusion are wrong, too.
        SimRuntime::sleep(self.patience()).await;
        for client in muted {
            run.checks().on_muted(node.0);
            run.world.net().reset_connections(node, client);
            run.world.net().unblock(node, client);
        }
        self.nemesis.reserve_data(end_ns);
        if run.checks().divergence().is_excluded(node.0) {
            run.count(Counter::ExcludedMembers, 1);
            let have_ended = timeout::<SimRuntime, _>(POLL, streams).await.is_some();
            run.judge(self.visit(have_ended).await);
            if self.nemesis.cluster.flag(node, "replace-lost-member").is_none() {
                run.world.kill(node);
            }
        }
        while run.checks().divergence().is_excluded(node.0) && !run.is_over() {
            SimRuntime::sleep(10 * POLL).await;
        }
        self.nemesis.impairments.end_of_member(node);
    }

    /// Time for a request, or for a checkpoint.
    fn patience(&self) -> Duration {
        Duration::from_nanos(self.nemesis.run.timing.handover_ns())
    }

    /// Changes the data, and restarts the member with it if the fault says so.
    async fn spoil(&self) {
        let (run, cluster, node) = (&self.nemesis.run, &self.nemesis.cluster, self.node);
        let until_ns = run.world.now_ns() + ARMED_NS;
        if self.fault.restart == Restart::Checked {
            cluster.set_flag(node, "feature-gates", "InitialCorruptCheck=true");
        }
        if let Some(open) = cluster.node(node) {
            open.tamper(self.tamper(open.member_id(), until_ns));
        }
        while !run.checks().divergence().is_suspect(node.0) && run.world.now_ns() <= until_ns {
            SimRuntime::sleep(POLL).await;
        }
        if self.fault.restart == Restart::No {
            return;
        }
        if let Some(open) = cluster.node(node) {
            open.request_checkpoint();
        }
        SimRuntime::sleep(self.patience()).await;
        if cluster.node(node).is_some_and(|open| !open.has_diverged()) {
            cluster.start_at(node, 0);
            run.world.kill(node);
        }
    }

    fn tamper(&self, member_id: u64, until_ns: u64) -> Tamper {
        let (run, node, fault, affects_outcomes) =
            (self.nemesis.run.clone(), self.node, self.fault, self.is_visible);
        Box::new(move |index, state, envelope| {
            let since_ns = run.world.now_ns();
            // The member asserts that its own requests get responses of their kind.
            if since_ns > until_ns || envelope.request_id.member == member_id {
                return since_ns > until_ns;
            }
            let Some(what) = fault.part.effect(state, envelope) else { return false };
            run.judge(complete_digest::check(state));
            let before = state.digest();
            fault.part.spoil(state, &mut envelope.command);
            let early_digest = Some(state.digest()).filter(|digest| *digest != before);
            let is_checked_at_start = fault.restart == Restart::Checked;
            run.checks().on_divergence(
                node.0,
                WrongData { since_ns, index, early_digest, what, affects_outcomes, is_checked_at_start },
            );
            true
        })
    }

    /// The excluded member has ended its streams, stays up, says why, and serves no data.
    async fn visit(&self, have_streams_ended: bool) -> Checked {
        let (run, node) = (&self.nemesis.run, self.node);
        let member_id = run.checks().divergence().member_id(node.0).expect("an excluded member has started");
        let Some(channel) = idle_streams::connect(&run.world, self.operator, node).await else {
            let death = run.world.deaths().into_iter().rfind(|death| death.node == node);
            if let Some(Cause::Crashed(reason)) = death.map(|death| death.cause) {
                violation!(NAME, "{node} does not stay up after its exclusion: {reason}");
            }
            return Ok(());
        };
        let (mut kv, mut maintenance) = (KvClient::new(channel.clone()), MaintenanceClient::new(channel));
        let read =
            kv.range(pb::RangeRequest { key: "wrong".into(), serializable: true, ..Default::default() });
        let calls = join(read, maintenance.status(pb::StatusRequest {}));
        // A member that is excluded during its start accepts no clients at all.
        let Some((read, status)) = timeout::<SimRuntime, _>(self.patience(), calls).await else {
            return Ok(());
        };
        if !have_streams_ended {
            violation!(NAME, "{node} is excluded, but keeps a watch of a key or of its health open");
        }
        // A replacement may have started at the same address since the visit began.
        let is_replacement =
            |header: Option<pb::ResponseHeader>| header.is_some_and(|it| it.member_id != member_id);
        if read.is_ok_and(|read| !is_replacement(read.get_ref().header)) {
            violation!(NAME, "{node} is excluded, but serves a serializable read");
        }
        match status {
            Ok(status) if is_replacement(status.get_ref().header) => Ok(()),
            Ok(status) => run.checks().on_excluded_status(node.0, status.get_ref()),
            Err(error) if error.message().ends_with("server stopped") => {
                violation!(NAME, "{node} is excluded, and refuses to tell its status")
            }
            Err(_) => Ok(()),
        }
    }
}
