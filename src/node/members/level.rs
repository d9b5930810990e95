//! The level of the replicated state machine follows the versions of the members.
//!
//! A leader needs [`COMMON_LEVEL`]. It finds a lower level in a new cluster, in old data directories, and after a leader
//! of the previous release has prepared a downgrade.

use std::time::Duration;

use futures_util::future::join3;

use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::{Runtime, select};
use crate::state::View;
use crate::types::limits::{COMMON_LEVEL, request_timeout_ms};
use crate::types::{Command, Downgrade, DowngradeStep, Error};

/// Time between looks at the levels that the members support.
const INTERVAL: Duration = Duration::from_secs(1);
/// The same while this member supports a newer level than the cluster has. Short, because leases wait for the common
/// level.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);

/// While this member leads: raises the level once all members support a higher one, and lowers it for a downgrade.
pub async fn follow_members<R: Runtime>(node: Node<R>) {
    let mut downgrade_seen = None;
    while !node.is_stopping() {
        let is_newest = node.view().level() >= node.config().newest_level;
        select(node.stopping(), R::sleep(if is_newest { INTERVAL } else { SHORT_INTERVAL })).await;
        let downgrade = node.view().downgrade().filter(|_| node.leads());
        let Some(downgrade) = downgrade else {
            downgrade_seen = None;
            raise(&node, supported_level(&node)).await;
            continue;
        };
        let since = *downgrade_seen.get_or_insert_with(R::now);
        // Until then members may have proposals on their way that only the newer version knows.
        let pause = Duration::from_millis(request_timeout_ms(node.inner.config.election_timeout_ms));
        if node.view().level() < COMMON_LEVEL {
            raise_during(&node, downgrade).await;
        } else if R::now() - since >= pause {
            lower(&node, downgrade).await;
        }
    }
}

/// Waits briefly if the leader is about to raise the level, so that the first clients of a new cluster get the
/// guarantees of the newest one.
pub(super) async fn await_raise<R: Runtime>(node: &Node<R>) {
    let is_due = || node.view().downgrade().is_none() && node.view().level() < supported_level(node);
    let deadline = R::now() + INTERVAL;
    while is_due() && R::now() < deadline {
        R::sleep(super::READY_POLL).await;
    }
}

impl<R: Runtime> Node<R> {
    /// Precedes a command that needs the common level, which the leader of a new cluster may not have raised yet.
    /// Errors: those of a write.
    pub(in crate::node) async fn require_common_level(&self, context: RequestContext) -> Result<(), Error> {
        let is_too_low = |view: View| view.level() < COMMON_LEVEL && view.downgrade().is_none();
        if is_too_low(self.view()) {
            self.propose(Command::RaiseLevel(COMMON_LEVEL), RequestContext { trace: None, ..context })
                .await?;
        }
        Ok(())
    }
}

/// The level at which a downgrade leaves the cluster.
pub(super) fn lowered_level(downgrade: Downgrade) -> u32 {
    downgrade.older_level().max(COMMON_LEVEL)
}

/// The highest level that all members are known to support.
fn supported_level<R: Runtime>(node: &Node<R>) -> u32 {
    node.inner.consensus.newest_levels().map_or(COMMON_LEVEL, |(lowest, _)| lowest)
}

async fn raise<R: Runtime>(node: &Node<R>, level: u32) {
    let is_due = node.leads() && node.view().level() < level;
    if is_due && node.propose_as_leader(Command::RaiseLevel(level)).await.is_ok() {
        sometimes!("the level of the state machine is raised");
        tracing::info!(level, "all members support a newer state machine version");
    }
}

/// A downgrade blocks every raise, so it is ended first. Enabling it again keeps the cluster open to the previous
/// release, as the operator has asked. The three are proposed together, so that one leader normally commits them all.
async fn raise_during<R: Runtime>(node: &Node<R>, downgrade: Downgrade) {
    let step = |step| node.propose_as_leader(Command::Downgrade(step));
    let (end, enable) = (step(DowngradeStep::End), step(DowngradeStep::Enable(downgrade.target)));
    let _ = join3(end, raise(node, COMMON_LEVEL), enable).await;
}

async fn lower<R: Runtime>(node: &Node<R>, downgrade: Downgrade) {
    if node.view().level() > lowered_level(downgrade)
        && node.propose_as_leader(Command::Downgrade(DowngradeStep::LowerLevel)).await.is_ok()
    {
        sometimes!("the level of the state machine is lowered");
        tracing::info!(level = node.view().level(), "lowered the state machine version for the downgrade");
    }
}
