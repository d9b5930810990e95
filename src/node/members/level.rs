//! The level of the replicated state machine follows the versions of the members.

use std::time::Duration;

use crate::node::Node;
use crate::runtime::{Runtime, select};
use crate::types::limits::{COMMON_LEVEL, V2_LEVEL, request_timeout_ms};
use crate::types::{Command, Downgrade, DowngradeStep};

/// Time between looks at the levels that the members support.
const INTERVAL: Duration = Duration::from_secs(1);
/// The same while this member supports a newer level than the cluster has. Short, because a new cluster begins at the
/// lowest level, at which members of the previous version enforce no quota.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);

/// While this member leads: raises the level once all members support the next one, and lowers it for a downgrade.
pub async fn follow_members<R: Runtime>(node: Node<R>) {
    let mut downgrade_seen = None;
    while !node.is_stopping() {
        let is_newest = next_level(&node) > node.config().newest_level;
        select(node.stopping(), R::sleep(if is_newest { INTERVAL } else { SHORT_INTERVAL })).await;
        let downgrade = node.view().downgrade().filter(|_| node.leads());
        let Some(downgrade) = downgrade else {
            downgrade_seen = None;
            while raise(&node).await {}
            continue;
        };
        let since = *downgrade_seen.get_or_insert_with(R::now);
        // Until then members may have proposals on their way that only the newer version knows.
        let pause = Duration::from_millis(request_timeout_ms(node.inner.config.election_timeout_ms));
        if R::now() - since >= pause {
            lower(&node, downgrade).await;
        }
    }
}

/// Waits briefly if the leader is about to raise the level, so that the first clients of a new cluster get the
/// guarantees of the newest one.
pub(super) async fn await_raise<R: Runtime>(node: &Node<R>) {
    let is_due = || {
        let supported = node.inner.consensus.newest_levels();
        node.view().downgrade().is_none() && supported.is_some_and(|(lowest, _)| lowest >= next_level(node))
    };
    let deadline = R::now() + INTERVAL;
    while is_due() && R::now() < deadline {
        R::sleep(super::READY_POLL).await;
    }
}

/// The level of the v2 API is no reason to lock earlier releases out (`node/v2/level`).
fn next_level<R: Runtime>(node: &Node<R>) -> u32 {
    let next = node.view().level() + 1;
    next + u32::from(next == V2_LEVEL)
}

/// Returns whether the level has risen.
async fn raise<R: Runtime>(node: &Node<R>) -> bool {
    let next = next_level(node);
    let is_supported = next <= COMMON_LEVEL
        || node.inner.consensus.newest_levels().is_some_and(|(lowest, _)| lowest >= next);
    if is_supported && node.leads() && node.propose_as_leader(Command::RaiseLevel(next)).await.is_ok() {
        sometimes!("the level of the state machine is raised");
        tracing::info!(level = next, "all members support a newer state machine version");
    }
    node.view().level() >= next
}

async fn lower<R: Runtime>(node: &Node<R>, downgrade: Downgrade) {
    let level = downgrade.older_level();
    if node.view().level() > level
        && node.propose_as_leader(Command::Downgrade(DowngradeStep::LowerLevel)).await.is_ok()
    {
        sometimes!("the level of the state machine is lowered");
        tracing::info!(level = node.view().level(), "lowered the state machine version for the downgrade");
    }
}
