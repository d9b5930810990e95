//! A member's process: the `etched` binary between its service manager's signals and notifications.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use etched::cli::{Printed, open_log, supervise};
use etched::embed::{Config, Member};
use etched::node::Node;
use etched::runtime::Runtime;
use etched::runtime::channel::oneshot;
use futures_util::future::{BoxFuture, join};
use futures_util::{StreamExt, stream};
use sim_world::{NodeId, SimRuntime, lock};

use super::host::SimHost;

/// Begin of the reason with which a member ends that the others refuse for good.
pub const CANNOT_GO_ON: &str = "cannot go on";

/// The service manager's view of a member's last process.
struct Service {
    /// A new process replaces this record only with its first step.
    incarnation: Option<u32>,
    signal: Option<oneshot::Sender<()>>,
    /// Whether READY is its last notification.
    is_ready: bool,
    /// Whether it has sent that to let the other founders start, or for its etcd, and does not serve yet.
    is_early: bool,
    open: Option<Node<SimRuntime>>,
}

/// Stops members gracefully, as SIGTERM does, and receives their notifications, as systemd does.
#[derive(Clone, Default)]
pub struct ServiceManager(Arc<Mutex<BTreeMap<NodeId, Service>>>);

impl ServiceManager {
    /// Signals the running process of `node`. No effect if it has received a signal already.
    pub fn stop(&self, node: NodeId) {
        if let Some(signal) = lock(&self.0).get_mut(&node).and_then(|service| service.signal.take()) {
            // The process may have ended.
            let _ = signal.send(());
        }
    }

    /// Whether the last process of `node` has received that signal.
    pub fn has_stopped(&self, node: NodeId) -> bool {
        lock(&self.0).get(&node).is_some_and(|service| service.signal.is_none())
    }

    /// Whether the process `incarnation` of `node` has said that it is ready.
    pub fn is_ready(&self, node: NodeId, incarnation: Option<u32>) -> bool {
        lock(&self.0).get(&node).is_some_and(|service| {
            service.incarnation == incarnation && service.is_ready && !service.is_early
        })
    }

    /// The member in that process, once it is open.
    pub fn node(&self, node: NodeId, incarnation: Option<u32>) -> Option<Node<SimRuntime>> {
        lock(&self.0).get(&node).filter(|service| service.incarnation == incarnation)?.open.clone()
    }

    /// Drops the handles of all members.
    pub fn clear(&self) {
        lock(&self.0).values_mut().for_each(|service| service.open = None);
    }

    /// Runs a member until it ends or a signal stops it.
    pub fn run(self, host: SimHost, config: Result<Config<SimHost>, Printed>) -> BoxFuture<'static, ()> {
        Box::pin(self.supervise(host, config))
    }

    async fn supervise(self, host: SimHost, config: Result<Config<SimHost>, Printed>) {
        let (node, (signal, received)) = (host.node, oneshot::channel());
        let incarnation = host.world.incarnation(node);
        lock(&self.0).insert(
            node,
            Service { incarnation, signal: Some(signal), is_ready: false, is_early: false, open: None },
        );
        let config = config.unwrap_or_else(|printed| exit(&printed.errors));
        if config.options.settings.contains("log-outputs") {
            host.world
                .set_log(node, open_log(&host, &config.options.log).unwrap_or_else(|error| exit(&error)));
        }
        let member = Member::start(config);
        let lend = async {
            let open = member.node().await;
            lock(&self.0)
                .entry(node)
                .and_modify(|service| (service.open, service.is_early) = (open, service.is_ready));
            if member.ready().await.is_ok() {
                lock(&self.0).entry(node).and_modify(|service| service.is_early = false);
            }
        };
        let notify = |state: &str| {
            lock(&self.0).entry(node).and_modify(|service| {
                service.is_ready = state == "READY=1";
                service.is_early = service.open.as_ref().is_some_and(Node::misses_founders);
            });
        };
        let signals = stream::once(received).map(|_| "terminated").chain(stream::pending());
        let supervised = async {
            // After `Exit::Restart` the member starts again, as any member that has ended.
            supervise(&member, signals, notify).await.unwrap_or_else(|error| exit(&error));
            host.world.exit(node);
        };
        join(lend, supervised).await;
    }
}

/// Ends the process with an error.
fn exit(error: &str) -> ! {
    let kind = if error.contains("has already been bootstrapped") { CANNOT_GO_ON } else { "cannot open" };
    SimRuntime::crash(&format!("{kind}: {error}"))
}
