//! What a member counts for `/metrics`. [`page`] adds the values that are read from the member.

mod applied;
mod page;
mod requests;

use std::sync::Arc;
use std::time::Duration;

use super::sharing::slots::WorkSlots;
use crate::metrics::{Calls, ClientVersions, Counter, Events, Histogram};
use crate::types::UserId;

pub(super) use applied::AppliedCounts;
pub(super) use requests::RequestTimes;

/// Maximum of requests that wait for the page.
const WAITING_SCRAPES: usize = 64;

/// The counters of a member, which all of its threads share.
pub struct Metrics {
    /// gRPC calls of clients.
    pub calls: Arc<Calls>,
    /// The API versions of the clients.
    pub client_versions: ClientVersions,
    /// Requests for the page, which is written for one of them at a time.
    pub scrapes: WorkSlots<UserId>,
    /// `/health`: successes and failures.
    health: [Counter; 2],
    /// `/livez` and `/readyz`: the last result of each check by kind and name, 1 for a success.
    last_checks: Events<2>,
    /// The same checks by kind, name and result.
    checks: Events<3>,
    pub(super) requests: RequestTimes,
    /// Operations on keys and leases.
    pub(super) applied: AppliedCounts,
    /// Writes that Raft has refused, or whose outcome did not arrive in time.
    pub(super) failed_proposals: Counter,
    /// Linearizable reads that a new leader has interrupted, and others that got no read index in time.
    pub(super) failed_read_indexes: Counter,
    pub(super) late_read_indexes: Counter,
    /// Requests that were refused before the log, for a limit of their user or for a quota.
    pub(super) limit_refusals: Counter,
    pub(super) quota_refusals: Counter,
    /// Events sent to watchers.
    pub(super) sent_events: Counter,
    /// Seconds that a hash of the history takes.
    pub(super) hash_seconds: Histogram,
    /// The same for a hash of all records.
    pub(super) full_hash_seconds: Histogram,
    /// Each running defragmentation holds a clone.
    pub(super) defragmentations: Arc<()>,
    pub(super) defragment_seconds: Histogram,
    /// Seconds that sending a snapshot to a client takes.
    pub(crate) snapshot_seconds: Arc<Histogram>,
}

impl Metrics {
    /// `is_extensive` also measures the time that gRPC calls take.
    pub fn new(is_extensive: bool, slow_apply: Duration) -> Arc<Self> {
        Arc::new(Metrics {
            calls: Arc::new(Calls::new(is_extensive)),
            client_versions: ClientVersions::default(),
            scrapes: WorkSlots::new(1, WAITING_SCRAPES),
            health: Default::default(),
            last_checks: Events::default(),
            checks: Events::default(),
            requests: RequestTimes::new(slow_apply),
            applied: AppliedCounts::default(),
            failed_proposals: Counter::default(),
            failed_read_indexes: Counter::default(),
            late_read_indexes: Counter::default(),
            limit_refusals: Counter::default(),
            quota_refusals: Counter::default(),
            sent_events: Counter::default(),
            hash_seconds: Histogram::doubling(0.01, 15),
            full_hash_seconds: Histogram::doubling(0.01, 15),
            defragmentations: Arc::default(),
            defragment_seconds: Histogram::doubling(0.1, 13),
            snapshot_seconds: Arc::new(Histogram::doubling(0.01, 17)),
        })
    }

    /// Counts a request for `/health`.
    pub fn count_health(&self, is_healthy: bool) {
        self.health[usize::from(!is_healthy)].increment();
    }

    /// Counts a check of `/livez` or `/readyz`.
    pub fn count_check(&self, kind: &'static str, name: &'static str, is_passed: bool) {
        self.last_checks.set([kind, name], u64::from(is_passed));
        self.checks.count([kind, name, if is_passed { "success" } else { "error" }]);
    }
}
