//! So many members get data of their own that no majority agrees. `cluster:corrupt-alarm`: then the alarm CORRUPT stops
//! writes until an operator disarms it, and nobody is excluded.

use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched::state::State;
use etched::types::{AlarmChange, Command};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::alarm_request::AlarmAction;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use serde::{Deserialize, Serialize};
use sim_check::complete_digest::{PLANTED_LEASE, apply};
use sim_check::{Checked, violation};
use sim_world::{NodeId, SimRuntime};

use super::{Draw, Effect, Inject, Nemesis};
use crate::counters::Counter;
use crate::idle_streams::connect;

const NAME: &str = "cluster:corrupt-alarm";
const POLL: Duration = Duration::from_millis(20);
/// Time until the next digest, and for its comparison.
const ROUND: Duration = Duration::from_secs(2);
/// Time for which members wait for a voter whose digest would decide.
const DISPUTE: Duration = Duration::from_secs(5);

/// Leaves no majority with the same data, and takes the differences back after the alarm. It needs a cluster without
/// other faults, and has no effect if the run ends too soon.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SplitData {
    /// The first member with wrong data.
    member: u32,
    /// Whether a follower is down whose data would make a majority.
    #[serde(default)]
    one_down: bool,
}

impl Inject for SplitData {
    fn draw(draw: &mut Draw<'_>) -> Self {
        SplitData { member: draw.member(), one_down: draw.random.coin() }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let (world, mut members) = (&nemesis.run.world, nemesis.cluster.members.clone());
        let (Some(first), Some(leader)) = (nemesis.member(self.member), nemesis.cluster.leader()) else {
            return None;
        };
        let lasts = 3 * ROUND + if self.one_down { DISPUTE } else { Duration::ZERO };
        let end_ns = world.now_ns() + lasts.as_nanos() as u64;
        if members.len() < 3 || end_ns >= nemesis.run.until_ns || !nemesis.has_equal_data(leader) {
            return None;
        }
        nemesis.reserve_data(u64::MAX);
        members.sort_by_key(|member| *member != first);
        members.truncate(members.len().div_ceil(2));
        let down = members
            .iter()
            .rposition(|member| self.one_down && *member != leader)
            .map(|at| members.remove(at));
        let operator = world.add_node("operator");
        let split = Split { nemesis: nemesis.clone(), wrong: members, down, operator };
        world.start(operator, async move { split.nemesis.run.judge(split.run().await) });
        Some(Effect::Struck)
    }
}

struct Split {
    nemesis: Nemesis,
    wrong: Vec<NodeId>,
    down: Option<NodeId>,
    operator: NodeId,
}

impl Split {
    async fn run(&self) -> Checked {
        let Nemesis { run, cluster, impairments, .. } = &self.nemesis;
        if let Some(node) = self.down {
            impairments.begin_of_member(node);
            cluster.start_at(node, u64::MAX);
            run.world.kill(node);
        }
        self.wrong.iter().for_each(|node| run.checks().on_split(node.0));
        self.change(|state, node| {
            apply(state, Command::LeaseGrant { id: PLANTED_LEASE, ttl: 3600 + i64::from(node.0) })
        })
        .await;
        if self.down.is_some() && self.becomes(true, DISPUTE - ROUND).await {
            violation!(NAME, "the alarm CORRUPT does not wait for the member whose digest would decide");
        }
        let limit = if self.down.is_some() { 2 * ROUND } else { ROUND };
        if !self.becomes(true, limit + Duration::from_nanos(run.timing.delay_ns())).await {
            violation!(NAME, "no majority agrees on lease {PLANTED_LEASE}, but there is no alarm CORRUPT");
        }
        run.count(Counter::CorruptAlarms, 1);
        self.change(|state, _| revoke(state)).await;
        if self.becomes(false, ROUND).await {
            violation!(NAME, "the alarm CORRUPT has ended without an operator");
        }
        self.wrong.iter().filter_map(|node| cluster.node(*node)).for_each(|open| open.request_checkpoint());
        if let Some(node) = self.down {
            cluster.start_at(node, 0);
            impairments.end_of_member(node);
        }
        timeout::<SimRuntime, _>(ROUND, self.disarm()).await;
        if self.becomes(true, ROUND).await {
            violation!(
                NAME,
                "the members agree again, but the alarm CORRUPT is active after it was disarmed"
            );
        }
        self.nemesis.reserve_data(0);
        Ok(())
    }

    /// Changes the wrong members at the same log entry, so that the others are at no time a majority.
    async fn change(&self, change: fn(&mut State, NodeId)) {
        let cluster = &self.nemesis.cluster;
        let committed = || self.wrong.iter().map(|node| cluster.committed(*node)).max().unwrap_or(0);
        let from = committed() + 8;
        for node in self.wrong.iter().copied() {
            let Some(open) = cluster.node(node) else { continue };
            open.tamper(Box::new(move |index, state, _| {
                if index >= from {
                    change(state, node);
                }
                index >= from
            }));
        }
        while committed() <= from {
            SimRuntime::sleep(POLL).await;
        }
    }

    /// Whether the alarm is in this state at some time within `limit`.
    async fn becomes(&self, is_active: bool, limit: Duration) -> bool {
        let is_reached = || self.nemesis.run.checks().history().model().alarms().corrupt == is_active;
        let reached = async {
            while !is_reached() {
                SimRuntime::sleep(POLL).await;
            }
        };
        timeout::<SimRuntime, _>(limit, reached).await.is_some()
    }

    /// `etcdctl alarm disarm`.
    async fn disarm(&self) -> Option<()> {
        let mut client =
            MaintenanceClient::new(connect(&self.nemesis.run.world, self.operator, self.wrong[0]).await?);
        let active = client.alarm(pb::AlarmRequest::default()).await.ok()?.into_inner().alarms;
        for pb::AlarmMember { member_id, alarm } in active {
            client
                .alarm(pb::AlarmRequest { action: AlarmAction::Deactivate.into(), member_id, alarm })
                .await
                .ok()?;
        }
        Some(())
    }
}

/// Revokes the lease, which the alarm would refuse.
fn revoke(state: &mut State) {
    let alarms: Vec<_> = state.alarms().iter().copied().collect();
    for alarm in &alarms {
        apply(state, Command::Alarm(AlarmChange::Disarm { kind: alarm.kind, member: alarm.member }));
    }
    apply(state, Command::LeaseRevoke { id: PLANTED_LEASE });
    for alarm in alarms {
        apply(state, Command::Alarm(AlarmChange::Raise(alarm)));
    }
}
