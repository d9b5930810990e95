//! `cluster:repair-cause`: a member repairs, rebuilds, raises an alarm, blames something or exits only for a fault, and stops repairing once
//! the faults have ended. Otherwise self-repair would hide the bugs that destroy data.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::Observation;
use etched::types::limits::SCRUB_INTERVAL_MS;
use sim_check::{Checked, violation};
use sim_world::{Activity, Cause, Death, NodeId, lock};

use crate::cluster::LogLine;
use crate::faults::{FaultKind, Nemesis};
use crate::scenario::Scenario;
use crate::scenario::plan::Plan;

const NAME: &str = "cluster:repair-cause";
/// Scrubs in which the members must have repaired all that the faults have left.
const LAST_SCRUBS: u32 = 12;

#[derive(Clone, Copy, Debug)]
pub enum Need {
    /// The member's own data was damaged, or its disk has failed.
    OwnDamage,
    /// Some member's data was.
    AnyDamage,
    /// A leader with wrong data may have written it.
    Divergence,
    /// Only a drill does this.
    Drill,
}

/// The coverage probes at repairs.
pub const REPAIRS: [(&str, Need); 12] = [
    ("a start rebuilds corrupt files", Need::OwnDamage),
    ("a start ignores a corrupt file of contacts", Need::OwnDamage),
    ("a corrupt file of the checkpoint is to be written anew", Need::OwnDamage),
    ("a scrub finds a corrupt index", Need::OwnDamage),
    ("a scrub finds a corrupt manifest", Need::OwnDamage),
    ("a scrub finds a corrupt value", Need::OwnDamage),
    ("a value is repaired with another member's copy", Need::OwnDamage),
    ("a snapshot cannot build on what the member holds", Need::AnyDamage),
    ("a member that lost its data is replaced at its own request", Need::AnyDamage),
    ("a member returns with an emptied data directory", Need::AnyDamage),
    ("all copies of a value are corrupt", Need::Drill),
    ("the backup has lost objects", Need::Divergence),
];

/// What makes a line of the log true.
#[derive(Clone, Copy, Debug)]
enum Ground {
    /// Some member's disk has damaged its data or has failed.
    BadDisk,
    FullDisk,
    ShortMemory,
    Divergence,
    /// A member has another cluster's flags or data.
    OtherCluster,
    /// Something has slowed down a disk, a process or a clock.
    AnyFault,
    /// Only a bug or a drill leads to it.
    Nothing,
}

/// Parts of the messages that tell an operator what to repair.
const DIAGNOSES: [(&str, Ground); 25] = [
    ("check the disk", Ground::BadDisk),
    ("is corrupt", Ground::BadDisk),
    ("a value is lost", Ground::BadDisk),
    ("a member has lost its data", Ground::BadDisk),
    ("a file of the checkpoint cannot be verified", Ground::AnyFault),
    ("slow disk sync", Ground::AnyFault),
    ("a log sync is stalled", Ground::AnyFault),
    ("the disk is slow", Ground::AnyFault),
    ("a checkpoint is taking longer than usual", Ground::AnyFault),
    ("the clock was set back", Ground::AnyFault),
    ("the disk is full", Ground::FullDisk),
    ("the disk is nearly full", Ground::FullDisk),
    ("no space to keep compacted values", Ground::FullDisk),
    ("memory is running low", Ground::ShortMemory),
    ("no memory to keep old data", Ground::ShortMemory),
    ("there is not enough memory", Ground::ShortMemory),
    ("does not fit into this member's memory", Ground::ShortMemory),
    ("the members have different data", Ground::Divergence),
    ("the data of this member differs", Ground::Divergence),
    ("the backup does not restore", Ground::Divergence),
    ("a member of another cluster tried to connect", Ground::OtherCluster),
    ("another cluster with the same ID writes", Ground::OtherCluster),
    ("rejected connections", Ground::ShortMemory),
    ("a side job panicked", Ground::Nothing),
    ("Raft is making no progress", Ground::Nothing),
];

#[derive(Clone)]
pub struct Causes {
    nemesis: Nemesis,
    /// A drill raises alarms and ends members itself, and judges each of these.
    is_drill: bool,
    /// The cluster has a quota, or the data of an earlier one with its alarms.
    may_be_full: bool,
    removes_members: bool,
    has_other_cluster: bool,
    /// Members may act as if their disk or memory were short.
    has_buggify: bool,
    /// The run has a script or lasting conditions, which count as faults.
    is_impaired: bool,
    /// The only faults are graceful stops.
    only_stops: bool,
    last_repair: Arc<Mutex<Option<(NodeId, &'static str)>>>,
}

impl Causes {
    /// Judges all that the members do from now on.
    pub fn watch(nemesis: &Nemesis, scenario: &Scenario, plan: &Plan, inherits_alarms: bool) -> Causes {
        let causes = Causes {
            nemesis: nemesis.clone(),
            is_drill: scenario.drill.is_some(),
            may_be_full: inherits_alarms
                || scenario.quota_bytes.is_some()
                || scenario.flags.contains_key("quota-backend-bytes"),
            removes_members: scenario.reconfigures || scenario.replaces_members,
            has_other_cluster: scenario.misconfigured_member || !scenario.runbooks.is_empty(),
            has_buggify: scenario.buggify || !scenario.buggify_sites.is_empty(),
            is_impaired: !plan.steps.is_empty()
                || plan.environment != Default::default()
                || scenario.sync_ms.is_some(),
            only_stops: scenario.stops_members,
            last_repair: Arc::default(),
        };
        let own = causes.clone();
        nemesis.run.world.add_activity_hook(Box::new(move |node, activity| {
            own.nemesis.run.judge(match activity {
                _ if !own.nemesis.cluster.members.contains(&node) => Ok(()),
                Activity::Marked(mark) => own.check_repair(node, mark),
                Activity::Warned { is_error, message } => own.check_warning(node, is_error, message),
                Activity::Observed(&Observation::AlarmsChanged { no_space, corrupt, .. }) => {
                    own.check_alarms(no_space, corrupt)
                }
                _ => Ok(()),
            });
        }));
        causes
    }

    fn has_struck(&self, kind: FaultKind) -> bool {
        lock(&self.nemesis.struck).contains_key(&kind)
    }

    /// Whether a fault has changed a member's data.
    pub fn has_diverged(&self) -> bool {
        self.has_struck(FaultKind::SplitData) || self.has_struck(FaultKind::Diverge)
    }

    /// An operator who holds a member judges what it does.
    fn is_damaged(&self, node: NodeId) -> bool {
        let world = &self.nemesis.run.world;
        world.disk(node).mishaps().has_damaged
            || world.atlas().damaged().contains(&node)
            || self.nemesis.cluster.is_held(node)
    }

    fn check_repair(&self, node: NodeId, mark: &'static str) -> Checked {
        let Some((_, need)) = REPAIRS.iter().find(|(repair, _)| *repair == mark) else { return Ok(()) };
        *lock(&self.last_repair) = Some((node, mark));
        let has_cause = match need {
            Need::OwnDamage => {
                self.is_damaged(node) || self.nemesis.run.world.disk(node).mishaps().has_failed
            }
            Need::AnyDamage => {
                self.is_drill || self.nemesis.cluster.members.iter().any(|node| self.is_damaged(*node))
            }
            Need::Divergence => self.is_drill || self.has_diverged(),
            Need::Drill => self.is_drill,
        };
        if !has_cause {
            violation!(NAME, "{mark} on {node}, although no fault has damaged that data");
        }
        Ok(())
    }

    fn check_alarms(&self, no_space: bool, corrupt: bool) -> Checked {
        let Nemesis { run, .. } = &self.nemesis;
        let was_full = run.members.iter().any(|node| run.world.disk(*node).mishaps().was_full);
        if no_space
            && !(self.is_drill || self.may_be_full || was_full || self.has_struck(FaultKind::ShortMemory))
        {
            violation!(NAME, "the alarm NOSPACE is raised, although neither space nor memory was ever short");
        }
        if corrupt && !(self.is_drill || self.has_diverged()) {
            violation!(NAME, "the alarm CORRUPT is raised, although no fault has changed a member's data");
        }
        Ok(())
    }

    /// `cluster:log`, for a member without log files.
    fn check_warning(&self, node: NodeId, is_error: bool, message: &str) -> Checked {
        if !self.explains(&LogLine { level: if is_error { "error" } else { "warn" }, message }) {
            violation!("cluster:log", "a line in the log of {node} has no cause: {message:.400}");
        }
        Ok(())
    }

    /// `cluster:log`: whether something in the run so far explains a line.
    pub fn explains(&self, LogLine { level, message }: &LogLine<'_>) -> bool {
        let (world, members) = (&self.nemesis.run.world, &self.nemesis.cluster.members);
        if self.only_stops && *level == "error" {
            return world.times_fired("full disk inside a checkpoint") > 0;
        }
        let Some((_, ground)) = DIAGNOSES.iter().find(|(part, _)| message.contains(part)) else {
            return true;
        };
        let has_any = |kinds: &[FaultKind]| kinds.iter().any(|kind| self.has_struck(*kind));
        // An operator's chores damage files and mix up directories.
        self.is_drill
            || self.has_struck(FaultKind::Housekeeping)
            || match ground {
                Ground::BadDisk => {
                    members.iter().any(|node| self.is_damaged(*node))
                        || has_any(&[FaultKind::DiskError, FaultKind::FlipBit])
                        || lock(&self.nemesis.struck).keys().any(|kind| kind.needs_rebuild())
                }
                Ground::FullDisk => {
                    self.has_buggify || members.iter().any(|node| world.disk(*node).mishaps().was_full)
                }
                Ground::ShortMemory => self.has_buggify || self.has_struck(FaultKind::ShortMemory),
                Ground::Divergence => self.has_diverged() || self.has_struck(FaultKind::FlipBit),
                Ground::OtherCluster => self.has_other_cluster || self.removes_members,
                Ground::AnyFault => self.is_impaired || !lock(&self.nemesis.struck).is_empty(),
                Ground::Nothing => false,
            }
    }

    /// The cluster restarts a member that has ended, so nothing else would notice.
    pub fn check_exit(&self, Death { node, cause, time_ns, .. }: &Death) -> Checked {
        let Nemesis { run, cluster, .. } = &self.nemesis;
        if self.is_drill || !cluster.members.contains(node) || cluster.is_misconfigured(*node) {
            return Ok(());
        }
        let reason = match cause {
            Cause::Crashed(reason) => reason,
            Cause::Exited => return self.check_success(*node),
            _ => return Ok(()),
        };
        let disk = run.world.disk(*node).mishaps();
        let lacks_space = disk.was_full && reason.starts_with("cannot open") && reason.contains("space");
        // The operator who changes the membership judges why a member cannot join.
        let is_shut_out = self.removes_members && reason.starts_with("cannot open");
        // An operator replaces the keys of tokens in steps, and starts a registry before filling it.
        let injected = [
            "simulated I/O error",
            "does not match priv-key",
            "is truncated or corrupt",
            "the registry has no key",
        ];
        // A refused start cleans up before it exits.
        let is_spoiled = lock(&cluster.spoiled_until_ns).iter().any(|(folder, until_ns)| {
            reason.contains(folder) && *time_ns <= until_ns.saturating_add(run.timing.exit_ns())
        });
        let is_injected = is_spoiled || injected.iter().any(|text| reason.contains(text));
        if !(disk.has_failed || is_injected || is_shut_out || lacks_space || self.is_damaged(*node)) {
            violation!(NAME, "{node} has exited without a fault of its disk: {reason}");
        }
        Ok(())
    }

    /// A service manager restarts no member that exits with 0, so only a stop, a removal or a replacement may lead to that.
    fn check_success(&self, node: NodeId) -> Checked {
        let may_be_replaced = self.is_damaged(node) || self.has_diverged();
        if !(self.nemesis.cluster.has_stopped(node) || self.removes_members || may_be_replaced) {
            violation!(NAME, "{node} has exited with 0, although nobody has stopped or removed it");
        }
        Ok(())
    }

    /// After the recovery: waits for a scrub that has nothing to repair.
    pub async fn check_end(&self) -> Checked {
        let run = &self.nemesis.run;
        for scrubs in 0.. {
            let Some((node, repair)) = lock(&self.last_repair).take() else { break };
            if scrubs == LAST_SCRUBS {
                violation!(NAME, "{repair} on {node}, still after {scrubs} scrubs without any fault");
            }
            run.world
                .sleep(
                    Duration::from_millis(SCRUB_INTERVAL_MS + 1000)
                        + Duration::from_nanos(run.timing.delay_ns()),
                )
                .await;
        }
        Ok(())
    }
}
