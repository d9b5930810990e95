//! Notices that openraft's core does not respond. It waits while the disk saves a vote, which takes as long as the disk is
//! full or hung, and nothing may pile up in front of it meanwhile.
//!
//! Tested by `tests/blocked_core` and the script `vote-on-a-hung-disk`.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use super::RaftMember;
use crate::runtime::{Runtime, timeout};

/// Time between two looks at the core. Counting them leaves out the time for which the process was paused.
const LOOK: Duration = Duration::from_secs(1);
/// Looks without a response after which the core is blocked.
const BLOCKED_LOOKS: u32 = 3;
/// Looks in a row without a reason for that after which the core is stuck.
const STUCK_LOOKS: u32 = 15;

/// How the core responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CoreStatus {
    Responsive,
    /// It has not responded for a while.
    Blocked,
    /// The same, although it waits neither for the disk, nor for memory, nor for entries that are being applied.
    Stuck,
}

impl<R: Runtime> RaftMember<R> {
    /// Keeps `core_status` current. Runs until openraft ends.
    pub async fn watch_core(self: Arc<Self>) {
        loop {
            R::sleep(LOOK).await;
            let has_ended = !self.core_responds().await;
            self.set_core_status(CoreStatus::Responsive);
            if has_ended {
                return;
            }
        }
    }

    /// Waits for a response of the core. False if it has ended.
    async fn core_responds(&self) -> bool {
        let mut response = pin!(self.raft.with_raft_state(|_| ()));
        let (mut looks, mut idle_looks, mut applied) = (0, 0, self.store.applied.get());
        loop {
            if let Some(response) = timeout::<R, _>(LOOK, &mut response).await {
                return response.is_ok();
            }
            looks += 1;
            sometimes!("the core of a member is blocked", looks == BLOCKED_LOOKS);
            let before = std::mem::replace(&mut applied, self.store.applied.get());
            let has_reason = applied != before || self.waits_for_disk() || self.store.refuses_entries();
            idle_looks = if has_reason { 0 } else { idle_looks + 1 };
            if idle_looks == STUCK_LOOKS {
                tracing::error!("Raft is making no progress although the disk works; restart this member");
            }
            if looks >= BLOCKED_LOOKS {
                let is_stuck = idle_looks >= STUCK_LOOKS;
                self.set_core_status(if is_stuck { CoreStatus::Stuck } else { CoreStatus::Blocked });
            }
        }
    }

    fn waits_for_disk(&self) -> bool {
        self.wal.is_full() || self.wal.waits_since().is_some() || self.store.is_installing()
    }

    fn set_core_status(&self, new: CoreStatus) {
        self.core_status.send_if_modified(|status| std::mem::replace(status, new) != new);
    }

    pub(super) fn is_core_blocked(&self) -> bool {
        *self.core_status.borrow() != CoreStatus::Responsive
    }

    pub(super) async fn core_unblocked(&self) {
        // Waiting cannot fail: `self` holds the sender.
        let _ = self.core_status.subscribe().wait_for(|status| *status == CoreStatus::Responsive).await;
    }
}
