//! A client that takes the cluster back to the previous version and forward again, as operators do: it enables a
//! downgrade, restarts members with the older version once their data is ready, and upgrades them later. Faults go on
//! meanwhile, and [`Versions`] judges every response.

use std::time::Duration;

use etched::api::client::GrpcChannel;
use etched::runtime::Runtime;
use etched::types::limits::MAX_LEVEL;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use pb::downgrade_request::DowngradeAction::{self, Cancel, Enable, Validate};
use sim_check::circumstances::SECOND;
use sim_check::versions::{OLDER_STORAGE, RIGHT_TARGETS, Target, Versions, WRONG_TARGETS};
use sim_check::{Checked, Violation, violation};
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use super::{connect, ended, pause};
use crate::cluster::Cluster;
use crate::counters::Counter;
use crate::run_context::RunContext;

const POLL: Duration = Duration::from_millis(100);
/// Longest wait for a member's data to be ready, and for a member to start.
const PATIENCE: Duration = Duration::from_secs(12);

struct Downgrader {
    run: RunContext,
    cluster: Cluster,
    node: NodeId,
    random: RandomStream,
    model: Versions,
}

/// Downgrades and upgrades members until the run is over.
pub async fn run(context: RunContext, node: NodeId, cluster: Cluster) {
    let random = RandomStream::new(context.world.seed(), "downgrader", node.0, 0, 0);
    let model = Versions::new(cluster.backup().is_some());
    let mut downgrader = Downgrader { run: context.clone(), cluster, node, random, model };
    while !context.is_over() {
        context.judge(downgrader.go_back_and_forth().await);
    }
}

impl Downgrader {
    async fn go_back_and_forth(&mut self) -> Checked {
        self.linger(500, 6000).await?;
        let is_at_newest_level = self.check_level()?;
        self.request(Enable, &RIGHT_TARGETS).await?;
        let members = self.run.members.clone();
        // An operator may change their mind before all members have gone back.
        let planned =
            if self.random.coin() { members.len() } else { self.random.below(members.len() as u64) as usize };
        let mut older = 0;
        for (index, member) in members.iter().enumerate().take(planned) {
            if self.becomes_ready(index).await? {
                older += 1;
                if older == members.len() {
                    self.model.all_older();
                }
                restart(&self.run, &self.cluster, *member, true).await;
            }
        }
        if older == members.len() && is_at_newest_level && self.random.below(4) != 0 {
            self.expect_completion().await?;
        } else {
            self.linger(0, 6000).await?;
            self.request(Cancel, &[RIGHT_TARGETS[0], WRONG_TARGETS[0]]).await?;
            self.linger(0, 3000).await?;
        }
        for member in members {
            restart(&self.run, &self.cluster, member, false).await;
        }
        self.model.upgraded(self.run.world.now_ns());
        Ok(())
    }

    /// Spends some time on requests that must change nothing.
    async fn linger(&mut self, least_ms: u64, most_ms: u64) -> Checked {
        let until_ns = self.run.world.now_ns() + self.random.between(least_ms, most_ms) * 1_000_000;
        while self.run.world.now_ns() < until_ns && !self.run.is_over() {
            pause(self.random.below(500)).await;
            let member = self.any_member();
            match self.random.below(6) {
                0 => self.request(Validate, &WRONG_TARGETS).await?,
                1 => self.request(Enable, &WRONG_TARGETS).await?,
                2 | 3 => self.status(member).await.map(drop)?,
                choice => {
                    // A request that a fault holds back could take effect much later.
                    let now = self.run.circumstances();
                    let state =
                        self.model.state().filter(|_| choice == 4 && now.is_settled_since(now.now_ns));
                    let action =
                        state.map_or(Validate, |(is_enabled, _)| if is_enabled { Enable } else { Cancel });
                    self.request(action, &RIGHT_TARGETS).await?;
                }
            }
        }
        Ok(())
    }

    /// The level rises once all members run the newest version. Returns whether it is known to have risen.
    fn check_level(&self) -> Result<bool, Violation> {
        let (Some((false, since_ns)), now) = (self.model.state(), self.run.circumstances()) else {
            return Ok(false);
        };
        let open = || self.run.members.iter().filter_map(|member| self.cluster.node(*member));
        let has_risen =
            open().count() == self.run.members.len() && open().all(|it| it.inspect().level() == MAX_LEVEL);
        let is_due =
            now.has_drained(since_ns + SECOND) && open().all(|it| it.config().newest_level == MAX_LEVEL);
        if is_due && !has_risen {
            violation!(
                "cluster:version",
                "all members support state machine version {MAX_LEVEL}, but the cluster stays below it"
            );
        }
        Ok(has_risen)
    }

    /// The leader ends the downgrade once all members run the older version. It looks every five seconds.
    async fn expect_completion(&mut self) -> Checked {
        let (began_ns, until_ns) = (self.run.world.now_ns(), end_of_patience(&self.run));
        while self.run.world.now_ns() < until_ns && !self.run.is_over() {
            let (member, since_ns) = (self.any_member(), self.run.world.now_ns().saturating_sub(6 * SECOND));
            match self.status(member).await?.and_then(|status| status.downgrade_info) {
                Some(info) if !info.enabled => break,
                Some(_) if since_ns > began_ns && self.run.circumstances().is_settled_since(since_ns) => {
                    violation!(
                        "cluster:version",
                        "all members run the older version, but the downgrade goes on"
                    )
                }
                _ => pause(500).await,
            }
        }
        Ok(())
    }

    fn any_member(&mut self) -> usize {
        self.random.below(self.run.members.len() as u64) as usize
    }

    /// A new connection to the member with this index, if it serves clients.
    async fn connect(&mut self, member: usize) -> Option<MaintenanceClient<GrpcChannel>> {
        connect(&self.run, self.node, self.run.members[member]).await.map(MaintenanceClient::new)
    }

    async fn request(&mut self, action: DowngradeAction, targets: &[Target]) -> Checked {
        let mut client = loop {
            let member = self.any_member();
            match self.connect(member).await {
                Some(client) => break client,
                None => pause(20).await,
            }
        };
        let (target, before) = (*self.random.pick(targets).unwrap_or(&targets[0]), self.run.circumstances());
        let request = pb::DowngradeRequest { action: action as i32, version: target.0.to_owned() };
        let response = ended(&self.run, client.downgrade(request)).await;
        let outcome = response.as_ref().map(|it| it.get_ref().version.as_str()).map_err(String::as_str);
        self.run.world.log(self.node, || format!("operator: {action:?} {target:?} ended with {outcome:?}"));
        self.run.count(Counter::DowngradeRequests, 1);
        self.model.returned((action, target), outcome, &before, &self.run.circumstances())
    }

    async fn status(&mut self, member: usize) -> Result<Option<pb::StatusResponse>, Violation> {
        let Some(mut client) = self.connect(member).await else { return Ok(None) };
        let called_ns = self.run.world.now_ns();
        let Ok(status) = ended(&self.run, client.status(pb::StatusRequest {})).await else { return Ok(None) };
        let full_disks = self.run.world.times_fired("full disk inside a checkpoint");
        self.model.status_returned(status.get_ref(), called_ns, &self.run.circumstances(), full_disks)?;
        Ok(Some(status.into_inner()))
    }

    /// Waits until the older version can start with the data of a member, for a bounded time. Returns whether it can.
    async fn becomes_ready(&mut self, member: usize) -> Result<bool, Violation> {
        // A member that lags may still show the previous downgrade.
        let revision = self.run.checks().revision();
        let is_ready = |status: pb::StatusResponse| {
            status.storage_version == OLDER_STORAGE
                && status.header.is_some_and(|header| header.revision >= revision)
        };
        let until_ns = end_of_patience(&self.run);
        while self.run.world.now_ns() < until_ns && !self.run.is_over() {
            match self.model.state() {
                // A cancellation that is still on its way would raise the level under an older member.
                None => self.request(Validate, &RIGHT_TARGETS).await?,
                Some((false, _)) => self.request(Enable, &RIGHT_TARGETS).await?,
                Some((true, _)) => {
                    if self.status(member).await?.is_some_and(is_ready) {
                        return Ok(true);
                    }
                }
            }
            SimRuntime::sleep(POLL).await;
        }
        Ok(false)
    }
}

/// Gives the member the older or the newer version, and restarts it gracefully if it ran the other one.
async fn restart(run: &RunContext, cluster: &Cluster, member: NodeId, is_older: bool) {
    if !cluster.set_older(member, is_older) || !run.world.is_alive(member) {
        return;
    }
    run.checks().on_node_health(run.world.now_ns(), member.0, false);
    run.checks().on_stop(member.0);
    let deaths = run.world.deaths().len();
    cluster.stop(member);
    let until_ns = end_of_patience(run);
    while run.world.deaths().len() == deaths || cluster.node(member).is_none() {
        if run.world.now_ns() >= until_ns || run.is_over() {
            break;
        }
        SimRuntime::sleep(POLL).await;
    }
    run.checks().on_node_health(run.world.now_ns(), member.0, true);
}

fn end_of_patience(run: &RunContext) -> u64 {
    run.world.now_ns() + PATIENCE.as_nanos() as u64
}
