//! The disasters that a scenario can end with.

use serde::{Deserialize, Serialize};

/// What the operator does after the disaster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Runbook {
    /// `etched util snapshot restore`.
    RestoreSnapshot,
    /// `etched util backup restore`.
    RestoreBackup,
    /// `etched util recover` over the directories that are left, one of which may have a damaged log.
    Recover,
    /// The same, but the newest member goes on with `--force-new-cluster`.
    ForceNewCluster,
    /// A mistake: all members start empty with their old flags. The backup of the lost cluster must survive that.
    StartEmpty,
    /// A rehearsal with recorded directories of the first release. The run ends with it.
    #[serde(rename = "upgrade_format_1")]
    UpgradeFormat1,
    /// A takeover from a model of etcd. The run ends with it.
    TakeOverEtcd,
}
