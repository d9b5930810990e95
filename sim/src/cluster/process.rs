//! A member's process: what the `etched` binary adds to [`Member`].

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};

use etched::embed::{Config, Error, Member};
use etched::runtime::channel::oneshot;
use etched::runtime::{Runtime, select};

use super::OpenNodes;
use super::host::SimHost;
use crate::run_context::lock;
use crate::world::{NodeId, SimRuntime};

/// Begin of the reason with which a member ends that the others refuse for good.
pub const CANNOT_GO_ON: &str = "cannot go on";

/// Stops members gracefully, as SIGTERM does. Holds one sender for each running member.
#[derive(Clone, Default)]
pub struct StopSignals(Arc<Mutex<BTreeMap<NodeId, oneshot::Sender<()>>>>);

impl StopSignals {
    /// Signals the running process of `node`. No effect if it has received a signal already.
    pub fn send(&self, node: NodeId) {
        if let Some(signal) = lock(&self.0).remove(&node) {
            // The process may have ended.
            let _ = signal.send(());
        }
    }

    async fn received(&self, node: NodeId) {
        let (sender, receiver) = oneshot::channel();
        lock(&self.0).insert(node, sender);
        if receiver.await.is_err() {
            // The next process of the member has replaced the sender.
            pending::<()>().await;
        }
    }
}

/// Runs a member until it ends or a signal stops it.
pub async fn run_member(
    node: NodeId,
    config: Result<Config<SimHost>, Error>,
    open: OpenNodes,
    signals: StopSignals,
) {
    lock(&open).remove(&node);
    let member = Member::start(config.unwrap_or_else(|error| exit(&error)));
    let running = async {
        if let Some(opened) = member.node().await {
            lock(&open).insert(node, opened);
        }
        member.stopping().await
    };
    select(signals.received(node), running).await;
    // After `Exit::Restart` the member starts again, as any member that has ended.
    if let Err(error) = member.stop().await {
        exit(&error);
    }
}

/// Ends the process with an error.
fn exit(error: &Error) -> ! {
    let text = error.to_string();
    let kind = if text.contains("has already been bootstrapped") { CANNOT_GO_ON } else { "cannot open" };
    SimRuntime::crash(&format!("{kind}: {text}"))
}
