//! The takeover of a running cluster by a careless operator, under faults.

use std::collections::BTreeSet;
use std::time::Duration;

use sim_check::{Checked, Violation, violation};
use sim_workloads::cluster::flags::initial_cluster;
use sim_world::rng::Latency;
use sim_world::{Cause, DiskFaults, NodeId};

use super::etcd::{Entry, members_after};
use super::files::member_id;
use super::machines::Machines;
use super::server::ECHO;
use super::{ABORT_FLAG, FLAG, STAGED, TAKEOVER};
use crate::disaster::console::in_folder;
use crate::disaster::operator::Operator;

/// One log is chosen, and etcd commits nothing beyond it.
pub(super) const ONE_SYSTEM: &str = "cluster:one-system";

impl Machines {
    /// The log that was chosen, if a disk has the decision.
    pub(super) fn chosen(&self) -> Option<&[Entry]> {
        let decision = self
            .written
            .iter()
            .map(|node| self.record(*node)["stage"]["done"].take())
            .find(|it| it.is_object())?;
        let (_, proposer) =
            self.etcd.replicas.iter().find(|(node, _)| decision["proposer"] == member_id(**node))?;
        Some(&proposer.log)
    }

    pub(super) fn check_one_system(&self) -> Checked {
        let attempt = |node: &NodeId| self.record(*node)["stage"]["done"]["attempt"].as_u64();
        let attempts: BTreeSet<u64> = self.written.iter().filter_map(attempt).collect();
        if attempts.len() > 1 {
            violation!(ONE_SYSTEM, "{} logs were chosen", attempts.len());
        }
        let acknowledged = &self.etcd.acknowledged;
        if let Some(log) = self.chosen().filter(|log| !log.starts_with(acknowledged)) {
            let shared = log.iter().zip(acknowledged).take_while(|(one, other)| one == other).count();
            violation!(
                ONE_SYSTEM,
                "etcd has acknowledged {} entries, and the chosen log has {shared} of them",
                acknowledged.len()
            );
        }
        Ok(())
    }

    /// Members in the middle of the switch.
    fn undecided(&self) -> Vec<NodeId> {
        let is_undecided = |node: &NodeId| {
            (self.is_barred(*node) || self.has_ended_etcd(*node))
                && !self.record(*node)["stage"]["done"].is_object()
        };
        self.written.iter().copied().filter(is_undecided).collect()
    }
}

impl Operator {
    /// Returns the chosen log once all its members serve.
    pub(super) async fn roll_out(&mut self, machines: &mut Machines) -> Result<Vec<Entry>, Violation> {
        let (founders, all): (Vec<NodeId>, _) =
            (machines.etcd.replicas.keys().copied().collect(), self.cluster.members.clone());
        for node in &founders {
            machines.start_etcd(*node).await;
            // So they have to hear of added members.
            self.cluster.set_flag(*node, "initial-cluster", &initial_cluster(&self.world, &founders));
        }
        while machines.etcd.replicas.values().any(|replica| replica.commit <= founders.len()) {
            machines.run_etcd(20, u64::MAX);
        }
        self.try_first_member(machines, &founders).await?;
        let (changes_in, sync_us) = (self.pick(&[1, 1, 3, u64::MAX]), self.pick(&[2_000, 20_000]));
        for _ in 0..self.pick(&[0, 10]) {
            machines.run_etcd(10, changes_in);
            for node in machines.etcd.replicas.keys().copied().collect::<Vec<_>>() {
                if !machines.runs_etcd(node) {
                    machines.start_etcd(node).await;
                }
            }
        }
        for node in &all {
            let sync = Latency::uniform_us(100, sync_us);
            self.world.disk(*node).set_faults(DiskFaults { sync, ..DiskFaults::default() });
        }
        for _ in 0..150 {
            if machines.chosen().is_none() && machines.undecided().is_empty() && self.random.below(6) == 0 {
                self.replace_the_rest(machines, changes_in).await;
            }
            self.disturb(machines).await;
            machines.run_etcd(self.random.below(30), changes_in);
            self.wait_for_the_switch(machines).await;
            machines.check_one_system()?;
            if machines.chosen().is_some() && self.random.below(8) == 0 {
                break;
            }
        }
        self.finish(machines).await
    }

    /// Checks etcd, forgets the flag, replaces one member, and goes back.
    async fn try_first_member(&mut self, machines: &mut Machines, founders: &[NodeId]) -> Checked {
        let node = self.pick(founders);
        machines.stop(node).await;
        let directory = self.world.disk(node).synced_files();
        self.refuse_start("etcd's directory without the flag", node, &directory).await?;
        self.cluster.members.iter().for_each(|node| self.cluster.set_flag(*node, FLAG, "true"));
        machines.start_etched(node).await;
        if !self.eventually(|| self.cluster.is_ready(node)).await
            || self.ask(node, "once\n").await != format!("{ECHO}once\n")
        {
            violation!(TAKEOVER, "{node} does not run etcd for its clients");
        }
        let status = self.monitor(node, "/takeover").await;
        let mut files = self.world.disk(node).synced_files();
        if !files.contains_key(&format!("{STAGED}checkpoint/incoming")) {
            violation!(TAKEOVER, "{node} is ready without the tables of its rehearsal: {:?}", files.keys());
        }
        files.retain(|path, _| !path.starts_with(STAGED));
        if !status.contains("hosting") || files != directory {
            violation!(
                TAKEOVER,
                "{node} has changed etcd's files, or does not say that it runs etcd: {status}"
            );
        }
        machines.start_etcd(node).await;
        let command = format!("preflight --data-dir={}", self.console.path("etcd"));
        self.succeed(&command, &in_folder("etcd", &directory)).await?.expect("can run until the switch")
    }

    /// Replaces the members that do not run Etched, and waits for a while, but no longer than until the switch begins.
    async fn replace_the_rest(&mut self, machines: &mut Machines, changes_in: u64) {
        self.heal();
        for node in machines.etcd.replicas.keys().copied().collect::<Vec<_>>() {
            if !machines.hosts_etcd(node) {
                self.cluster.unset_flag(node, ABORT_FLAG);
                machines.start_etched(node).await;
            }
        }
        for step in 0..300 {
            self.world.sleep(Duration::from_millis(10)).await;
            if machines.written.iter().any(|node| machines.has_ended_etcd(*node)) {
                return;
            }
            if step % 10 == 0 {
                machines.run_etcd(3, changes_in.saturating_mul(10));
            }
        }
    }

    /// Waits for a while, but no longer than until a member has ended or barred etcd, or has written a record.
    async fn wait_for_the_switch(&mut self, machines: &Machines) {
        let stages = || {
            machines
                .written
                .iter()
                .map(|node| {
                    (machines.is_barred(*node), machines.has_ended_etcd(*node), machines.record(*node))
                })
                .collect::<Vec<_>>()
        };
        let (before, end_ns) = (stages(), self.world.now_ns() + self.random.log_uniform(5, 800) * 1_000_000);
        while self.world.now_ns() < end_ns && stages() == before {
            self.world.sleep(Duration::from_millis(5)).await;
        }
        self.world.sleep(Duration::from_millis(self.random.log_uniform(1, 120))).await;
    }

    /// One step of the operator, or one fault. Both prefer the members that are in the middle of the switch.
    async fn disturb(&mut self, machines: &mut Machines) {
        let (all, undecided): (Vec<NodeId>, _) =
            (machines.etcd.replicas.keys().copied().collect(), machines.undecided());
        let is_switching = !undecided.is_empty() && self.random.below(4) > 0;
        let node = self.pick(if is_switching { &undecided } else { &all });
        let (runs_etcd, is_down) = (machines.runs_etcd(node), !self.world.is_alive(node));
        match self.random.below(10) {
            0..=4 if is_down && !machines.is_barred(node) => machines.start_etcd(node).await,
            0..=3 if runs_etcd => machines.start_etched(node).await,
            _ if runs_etcd => {}
            _ if is_down => {
                self.cluster.set_flag(node, ABORT_FLAG, &(self.random.below(3) == 0).to_string());
                machines.start_etched(node).await;
            }
            0..=3 => machines.start_etcd(node).await,
            4 => self.world.power_cut(node),
            5 => self.world.disk(node).cut_after(self.random.log_uniform(1, 300)),
            6 | 7 if is_switching => self
                .world
                .net()
                .partition(&[node], &all.into_iter().filter(|it| *it != node).collect::<Vec<_>>()),
            8 if is_switching => self.world.pause(node),
            _ if self.random.below(3) == 0 => self.heal(),
            _ => {}
        }
    }

    fn heal(&self) {
        self.world.net().heal();
        self.cluster
            .members
            .iter()
            .filter(|node| self.world.is_paused(**node))
            .for_each(|node| self.world.resume(*node));
    }

    /// Replaces all members that are left.
    pub(super) async fn finish(&mut self, machines: &mut Machines) -> Result<Vec<Entry>, Violation> {
        self.heal();
        for node in machines.etcd.replicas.keys().copied().collect::<Vec<_>>() {
            self.cluster.unset_flag(node, ABORT_FLAG);
            self.cluster.set_flag(
                node,
                "initial-cluster",
                &initial_cluster(&self.world, &self.cluster.members),
            );
            machines.start_etched(node).await;
            machines.run_etcd(10, u64::MAX);
        }
        let members = |machines: &Machines| match machines.chosen() {
            Some(log) => members_after(log).into_keys().collect(),
            None => machines.written.iter().copied().collect(),
        };
        self.await_service(machines, members).await?;
        for death in self.world.deaths() {
            if matches!(&death.cause, Cause::Crashed(reason) if reason.contains("although it was fenced")) {
                violation!(TAKEOVER, "{} has shown a log that it did not keep", death.node);
            }
        }
        Ok(machines.chosen().expect("its members serve").to_vec())
    }
}
