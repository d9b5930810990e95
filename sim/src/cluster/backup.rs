//! Continuous backups of the members, on the disk of a machine that does not fail.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use etched::archive::{Archive, BackupKey, BaseLimits, Directory, Target, restore};
use etched::backup::Content;

use super::Cluster;
use super::host::mount_point;
use crate::check::{Checked, Violation};
use crate::counters::Counter;
use crate::run_context::RunContext;
use crate::world::{DiskFaults, NodeId, SimRuntime, World};

/// Time in which the backup must have the last write.
const LAG_LIMIT: Duration = Duration::from_secs(10);
/// Earlier revisions that are restored.
const REVISIONS: usize = 3;
/// A retention that outlasts a run, also with jumps of the clocks.
const LONG_RETENTION_MS: u64 = 30 * 24 * 3_600_000;

const KEY_FILE: &str = "backup.key";

/// The machine, and what the members know of it.
#[derive(Clone)]
pub struct Backup {
    node: NodeId,
    key: Option<BackupKey>,
    interval_ms: u64,
    retention_ms: u64,
    pub bases: BaseLimits,
}

impl Backup {
    /// Adds the machine.
    pub fn new(world: &World) -> Backup {
        let node = world.add_node("backup");
        world.start(node, pending());
        let disk = world.disk(node);
        disk.set_faults(DiskFaults { error_ppm: 5000, sync_error_ppm: 5000, ..DiskFaults::default() });
        let (mut random, key) = (world.stream("backup", 0), "5a".repeat(32));
        world.write_file(KEY_FILE, key.clone().into_bytes());
        Backup {
            node,
            key: if random.coin() { BackupKey::parse(&key) } else { None },
            interval_ms: random.log_uniform(50, 1500),
            retention_ms: if random.below(3) == 0 {
                LONG_RETENTION_MS
            } else {
                random.log_uniform(1000, 60_000)
            },
            // Small, so that there are several bases.
            bases: BaseLimits {
                bytes: random.log_uniform(1000, 100_000),
                pieces: random.between(3, 100) as usize,
                age_ms: random.between(2000, 30_000),
            },
        }
    }

    fn archive(&self, world: &World) -> Archive {
        Archive::new::<SimRuntime>(
            Arc::new(Directory::new(world.disk_of(self.node), "check")),
            self.key.clone(),
        )
    }

    /// The flags of a member.
    pub fn flags(&self) -> impl Iterator<Item = (String, String)> {
        let flags = [
            ("backup-url", format!("file://{}", mount_point(self.node))),
            ("backup-interval", format!("{}ms", self.interval_ms)),
            ("backup-retention", format!("{}ms", self.retention_ms)),
        ];
        let key = self.key.as_ref().map(|_| ("backup-key-file", KEY_FILE.to_owned()));
        flags.into_iter().chain(key).map(|(name, value)| (name.to_owned(), value))
    }
}

/// A member with a wrong configuration belongs to another cluster.
fn cluster_id(cluster: &Cluster) -> Option<u64> {
    cluster.usable().first().and_then(|node| cluster.node(*node)).map(|node| node.cluster_id())
}

/// A revision that can be restored early in the run, if the retention must keep it until the end.
pub async fn kept_revision(run: RunContext, cluster: Cluster) -> Option<i64> {
    let backup = cluster.backup.as_ref().filter(|backup| backup.retention_ms == LONG_RETENTION_MS)?;
    run.world.sleep(Duration::from_nanos(run.until_ns / 3)).await;
    let restored = restore(&backup.archive(&run.world), cluster_id(&cluster), Target::Newest).await;
    Some(restored.ok()?.view.revision())
}

/// `kv:backup`: at the end of a run the backup has the members' state, and earlier ones as the model knows them.
pub async fn check(run: &RunContext, cluster: &Cluster, kept_revision: Option<i64>) -> Checked {
    let Some(backup) = &cluster.backup else { return Ok(()) };
    let failed = |message: String| Violation::new("kv:backup", message);
    run.world.disk(backup.node).set_faults(DiskFaults::default());
    let (archive, cluster_id) = (backup.archive(&run.world), cluster_id(cluster));
    let deadline_ns = run.world.now_ns() + LAG_LIMIT.as_nanos() as u64;
    let newest = loop {
        let restored = restore(&archive, cluster_id, Target::Newest).await;
        if run.is_broken() {
            return Ok(());
        }
        let ends = cluster.end_states();
        let is_equal = |view: &etched::state::View| ends.iter().any(|end| end.digest == view.digest());
        match restored {
            Ok(restored) if is_equal(&restored.view) => break restored.view,
            _ if run.world.now_ns() < deadline_ns => run.world.sleep(Duration::from_millis(200)).await,
            Ok(restored) => {
                let (revision, seconds) = (restored.view.revision(), LAG_LIMIT.as_secs());
                let message = format!(
                    "the backup has revision {revision} {seconds} s after the last write, not {ends:x?}"
                );
                return Err(failed(message));
            }
            Err(error) => return Err(failed(format!("the backup cannot be restored: {error}"))),
        }
    };
    run.check(|checks| checks.on_backup(&Content::of(&newest)));
    if let Some(revision) = kept_revision
        && let Err(error) = restore(&archive, cluster_id, Target::Revision(revision)).await
    {
        return Err(failed(format!("revision {revision} is gone within the retention: {error}")));
    }
    let mut random = run.world.stream("restored revisions", 0);
    for _ in 0..REVISIONS {
        let revision = random.between(1, newest.revision() as u64) as i64;
        match restore(&archive, cluster_id, Target::Revision(revision)).await {
            Ok(restored) => {
                run.count(Counter::RestoredRevisions, 1);
                run.check(|checks| checks.on_backup(&Content::of(&restored.view)));
            }
            // Old parts are removed, and the log may have a gap after a fault.
            Err(error) if error.contains("begins later") || error.contains("goes on at") => {}
            Err(error) => return Err(failed(format!("revision {revision} cannot be restored: {error}"))),
        }
    }
    Ok(())
}
