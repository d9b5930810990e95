//! An operator who does not follow the manual (docs/simulate/careless.md).
//!
//! The seed draws a deployment, and the plan lists the mistakes. Each mistake becomes a list of steps, between which a
//! supervisor restarts the members and a client writes through each of them. The checks use only what a user can see:
//! responses, files and the output of commands. A member may always refuse to start.

mod backup;
mod client;
mod deployment;
mod health;
pub mod history;
mod journal;
mod judge;
mod machine;
mod mistakes;
mod runbooks;
mod secrets;
mod settings;
mod site;
mod steps;
mod strangers;
mod volumes;

use std::time::Duration;

use sim_check::{Checked, Violation};
use sim_workloads::scenario::mistake::Mistake;
use sim_world::{Cause, Death, World};

pub use journal::Report;
pub use site::Site;

const RECOVERABLE: &str = "kv:write-recoverable";
const UNIQUE_REVISION: &str = "kv:unique-revision";
const SECRET_KEPT: &str = "auth:secret-kept";
const HEALTHY_QUORUM: &str = "cluster:healthy-quorum";

impl Site {
    /// Installs a cluster, and makes the mistakes until one breaks an invariant.
    pub async fn operate(mut self, mistakes: Vec<Mistake>) -> Report {
        let (world, node, journal) = (self.world.clone(), self.node, self.journal.clone());
        let services = self.services.clone();
        world.start(node, async move {
            let checked = self.work_through(mistakes).await;
            self.journal.judge(checked);
        });
        while world.is_alive(node) {
            world.sleep(Duration::from_secs(1)).await;
        }
        services.clear();
        let mut report = journal.report();
        // A panic explains whatever else has gone wrong.
        report.violation = first_panic(&world).or(report.violation);
        report
    }

    async fn work_through(&mut self, mistakes: Vec<Mistake>) -> Checked {
        self.install().await?;
        for mistake in mistakes {
            self.make(mistake).await?;
        }
        self.judge_backup_progress().await?;
        self.judge_copies().await?;
        self.judge_recovery().await
    }
}

fn first_panic(world: &World) -> Option<Violation> {
    world.deaths().into_iter().find_map(|Death { node, cause, .. }| {
        let text = match cause {
            Cause::Panicked(text) => text,
            Cause::Crashed(reason) if reason.contains(" panicked") => reason,
            _ => return None,
        };
        Some(Violation::new("cluster:no-panic", format!("{} panicked: {text}", world.name(node))))
    })
}
