//! The handle of a running member.

use std::sync::Arc;

use super::lifecycle::{self, Control, Phase};
use super::{Config, Error, Exit, Host};
use crate::node::Node;
use crate::os::OsRuntime;
use crate::runtime::{Runtime, select};

/// A member of a cluster, with its ports and its data directory.
///
/// In production it runs on threads of its own, and its futures work on any executor. It logs through `tracing`,
/// handles no signals and never exits the process; with `panic = "abort"`, though, a fatal error aborts it. Dropping
/// the handle begins a graceful stop.
#[must_use = "a member stops when it is dropped"]
pub struct Member<R: Runtime = OsRuntime>(Arc<Control<R>>);

impl<R: Runtime> Member<R> {
    /// Starts a member and returns at once. [`Member::ready`] tells how the start went.
    pub fn start<H: Host<Runtime = R>>(config: Config<H>) -> Self {
        let (host, control) = (config.host.clone(), Arc::new(Control::new()));
        let (program, reported) = (Box::pin(lifecycle::run(config, control.clone())), control.clone());
        let launched = host.launch(program, move |end| {
            reported.enter(Phase::Ended(end.unwrap_or_else(|reason| Err(Error::Fatal(reason)))));
        });
        if let Err(error) = launched {
            control.enter(Phase::Ended(Err(Error::Start(format!("cannot start a thread: {error}")))));
        }
        Member(control)
    }

    /// Waits until the member has joined its cluster and serves clients, which takes a quorum. Returns the addresses of
    /// `--listen-client-urls` as `ip:port`, with the real port in place of 0. During a takeover from etcd, a member that
    /// runs etcd is ready, too.
    pub async fn ready(&self) -> Result<Vec<String>, Error> {
        self.reached(|phase| match phase {
            Phase::Hosting(addresses) | Phase::Serving(addresses) => Some(Ok(addresses.clone())),
            Phase::Ended(end) => Some(end.clone().and_then(|exit| Err(Error::Ended(exit)))),
            Phase::Opening | Phase::Joining | Phase::Founding | Phase::Stopping(_) => None,
        })
        .await
    }

    /// Waits until a service manager may go on to start the next member: this one is [ready](Member::ready), or cannot be
    /// until other initial members run. False if it has ended before.
    pub(crate) async fn has_started(&self) -> bool {
        self.reached(|phase| match phase {
            Phase::Hosting(_) | Phase::Founding | Phase::Serving(_) => Some(true),
            Phase::Ended(_) => Some(false),
            Phase::Opening | Phase::Joining | Phase::Stopping(_) => None,
        })
        .await
    }

    /// Waits until the member has recovered its data, and returns its API without the network. `None` once it has ended.
    /// The data directory stays locked as long as the node is held.
    pub async fn node(&self) -> Option<Node<R>> {
        self.reached(|phase| match phase {
            Phase::Opening | Phase::Hosting(_) => None,
            Phase::Joining | Phase::Founding | Phase::Serving(_) | Phase::Stopping(_) => {
                Some(self.0.node.borrow().clone())
            }
            Phase::Ended(_) => Some(None),
        })
        .await
    }

    /// Stops the member gracefully and waits for its end: it hands over its leadership, answers open requests and syncs
    /// its log.
    pub async fn stop(&self) -> Result<Exit, Error> {
        self.0.request_stop();
        self.ended().await
    }

    /// Begins to stop a member that is not open yet. Waits only until a takeover from etcd has cleaned up.
    pub(crate) async fn abandon_start(&self) {
        self.0.request_stop();
        let mut is_taking_over = self.0.is_taking_over.subscribe();
        select(is_taking_over.wait_for(|is| !*is), self.ended()).await;
    }

    /// Waits until the member has ended: after [`Member::stop`], its removal from the cluster, or an error.
    pub async fn ended(&self) -> Result<Exit, Error> {
        self.reached(|phase| if let Phase::Ended(end) = phase { Some(end.clone()) } else { None }).await
    }

    /// Waits until the member begins to stop, and tells how it is going to end.
    pub async fn stopping(&self) -> Result<Exit, Error> {
        self.reached(|phase| match phase {
            Phase::Stopping(end) | Phase::Ended(end) => Some(end.clone()),
            Phase::Opening | Phase::Hosting(_) | Phase::Joining | Phase::Founding | Phase::Serving(_) => None,
        })
        .await
    }

    async fn reached<T>(&self, result_of: impl Fn(&Phase) -> Option<T>) -> T {
        let mut phase = self.0.phase.subscribe();
        loop {
            if let Some(result) = result_of(&phase.borrow_and_update()) {
                return result;
            }
            // This handle keeps the sender alive.
            let _ = phase.changed().await;
        }
    }
}

impl<R: Runtime> Drop for Member<R> {
    fn drop(&mut self) {
        self.0.request_stop();
    }
}
