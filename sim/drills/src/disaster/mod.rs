//! Disasters, and the operator who follows their runbooks (docs/operate/recover.md) with the real `etched util` commands.
//!
//! A run with a runbook has three parts, each in a world of its own:
//!
//! 1. An ordinary run, which ends as one machine after the other loses power. It leaves [`Remains`].
//! 2. The [`Operator`] follows the runbook, makes mistakes, and checks each result against the model.
//! 3. Another ordinary run, whose cluster and checks begin with the operator's [`Handover`].

mod backup;
mod bucket;
pub(crate) mod console;
mod damaged_log;
mod dumps;
mod etcd_log;
mod foreign;
mod format_1;
mod from_etcd;
mod handover;
mod logged_requests;
mod new_directory;
mod operator;
mod quorum_loss;
mod snapshot;
mod takeover;
mod wrong_starts;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sim_check::Violation;
use sim_workloads::cluster::Cluster;
use sim_workloads::cluster::backup::BackupCopy;
use sim_workloads::faults::TimedFault;
use sim_workloads::run_context::RunContext;
use sim_workloads::scenario::runbook::Runbook;
use sim_world::rng::RandomStream;
use sim_world::{Files, NodeId};

pub use backup::check_final_backup;
pub use handover::Handover;
use operator::Operator;

const FORCE: &str = "force-new-cluster";

/// Power cuts of all members shortly before `end_ms`, so that the logs differ and have uncommitted entries. In
/// some seeds a deposed leader has the longest log, because its successor has only just been elected.
pub fn last_faults(seed: u64, members: u32, end_ms: u64) -> Vec<TimedFault> {
    let mut random = RandomStream::new(seed, "disaster", 0, 0, 0);
    let timed = |before_ms: u64, fault: Value| {
        let fault = serde_json::from_value(fault).expect("a known fault");
        TimedFault { at_ms: end_ms.saturating_sub(before_ms), for_ms: 60_000, fault }
    };
    let cut = |member| timed(random.below(1200), json!({ "power_cut": { "member": member } }));
    let mut faults: Vec<TimedFault> = (1..=members).map(cut).collect();
    if random.below(3) == 0 {
        faults.push(timed(2600, json!({ "isolate": { "member": 0 } })));
        faults.push(timed(2300, json!({ "ambush": { "strike": "power_cut_all", "event": "acknowledged" } })));
    }
    faults
}

/// What is left of a cluster.
pub struct Remains {
    /// The run that has ended, with the model and the saved snapshots.
    pub run: RunContext,
    disks: BTreeMap<NodeId, Files>,
    backup: Option<BackupCopy>,
}

impl Remains {
    /// Cuts the power of all members.
    pub fn of(run: &RunContext, cluster: &Cluster) -> Remains {
        cluster.members.iter().for_each(|node| run.world.power_cut(*node));
        let disks = cluster.members.iter().map(|node| (*node, run.world.disk(*node).durable_files()));
        Remains { run: run.clone(), disks: disks.collect(), backup: cluster.backup().map(|it| it.copy()) }
    }

    /// Follows `runbook` on the idle machines of `cluster`. `None` if there is nothing to go on with, such as no snapshot.
    pub async fn follow(&self, runbook: Runbook, cluster: &Cluster) -> Result<Option<Handover>, Violation> {
        let mut operator = Operator::new(&self.run, cluster, "kv:restore");
        let handover = match runbook {
            Runbook::RestoreSnapshot => operator.restore_snapshot(self).await?,
            Runbook::RestoreBackup => operator.restore_backup(self).await?,
            Runbook::Recover => operator.recover(self).await?,
            Runbook::ForceNewCluster => operator.force_new_cluster(self).await?,
            Runbook::StartEmpty => Handover::empty(self),
            Runbook::TakeOverEtcd => operator.take_over_etcd().await.map(|()| None)?,
            Runbook::UpgradeFormat1 => operator.upgrade_format_1().await.map(|()| None)?,
        };
        match runbook {
            Runbook::RestoreSnapshot => operator.read_foreign_files().await?,
            Runbook::RestoreBackup | Runbook::StartEmpty => operator.misconfigure_bucket(self).await?,
            Runbook::Recover | Runbook::ForceNewCluster => {
                operator.dump_requests().await?;
                operator.misconfigure_bucket(self).await?;
            }
            Runbook::TakeOverEtcd => {
                operator.suffer_takeover_setbacks().await?;
                operator.make_takeover_mistakes().await?;
                operator.read_foreign_files().await?;
            }
            Runbook::UpgradeFormat1 => {}
        }
        operator.check_panics().map(|()| handover)
    }
}
