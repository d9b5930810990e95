//! The last round, after all faults: every lease holder leads the same election and holds the same lock once. So each
//! of them is handed on from client to client, and no client may be left waiting.

use std::time::Duration;

use etched::runtime::Runtime;
use sim_world::SimRuntime;

use super::election::ELECTIONS;
use super::lock::LOCKS;
use super::{LeaseFate, LeaseHolder};

/// Pause after a failed attempt, for example because a member is still starting.
const RETRY: Duration = Duration::from_millis(100);

impl LeaseHolder {
    pub(super) async fn last_round(&mut self) {
        if !self.session.run.judges_silence || !self.habits.fates.contains_key(&LeaseFate::Lock) {
            return;
        }
        // Before this time the checks excuse silence.
        SimRuntime::sleep(Duration::from_nanos(self.session.run.timing.settle_ns())).await;
        // A connection from before the faults may lead to a machine that is off for good. Nothing would end a
        // wait on it.
        self.session.close_parked();
        // Some clients give up first, and must leave the queue.
        self.is_impatient = self.random.coin();
        if self.habits.campaigns {
            while !self.session.run.is_broken() && !self.lead_once().await {
                self.is_impatient = false;
                SimRuntime::sleep(RETRY).await;
            }
        }
        self.is_impatient = self.random.coin();
        while !self.session.run.is_broken() && !self.hold_lock_once().await {
            self.is_impatient = false;
            SimRuntime::sleep(RETRY).await;
        }
    }

    /// Whether the client won the election.
    async fn lead_once(&mut self) -> bool {
        let Some((id, ttl)) = self.grant().await else { return false };
        let Some(leader) = self.win_election(ELECTIONS[0], id, ttl.cast_unsigned() * 1000).await else {
            return false;
        };
        self.proclaim(&leader).await;
        // Observers must learn of each leader meanwhile.
        self.pause_up_to(4000).await;
        if self.random.coin() {
            self.resign(&leader).await;
        }
        self.revoke(id).await;
        true
    }

    /// Whether the client got the lock.
    async fn hold_lock_once(&mut self) -> bool {
        // Another client could revoke an id that it has had, and pass the lock to the request without a lease.
        let Some((id, ttl)) = self.grant_as(0).await else { return false };
        let Some((_, response)) = self.acquire_lock(LOCKS[0], id, ttl.cast_unsigned() * 1000).await else {
            return false;
        };
        if self.habits.locks_without_lease && self.random.below(3) == 0 {
            self.keep_alive(id).await;
            self.give_up_without_lease(LOCKS[0]).await;
        }
        self.pause_up_to(800).await;
        if self.random.coin() {
            self.unlock(&response.key).await;
        }
        self.revoke(id).await;
        // A lease that has ended gets a response, too.
        self.keep_alive(id).await;
        true
    }

    async fn pause_up_to(&mut self, ms: u64) {
        SimRuntime::sleep(Duration::from_millis(self.random.below(ms))).await;
    }
}
