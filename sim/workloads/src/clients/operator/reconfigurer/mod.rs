//! An operator who changes the membership by the runbooks of docs/operate/members.md, in any order and with the usual
//! mistakes. [`Membership`] judges every response. At the end each machine is a voter again.

mod machines;
mod mistakes;
mod requests;

use std::collections::{BTreeMap, BTreeSet};

use sim_check::membership::{Change, Entry, Membership, Rules, member_id};
use sim_check::{Checked, Violation};
use sim_world::NodeId;
use sim_world::rng::RandomStream;

use super::pause;
use crate::cluster::{Cluster, PEER_PORT, certificates};
use crate::run_context::RunContext;

/// The cluster's only operator.
pub struct Reconfigurer {
    run: RunContext,
    cluster: Cluster,
    /// The operator's machine.
    node: NodeId,
    random: RandomStream,
    rules: Rules,
    model: Membership,
    /// The member that was started on each machine. Other machines have an empty disk.
    installed: BTreeMap<NodeId, u64>,
    /// The machines that the checks of availability do not count on.
    impaired: BTreeSet<NodeId>,
}

/// Changes the membership until the run is over.
pub async fn run(context: RunContext, node: NodeId, cluster: Cluster) {
    let checked = Reconfigurer::new(&context, node, cluster).work().await;
    context.judge(checked);
}

impl Reconfigurer {
    pub fn new(run: &RunContext, node: NodeId, cluster: Cluster) -> Self {
        let flag = |name| cluster.flag(run.members[0], name);
        let rules = Rules {
            is_strict: flag("strict-reconfig-check").is_none_or(|value| value != "false"),
            max_learners: flag("max-learners").and_then(|value| value.parse().ok()).unwrap_or(1),
        };
        let token = flag("initial-cluster-token").unwrap_or_else(|| "etcd-cluster".to_owned());
        let urls = |node: &NodeId| vec![certificates::address(&run.world, *node, PEER_PORT)];
        let installed: BTreeMap<_, _> =
            run.members.iter().map(|it| (*it, member_id(&urls(it), &token))).collect();
        let list = installed.iter().map(|(node, id)| (*id, Entry { urls: urls(node), is_learner: false }));
        let mut model = Membership::new(rules, list.collect());
        for node in &run.members {
            model.advertises(0, node.0, &cluster.client_urls(*node));
        }
        Reconfigurer {
            run: run.clone(),
            cluster,
            node,
            random: RandomStream::new(run.world.seed(), "reconfigurer", node.0, 0, 0),
            rules,
            model,
            installed,
            impaired: BTreeSet::new(),
        }
    }

    async fn work(&mut self) -> Checked {
        // A restart makes a member unhealthy for five seconds, which rules out most changes. So some seeds have few.
        let restart_percent = self.random.log_uniform(1, 7);
        while !self.run.is_over() {
            pause(self.random.below(250)).await;
            if self.random.below(100) < restart_percent {
                self.restart_any().await?;
            } else {
                self.step().await?;
            }
        }
        while !self.is_complete() {
            pause(50).await;
            self.repair().await?;
        }
        self.report_health(None);
        Ok(())
    }

    async fn step(&mut self) -> Checked {
        let change = match self.random.below(40) {
            0..12 => self.draw_mistake(),
            12..15 => return self.probe_role().await,
            15..30 => return self.repair().await,
            30..34 => Change::Add { urls: self.spare_urls(), is_learner: self.random.coin() },
            34..36 => Change::MoveLeader(self.any_member()),
            36..38 => Change::Promote(self.any_member()),
            _ => {
                let id = self.any_member();
                return self.remove(id).await;
            }
        };
        self.request(change).await.map(drop)
    }

    /// Takes one step towards a cluster in which each machine is a voter, and nobody else.
    async fn repair(&mut self) -> Checked {
        let mut members = self.model.list().iter();
        let spare = members.find(|(_, entry)| self.machine_of(entry).is_none()).map(|(id, _)| *id);
        if let Some(id) = spare.filter(|_| self.random.below(3) == 0) {
            return self.remove(id).await;
        }
        let lacking: Vec<NodeId> =
            self.run.members.iter().copied().filter(|it| !self.is_voter(*it)).collect();
        let Some(node) = self.random.pick(&lacking).copied() else { return Ok(()) };
        let is_careless = !self.run.is_over() && self.random.below(4) == 0;
        let change = match self.member_on(node) {
            None if is_careless && self.random.below(4) == 0 => return self.join_wrongly(node).await,
            None => Change::Add { urls: self.draw_urls(node), is_learner: self.random.coin() },
            Some(_) if !self.installed.contains_key(&node) && is_careless => {
                return self.join_wrongly(node).await;
            }
            Some(id) if !self.installed.contains_key(&node) => return self.join(node, id).await,
            Some(id) if is_careless => return self.promote_lagging(node, id).await,
            Some(id) => Change::Promote(id),
        };
        self.request(change).await.map(drop)
    }

    async fn remove(&mut self, id: u64) -> Checked {
        let before = self.run.circumstances();
        let has_heir =
            self.model.list().keys().any(|other| *other != id && before.counts_vote(*other, *other));
        // Without the strict check nothing keeps an operator from destroying the cluster.
        if !(has_heir || self.rules.is_strict) || !self.request(Change::Remove(id)).await? {
            return Ok(());
        }
        let Some(node) = self.machine_with(id) else { return Ok(()) };
        if before.is_reachable_since(id, before.now_ns) && self.random.coin() {
            self.expect_exit(node, id).await?;
        }
        self.wipe(node);
        Ok(())
    }

    /// Adds a learner at `url` that is never started, unless the cluster refuses it. Returns its id.
    pub async fn add_learner(&mut self, url: &str) -> Result<Option<u64>, Violation> {
        self.request(Change::Add { urls: vec![url.to_owned()], is_learner: true }).await?;
        Ok(self.model.list().iter().find(|(_, entry)| entry.urls == [url]).map(|(id, _)| *id))
    }

    fn any_member(&mut self) -> u64 {
        let ids: Vec<u64> = self.model.list().keys().copied().collect();
        self.random.pick(&ids).copied().unwrap_or(0)
    }

    /// The machine that the URLs of a member name. `None` for a spare member, which has none.
    fn machine_of(&self, entry: &Entry) -> Option<NodeId> {
        self.run.members.iter().copied().find(|node| entry.urls[0].contains(&format!("/{}:", node.ip())))
    }

    /// The machine on which the member was started.
    fn machine_with(&self, id: u64) -> Option<NodeId> {
        self.installed.iter().find(|(_, installed)| **installed == id).map(|(node, _)| *node)
    }

    /// The listed member whose URLs name the machine.
    fn member_on(&self, node: NodeId) -> Option<u64> {
        self.model.list().iter().find(|(_, entry)| self.machine_of(entry) == Some(node)).map(|(id, _)| *id)
    }

    fn is_voter(&self, node: NodeId) -> bool {
        self.installed
            .get(&node)
            .and_then(|id| self.model.list().get(id))
            .is_some_and(|entry| !entry.is_learner)
    }

    fn is_complete(&self) -> bool {
        let machines = &self.run.members;
        self.model.list().len() == machines.len() && machines.iter().all(|node| self.is_voter(*node))
    }

    /// Tells the checks which machines are no voters, or may cease to be as `leaving`.
    fn report_health(&mut self, leaving: Option<NodeId>) {
        let now = self.run.circumstances();
        for node in self.run.members.clone() {
            // A report of health during a fault would hide that fault.
            let is_pending = self.impaired.contains(&node)
                && !self.run.is_over()
                && !self
                    .installed
                    .get(&node)
                    .is_some_and(|id| now.counts_vote(*id, *id) && now.is_quiet_since(now.now_ns));
            let is_healthy = self.is_voter(node) && !is_pending && leaving != Some(node);
            let is_news = if is_healthy { self.impaired.remove(&node) } else { self.impaired.insert(node) };
            if is_news {
                self.run.checks().on_node_health(now.now_ns, node.0, is_healthy);
            }
        }
    }
}
