//! Members that are started with the wrong directory or a damaged one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::node::Node;
use etched::runtime::Net;
use sim_check::{Checked, Violation, violation};
use sim_workloads::cluster::CLIENT_PORT;
use sim_workloads::counters::Counter;
use sim_world::{Files, NodeId, SimRuntime, lock};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::dumps::read_log;
use super::operator::{MISTAKE, Operator, RUNBOOK};

/// Time in which idle members start and elect a leader.
const START_LIMIT_NS: u64 = 30_000_000_000;

impl Operator {
    /// Waits until `holds`, within a time limit.
    pub async fn eventually(&self, holds: impl Fn() -> bool) -> bool {
        let deadline_ns = self.world.now_ns() + START_LIMIT_NS;
        loop {
            self.world.sleep(Duration::from_millis(10)).await;
            if holds() || self.world.now_ns() > deadline_ns {
                return holds();
            }
        }
    }

    /// The response of the client port of `node`.
    pub async fn ask(&self, node: NodeId, request: &str) -> String {
        self.ask_at(node.address(CLIENT_PORT), request).await
    }

    pub async fn ask_at(&self, address: String, request: &str) -> String {
        let (client, response) = (self.world.add_node("client"), Arc::new(Mutex::new(String::new())));
        let (net, slot, request) = (self.world.net_of(client), response.clone(), request.to_owned());
        self.world.start(client, async move {
            let (Ok(mut stream), mut text) = (net.dial(&address).await, String::new()) else {
                return;
            };
            // The check sees what is missing.
            let _ = stream.write_all(request.as_bytes()).await;
            let _ = stream.read_to_string(&mut text).await;
            *lock(&slot) = text;
        });
        self.eventually(|| !self.world.is_alive(client)).await;
        lock(&response).clone()
    }

    /// Starts `node` with its usual flags. Errors: why it has exited instead.
    pub async fn start(&self, node: NodeId, directory: &Files) -> Result<Node<SimRuntime>, String> {
        self.world.disk(node).set_files(directory);
        self.world.boot(node);
        self.eventually(|| !self.world.is_alive(node) || self.cluster.node(node).is_some()).await;
        let death = || self.world.deaths().into_iter().rfind(|death| death.node == node);
        self.cluster.node(node).ok_or_else(|| format!("{:?}", death().map(|death| death.cause)))
    }

    /// The same for a start that must succeed.
    pub async fn must_start(&self, node: NodeId, directory: &Files) -> Result<Node<SimRuntime>, Violation> {
        let started = self.start(node, directory).await;
        started.map_err(|reason| Violation::new(RUNBOOK, format!("{node} does not start: {reason}")))
    }

    /// The member must exit, and leave the directory as it is.
    pub async fn refuse_start(&self, mistake: &str, node: NodeId, directory: &Files) -> Checked {
        let Err(reason) = self.start(node, directory).await else {
            violation!(MISTAKE, "{node} started with {mistake}");
        };
        self.world.kill(node);
        if self.world.disk(node).synced_files() != *directory {
            violation!(MISTAKE, "{node} changed {mistake} before it refused it: {reason}");
        }
        self.run.count(Counter::MistakesRefused, 1);
        Ok(())
    }

    /// Starts one member with the directory of another, and with parts of its own missing or damaged.
    pub async fn start_with_wrong_directories(&mut self, disks: &BTreeMap<NodeId, Files>) -> Checked {
        let owner = self.pick(&disks.keys().copied().collect::<Vec<_>>());
        let own = &disks[&owner];
        if let Some(other) = disks.keys().find(|other| **other != owner) {
            self.refuse_start(&format!("the directory of {owner}"), *other, own).await?;
        }
        let needs_checkpoint = read_log(own).purged().is_some();
        for part in ["identity", "wal", "checkpoint"].into_iter().take(2 + usize::from(needs_checkpoint)) {
            let mut directory = own.clone();
            directory.retain(|path, _| !path.starts_with(&format!("member/{part}")));
            self.refuse_start(&format!("a directory without its {part}"), owner, &directory).await?;
        }
        let mut directory = own.clone();
        if let Some(identity) = directory.get_mut("member/identity") {
            self.damage(identity);
            self.refuse_start("a damaged identity", owner, &directory).await?;
        }
        let mut directory = own.clone();
        directory.remove("member/checkpoint/manifest.copy");
        if let Some(checkpoint) = directory.get_mut("member/checkpoint/manifest").filter(|_| needs_checkpoint)
        {
            checkpoint.truncate(self.random.between(1, checkpoint.len() as u64 - 1) as usize);
            self.refuse_start("a truncated checkpoint", owner, &directory).await?;
        }
        Ok(())
    }

    /// Starts `stranger` with a `directory` of the old cluster, or with one that was restored from other data. The new
    /// cluster must elect a leader, whom the stranger never follows.
    pub async fn start_stranger(
        &self,
        disks: &BTreeMap<NodeId, Files>,
        stranger: NodeId,
        directory: &Files,
    ) -> Checked {
        let others: Vec<NodeId> = disks.keys().copied().filter(|node| *node != stranger).collect();
        if others.len() * 2 <= disks.len() {
            return Ok(());
        }
        let mut members = Vec::new();
        for node in &others {
            members.push((*node, self.must_start(*node, &disks[node]).await?));
        }
        // It may be refused at once.
        let started = self.start(stranger, directory).await.ok();
        let log_end = started.as_ref().map(Node::inspect_log_end);
        if !self
            .eventually(|| members.iter().all(|(node, open)| self.world.look(*node, || open.has_leader())))
            .await
        {
            violation!(MISTAKE, "the new cluster has no leader while {stranger} runs with other data");
        }
        self.world.sleep(Duration::from_millis(500)).await;
        let is_listed =
            members[0].1.inspect().members().iter().any(|member| member.name == stranger.to_string());
        let has_followed = self.cluster.node(stranger).is_some_and(|open| {
            let (status, header) = self.world.look(stranger, || open.inspect_status());
            ![0, header.member_id].contains(&status.leader) && Some(open.inspect_log_end()) != log_end
        });
        if is_listed || has_followed || others.iter().any(|node| !self.world.is_alive(*node)) {
            violation!(
                MISTAKE,
                "{stranger} has joined or stopped the new cluster, although it has other data"
            );
        }
        self.cluster.members.iter().for_each(|node| self.world.kill(*node));
        self.run.count(Counter::MistakesRefused, 1);
        Ok(())
    }
}
