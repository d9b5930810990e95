//! The tasks that do the background work of all watch streams. Each takes one turn per round of the scheduler, however
//! many streams need it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;

use super::Node;
use super::catch_up::{self, Allowance};
use super::published::Published;
use super::space::Space;
use crate::runtime::{Runtime, select, yield_to_io};
use crate::state::watch::{Hub, SharedHub};

/// After a change of users or roles, so many streams are woken between two pauses.
const RECHECKED_STREAMS: usize = 128;
const RECHECK_PAUSE: Duration = Duration::from_millis(10);

/// Starts the tasks. They end with the watch streams.
pub(super) fn start<R: Runtime>(node: &Node<R>) {
    let published = &node.inner.published;
    R::spawn("watch upkeep", join(keep_up::<R>(published.clone()), recheck::<R>(published.clone()))).detach();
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

/// A stream checks its permissions before it sends anything. This only tells the idle ones that they have lost them, so it
/// can take its time, and one pass serves any number of changes.
async fn recheck<R: Runtime>(published: Arc<Published>) {
    let mut last = None;
    while !published.have_watches_ended() {
        last = published.notify_after(last, knob!(RECHECKED_STREAMS, 2));
        R::sleep(RECHECK_PAUSE).await;
        if last.is_none() {
            published.users_changed.notified().await;
        }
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
