//! The tasks that do the background work of all watch streams. Each takes one turn per round of the scheduler, however
//! many streams need it.

use std::sync::Arc;

use super::Node;
use super::catch_up::{self, Allowance};
use super::published::Published;
use super::space::Space;
use crate::runtime::{Runtime, select, yield_to_io};
use crate::watch::{Hub, SharedHub};

/// Starts the tasks. They end with the watch streams.
pub(super) fn start<R: Runtime>(node: &Node<R>) {
    let published = &node.inner.published;
    R::spawn("watch upkeep", keep_up::<R>(published.clone())).detach();
    R::spawn("watch catch-up", catch_up::<R>(published.clone(), node.inner.space.clone())).detach();
    if let Some(hub) = node.inner.v2.clone() {
        let node = node.clone();
        R::spawn("v2 watches", async move { select(node.stopping(), hub.work_off_backlog()).await }).detach();
    }
}

async fn keep_up<R: Runtime>(published: Arc<Published>) {
    while !published.have_watches_ended() {
        published.upkeep.notified().await;
        // Streams first take what they can, so that only the queues of slow ones are shed.
        yield_to_io::<R>().await;
        published.change(Hub::keep_up);
    }
}

async fn catch_up<R: Runtime>(published: Arc<Published>, space: Arc<Space>) {
    let mut allowance = Allowance::new(R::yield_to_io);
    let take_memory = |bytes| space.memory.take_for_events(bytes);
    while !published.have_watches_ended() {
        published.catch_up.notified().await;
        catch_up::catch_up(&*published, &take_memory, &mut allowance).await;
    }
}
