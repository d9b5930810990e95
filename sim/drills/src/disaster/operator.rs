//! The operator's tools, which all runbooks use.

use std::fmt::Display;

use sim_check::{Checked, Violation, violation};
use sim_workloads::cluster::Cluster;
use sim_workloads::counters::Counter;
use sim_workloads::run_context::RunContext;
use sim_world::rng::RandomStream;
use sim_world::{Cause, Files, NodeId, World};

use super::console::{Console, Mishap, Output};

/// A command does what the documentation says, and its output is true.
pub const RUNBOOK: &str = "cluster:runbook";
/// A mistake of the operator is refused or harmless.
pub const MISTAKE: &str = "cluster:mistake-refused";

pub struct Operator {
    pub world: World,
    pub cluster: Cluster,
    pub console: Console,
    pub random: RandomStream,
    /// The run whose data is restored. Its world may have ended.
    pub run: RunContext,
    /// The invariant that a wrong restored state violates.
    pub invariant: &'static str,
}

impl Operator {
    pub fn new(run: &RunContext, cluster: &Cluster, invariant: &'static str) -> Operator {
        let world = cluster.host(NodeId::SUPERVISOR).world;
        let (console, random) =
            (Console::new(cluster.host(world.add_node("console"))), world.stream("runbook", 0));
        Operator { world, cluster: cluster.clone(), console, random, run: run.clone(), invariant }
    }

    /// One of `items`, which must not be empty.
    pub fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        self.random.pick(items).expect("there is a choice").clone()
    }

    pub fn any_member(&mut self) -> NodeId {
        self.pick(&self.cluster.members.clone())
    }

    /// Runs a command that must succeed.
    pub async fn succeed(&self, command: &str, files: &Files) -> Result<Output, Violation> {
        self.console.run(command, files, Mishap::None).await.expect_success(RUNBOOK)
    }

    /// Runs a command with a mistake. It must fail with a message, and change nothing.
    pub async fn refuse(&self, mistake: impl Display, command: &str, files: &Files) -> Checked {
        self.refusal(mistake, command, files).await.map(drop)
    }

    /// The same, with `reason` in the message.
    pub async fn refuse_because(&self, reason: &str, command: &str, files: &Files) -> Checked {
        self.refusal(format!("the error {reason:?}"), command, files).await?.expect(reason)
    }

    async fn refusal(
        &self,
        mistake: impl Display,
        command: &str,
        files: &Files,
    ) -> Result<Output, Violation> {
        let output = self.console.run(command, files, Mishap::None).await;
        if output.code != Some(1) || output.text.is_empty() {
            violation!(MISTAKE, "in spite of {mistake}, {output}");
        }
        if output.files != *files {
            violation!(MISTAKE, "a command changed files although it refused {mistake}: {output}");
        }
        self.run.count(Counter::MistakesRefused, 1);
        Ok(output)
    }

    /// Switches the members' machines off, and ends the faults of their disks.
    pub fn reset_machines(&self) {
        for node in &self.cluster.members {
            self.world.power_cut(*node);
            self.world.disk(*node).end_faults();
        }
    }

    /// Flips a bit in `file`, or cuts it off.
    pub fn damage(&mut self, file: &mut Vec<u8>) {
        let at = self.random.below(file.len() as u64) as usize;
        match self.random.below(4) {
            0 => file.truncate(at),
            _ => file[at] ^= 1 << self.random.below(8),
        }
    }

    pub fn check_panics(&self) -> Checked {
        for death in self.world.deaths() {
            if let Cause::Panicked(text) = death.cause {
                violation!("cluster:no-panic", "{} panicked: {text}", self.world.name(death.node));
            }
        }
        Ok(())
    }
}
