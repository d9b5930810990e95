//! `cluster:version`: Downgrade and Status agree with a model of the cluster's version (etcd:MA13), in a cluster with
//! one operator.

use etched_proto::etcdserverpb as pb;
use pb::downgrade_request::DowngradeAction;

use super::circumstances::{Circumstances, SECOND};
use super::violation::{Checked, violation};

const WRONG_FORMAT: &str = "etcdserver: wrong downgrade target version format";
const INVALID_TARGET: &str = "etcdserver: invalid downgrade target version";
const IN_PROGRESS: &str = "etcdserver: cluster has a downgrade job in progress";
/// The storage version with which the previous version can start.
pub const OLDER_STORAGE: &str = "3.6.0";
/// Time in which a leader lowers the level, and the members save it.
const LOWERING_NS: u64 = 11 * SECOND;
/// Time for which a follower keeps its log for a continuous backup. The older version must not get its first entry.
const HELD_LOG_NS: u64 = 15 * SECOND;
/// Time until a member tries a checkpoint again that found its disk full.
const CHECKPOINT_RETRY_NS: u64 = 5 * SECOND;

/// A version in a request, and the error that etcd 3.7 has for it.
pub type Target = (&'static str, Option<&'static str>);

pub const RIGHT_TARGETS: [Target; 4] =
    [("3.6", None), ("3.6.0", None), ("3.6.15", None), ("3.6.0-rc.1", None)];
pub const WRONG_TARGETS: [Target; 11] = [
    ("3.5", Some(INVALID_TARGET)),
    ("3.7", Some(INVALID_TARGET)),
    ("3.8.0", Some(INVALID_TARGET)),
    ("2.6", Some(INVALID_TARGET)),
    ("4.6.0", Some(INVALID_TARGET)),
    ("", Some(WRONG_FORMAT)),
    ("3", Some(WRONG_FORMAT)),
    ("v3.6", Some(WRONG_FORMAT)),
    ("3.6.x", Some(WRONG_FORMAT)),
    ("3.6.0.1", Some(WRONG_FORMAT)),
    ("3.6-rc", Some(WRONG_FORMAT)),
];

/// See the head of this file.
#[derive(Debug, Default)]
pub struct Versions {
    has_backup: bool,
    /// Whether a downgrade was enabled at the last response, and since when that is known.
    is_enabled: bool,
    since_ns: u64,
    /// The end of the last request without an outcome, until it is known what became of it.
    doubt_ns: Option<u64>,
    /// Whether all members have been given the previous version, so that the leader may end the downgrade.
    may_complete: bool,
}

impl Versions {
    pub fn new(has_backup: bool) -> Versions {
        Versions { has_backup, ..Versions::default() }
    }

    /// Whether a downgrade is enabled, and since when. `None` if that is not known.
    pub fn state(&self) -> Option<(bool, u64)> {
        let is_open = self.doubt_ns.is_some() || self.is_enabled && self.may_complete;
        (!is_open).then_some((self.is_enabled, self.since_ns))
    }

    /// The last member gets the previous version.
    pub fn all_older(&mut self) {
        self.may_complete = true;
    }

    /// A member runs the newest version again. The leader's end of the downgrade may still be on its way.
    pub fn upgraded(&mut self, time_ns: u64) {
        if std::mem::take(&mut self.may_complete) {
            self.doubt_ns = Some(time_ns);
        }
    }

    /// A request that was sent under the circumstances `before` returned the cluster's version or an error.
    pub fn returned(
        &mut self,
        (action, (target, fault)): (DowngradeAction, Target),
        outcome: Result<&str, &str>,
        before: &Circumstances,
        after: &Circumstances,
    ) -> Checked {
        let fault = fault.filter(|_| action != DowngradeAction::Cancel);
        let expected = |is_enabled| match (fault, is_enabled, action) {
            (Some(error), ..) => Err(error),
            (None, false, _) => Ok("3.7"),
            (None, true, DowngradeAction::Cancel) => Ok("3.6"),
            (None, true, _) => Err(IN_PROGRESS),
        };
        let is_unknown =
            outcome.is_err_and(|error| ![WRONG_FORMAT, INVALID_TARGET, IN_PROGRESS].contains(&error));
        if is_unknown && (after.has_large_values || !after.is_settled_since(before.now_ns)) {
            if fault.is_none() && action != DowngradeAction::Validate {
                self.doubt_ns = Some(after.now_ns);
            }
            return Ok(());
        }
        let known = self.state().map(|(is_enabled, _)| is_enabled);
        let fits = |state: &bool| known.is_none_or(|known| known == *state) && expected(*state) == outcome;
        let Some(was_enabled) = [false, true].into_iter().find(fits) else {
            let expected = expected(self.is_enabled);
            violation!(
                "cluster:version",
                "{action:?} of a downgrade to {target:?} ended with {outcome:?}, not {expected:?}"
            );
        };
        if fault.is_none() {
            self.is_enabled =
                action == DowngradeAction::Enable || action == DowngradeAction::Validate && was_enabled;
            if known != Some(self.is_enabled) {
                self.since_ns = after.now_ns;
            }
            self.doubt_ns.take_if(|at| before.has_drained(*at));
        }
        Ok(())
    }

    /// A member returned its status for a request that was sent at `called_ns`. `full_disks` checkpoints have failed so
    /// far.
    pub fn status_returned(
        &self,
        status: &pb::StatusResponse,
        called_ns: u64,
        now: &Circumstances,
        full_disks: u64,
    ) -> Checked {
        let Some((is_enabled, since_ns)) = self.state() else { return Ok(()) };
        let had = |time_ns: u64| since_ns + time_ns <= called_ns && now.is_settled_since(called_ns - time_ns);
        let shows_downgrade = status.downgrade_info.as_ref().is_some_and(|info| info.enabled);
        let is_late = is_enabled
            && had(LOWERING_NS
                + full_disks * CHECKPOINT_RETRY_NS
                + if self.has_backup { HELD_LOG_NS } else { 0 })
            && status.storage_version != OLDER_STORAGE;
        if is_late || had(SECOND) && shows_downgrade != is_enabled {
            let (state, seconds) = (if is_enabled { "a" } else { "no" }, (called_ns - since_ns) / SECOND);
            violation!(
                "cluster:version",
                "{state} downgrade has been enabled for {seconds} s, but a member reports {status:?}"
            );
        }
        Ok(())
    }
}
