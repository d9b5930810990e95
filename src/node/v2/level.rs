//! Raises the state machine version for the v2 API. Only members that serve it do, so that other clusters stay open to
//! earlier releases.

use std::time::Duration;

use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::{Runtime, select};
use crate::state::View;
use crate::state::v2::Refusal;
use crate::types::limits::V2_LEVEL;
use crate::types::{Command, Error};

const INTERVAL: Duration = Duration::from_millis(100);

enum Support {
    All,
    /// A member that has run before is not connected.
    Unknown,
    Lacking,
}

/// A member that has never started does not count, or a new cluster would wait for its last member.
fn support<R: Runtime>(node: &Node<R>) -> Support {
    let view = node.view();
    let members = view.members();
    let levels = || members.iter().map(|member| (member, node.inner.consensus.newest_level_of(member.id)));
    if view.downgrade().is_some() || levels().any(|(_, level)| level.is_some_and(|level| level < V2_LEVEL)) {
        Support::Lacking
    } else if members.is_empty() || levels().any(|(member, level)| level.is_none() && member.is_started()) {
        Support::Unknown
    } else {
        Support::All
    }
}

async fn raise<R: Runtime>(node: &Node<R>, context: RequestContext) -> Result<(), Error> {
    node.propose(Command::RaiseLevel(V2_LEVEL), RequestContext { trace: None, ..context }).await?;
    tracing::info!(level = V2_LEVEL, "raised the state machine version for the v2 API");
    Ok(())
}

impl<R: Runtime> Node<R> {
    /// Precedes a member's first publication, from which on it counts. If it failed right after that, a new cluster
    /// would accept no v2 writes until it returned. Errors: those of a write.
    pub(in crate::node) async fn offer_v2_level(&self) -> Result<(), Error> {
        let (context, is_low) = (RequestContext::default(), |view: View| view.usable_level() < V2_LEVEL);
        let is_needed = self.serves_v2() && is_low(self.view()) && is_low(self.read_barrier(context).await?);
        if is_needed && matches!(support(self), Support::All) { raise(self, context).await } else { Ok(()) }
    }
}

/// Completes once commands of the v2 API may be proposed. Errors: Unsupported; those of a write.
pub(super) async fn require<R: Runtime>(node: &Node<R>, context: RequestContext) -> Result<(), Refusal> {
    if node.view().usable_level() >= V2_LEVEL {
        return Ok(());
    }
    let deadline = node.deadline(context);
    while node.read_barrier(context).await?.usable_level() < V2_LEVEL {
        match support(node) {
            Support::All => raise(node, context).await?,
            Support::Unknown if R::now() < deadline => R::sleep(INTERVAL).await,
            Support::Unknown | Support::Lacking => return Err(Refusal::Unsupported),
        }
    }
    Ok(())
}

/// Does not wait for the first write, by which time a member may be down.
pub(in crate::node) async fn follow_members<R: Runtime>(node: Node<R>) {
    while !node.is_stopping() && node.view().level() < V2_LEVEL {
        if matches!(support(&node), Support::All) {
            let _ = select(node.stopping(), require(&node, RequestContext::default())).await;
        }
        select(node.stopping(), R::sleep(INTERVAL)).await;
    }
}
