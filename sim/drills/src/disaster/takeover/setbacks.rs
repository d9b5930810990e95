//! A switch that does not go as planned: its proposer is lost, it is aborted, or it is the cluster's second one.

use std::time::Duration;

use serde_json::Value;
use sim_check::{Checked, Violation, violation};
use sim_workloads::cluster::PEER_PORT;
use sim_world::{Files, NodeId};

use super::etcd::{Entry, store_after};
use super::files::member_id;
use super::machines::Machines;
use super::rollout::ONE_SYSTEM;
use super::store::Store;
use super::{ABORT_FLAG, STATE, TAKEOVER, compare};
use crate::disaster::console::{Mishap, in_folder};
use crate::disaster::new_directory::NEW;
use crate::disaster::operator::Operator;

const CLUSTER_STATE: &str = "initial-cluster-state";

/// How far a member's record has come: 1 for a provisional endorsement, 2 for a binding one, and 3 for the decision.
fn progress(record: &Value) -> u64 {
    match record["is_provisional"].as_bool() {
        None => 0,
        Some(true) => 1,
        Some(false) => 2 + u64::from(record["stage"]["done"].is_object()),
    }
}

impl Operator {
    pub async fn suffer_takeover_setbacks(&mut self) -> Checked {
        let size = self.pick(&[3, 3, 3, 5]);
        let Some(founders) = self.cluster.members.get(..size).map(<[_]>::to_vec) else { return Ok(()) };
        self.lose_proposer(&founders).await?;
        let first = self.abort_in_any_order(&founders).await?;
        self.take_over_again(&first, &founders).await
    }

    fn shuffled(&mut self, nodes: &[NodeId]) -> Vec<NodeId> {
        let mut nodes = nodes.to_vec();
        nodes.sort_by_cached_key(|_| self.random.word());
        nodes
    }

    /// Replaces all members, and returns the proposer at some moment of the switch.
    async fn begin_switch(
        &mut self,
        machines: &mut Machines,
        founders: &[NodeId],
    ) -> Result<NodeId, Violation> {
        for node in &self.shuffled(founders) {
            machines.run_etcd(self.random.between(20, 80), u64::MAX);
            machines.start_etched(*node).await;
        }
        let goal = self.pick(&[1, 1, 2, 2, 3]);
        for _ in 0..10_000 {
            self.world.sleep(Duration::from_millis(3)).await;
            let Some(record) = founders.iter().map(|it| machines.record(*it)).find(|it| progress(it) >= goal)
            else {
                continue;
            };
            self.world.sleep(Duration::from_millis(self.random.log_uniform(1, 50 * goal * goal))).await;
            let names = |node: &&NodeId| {
                ["endorsing", "done"]
                    .iter()
                    .any(|stage| record["stage"][stage]["proposer"] == member_id(**node))
            };
            return Ok(*founders.iter().find(names).expect("a founder proposes"));
        }
        violation!(TAKEOVER, "all members run Etched, but the switch does not reach step {goal}");
    }

    /// The members that serve have the chosen log, and no other was chosen.
    fn check_chosen(&self, machines: &Machines) -> Checked {
        machines.check_one_system()?;
        let expected = store_after(&machines.first, machines.chosen().expect("its members serve"));
        machines.written.iter().try_for_each(|node| {
            compare(&expected, &self.cluster.node(*node).expect("it serves").inspect(), &node.to_string())
        })
    }

    /// The others finish or run etcd again by themselves, unless they are bound. Otherwise one command does.
    async fn lose_proposer(&mut self, founders: &[NodeId]) -> Checked {
        let mut machines = self.start_etcd_anew(founders).await;
        let proposer = self.begin_switch(&mut machines, founders).await?;
        self.world.power_cut(proposer);
        self.world.sleep(Duration::from_millis(500)).await;
        let others: Vec<NodeId> = founders.iter().copied().filter(|node| *node != proposer).collect();
        let is_bound = others.iter().any(|node| progress(&machines.record(*node)) > 1);
        let serve = || {
            others.iter().all(|node| self.has_switched(*node))
                || 2 * others.iter().filter(|node| machines.hosts_etcd(**node)).count() > founders.len()
        };
        let are_ready = self.eventually(serve).await;
        if !are_ready && !is_bound {
            violation!(TAKEOVER, "the others wait for {proposer}, which was lost before it could decide");
        }
        if !are_ready {
            self.migrate_survivors(&mut machines, &others).await?;
        }
        // It may not be lost after all.
        self.await_service(&mut machines, |_| founders.to_vec()).await?;
        self.check_chosen(&machines)
    }

    async fn migrate_survivors(&mut self, machines: &mut Machines, nodes: &[NodeId]) -> Checked {
        let holder = nodes
            .iter()
            .find(|node| self.cluster.node(**node).is_some_and(|it| !it.inspect().members().is_empty()));
        if let Some(holder) = holder {
            self.check_doubts(machines, *holder, nodes).await?;
        }
        for node in nodes {
            machines.stop(*node).await;
            self.world.power_cut(*node);
        }
        let directory = |node: &NodeId| in_folder(node, &self.world.disk(*node).durable_files());
        let files: Files = nodes.iter().flat_map(directory).collect();
        let paths: Vec<String> = self.shuffled(nodes).iter().map(|node| self.console.path(node)).collect();
        let command = format!("migrate {} --data-dir={}", paths.join(" "), self.console.path(NEW));
        if holder.is_some() {
            return self.console.run(&command, &files, Mishap::None).await.expect("of a completed takeover");
        }
        let output = self.succeed(&command, &files).await?;
        output.expect("has every acknowledged write")?;
        let view =
            self.console.load(&output.folder(NEW)).await.map_err(|error| Violation::new(STATE, error))?;
        let logs = nodes.iter().map(|node| &machines.etcd.replicas[node].log);
        let newest: &[Entry] =
            logs.max_by_key(|log| (log.last().map(|it| it.term), log.len())).expect("a log");
        assert!(
            newest.starts_with(&machines.etcd.acknowledged),
            "a majority has all that etcd has committed"
        );
        compare(
            &Store { has_alarm: false, ..store_after(&machines.first, newest) },
            &view,
            "the migrated member",
        )
    }

    /// `holder` has the new cluster's data. A member may stay out only if it cannot tell that this is its history.
    async fn check_doubts(&self, machines: &Machines, holder: NodeId, nodes: &[NodeId]) -> Checked {
        let decided = machines.record(holder)["stage"]["done"]["sample"].take();
        let waiting: Vec<&NodeId> = nodes.iter().filter(|it| progress(&machines.record(**it)) < 3).collect();
        let mut is_in_doubt = !waiting.is_empty();
        for node in waiting {
            let page = self.ask_at(node.address(PEER_PORT), "GET /takeover HTTP/1.0\r\n\r\n").await;
            let status: Value =
                serde_json::from_str(page.rsplit('\n').next().unwrap_or("")).unwrap_or_default();
            let sample = status["sample"].as_object();
            is_in_doubt &= sample.is_some_and(|own| own.keys().all(|index| decided[index].is_null()));
        }
        if !is_in_doubt {
            violation!(TAKEOVER, "{holder} has the data, but the others do not serve with it");
        }
        Ok(())
    }

    /// Each member goes back to etcd as soon as it may. Then the takeover is repeated, or finished if it was too late.
    async fn abort_in_any_order(&mut self, founders: &[NodeId]) -> Result<Machines, Violation> {
        let mut machines = self.start_etcd_anew(founders).await;
        self.begin_switch(&mut machines, founders).await?;
        if self.random.below(4) > 0 {
            founders.iter().for_each(|node| self.world.kill(*node));
        }
        let order = self.shuffled(founders);
        // An endorser that comes before its proposer needs a second turn.
        for node in order.iter().chain(&order) {
            if !machines.runs_etcd(*node) {
                self.cluster.set_flag(*node, ABORT_FLAG, "true");
                machines.start_etched(*node).await;
                self.world.sleep(Duration::from_secs(2)).await;
                machines.start_etcd(*node).await;
                machines.run_etcd(20, u64::MAX);
            }
        }
        let barred: Vec<&NodeId> = founders.iter().filter(|node| !machines.runs_etcd(**node)).collect();
        if machines.chosen().is_none() && !barred.is_empty() {
            violation!(TAKEOVER, "after an abort in the order {order:?}, etcd cannot start on {barred:?}");
        }
        self.finish(&mut machines).await?;
        self.check_chosen(&machines).map(|()| machines)
    }

    /// After a return to etcd, which keeps all ids, one member comes up on its directory from the `first` takeover.
    async fn take_over_again(&mut self, first: &Machines, founders: &[NodeId]) -> Checked {
        let order = self.shuffled(founders);
        let (left, restored) = (order[0], &order[1..]);
        let earlier = first.record(left)["stage"]["done"]["attempt"].take();
        let mut machines = self.restore_etcd(founders, restored, 1).await;
        machines.run_etcd(self.random.below(100), u64::MAX);
        self.world.boot(left);
        self.eventually(|| self.cluster.node(left).is_some()).await;
        // It reads its decision from the disk once it is open.
        self.world.sleep(Duration::from_secs(1)).await;
        let directory = in_folder("etcd", &self.world.disk(restored[0]).synced_files());
        let command = format!("preflight --data-dir={}", self.console.path("etcd"));
        self.refuse_because("left from an earlier cluster", &command, &directory).await?;
        let state = self.pick(&["new", "existing"]);
        for node in restored {
            self.cluster.set_flag(*node, CLUSTER_STATE, state);
            machines.start_etched(*node).await;
            self.world.sleep(Duration::from_millis(self.random.log_uniform(100, 2000))).await;
            machines.run_etcd(20, u64::MAX);
        }
        let served = self.await_service(&mut machines, |_| restored.to_vec()).await;
        restored.iter().for_each(|node| self.cluster.unset_flag(*node, CLUSTER_STATE));
        if restored.iter().any(|node| machines.record(*node)["stage"]["done"]["attempt"] == earlier) {
            violation!(
                ONE_SYSTEM,
                "a second takeover has adopted the decision that {left} has from the first"
            );
        }
        served.and_then(|()| self.check_chosen(&machines))
    }
}
