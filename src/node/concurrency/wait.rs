//! Waits for changes of keys.

use std::sync::Arc;

use bytes::Bytes;

use super::order::Wanted;
use crate::node::api::{RequestContext, WatchCreate, WatchOutput};
use crate::node::{Node, WatchSession};
use crate::runtime::Runtime;
use crate::state::watch::SharedEvent;
use crate::types::{Error, KeyRange, Login};

/// Approximate size of the watch output that is read at once.
const OUTPUT_BYTES: usize = 16 * 1024;

/// The events of a range of keys.
pub struct Events<R: Runtime> {
    session: WatchSession<R>,
    /// Events that were received and not returned yet.
    received: std::vec::IntoIter<Arc<SharedEvent>>,
    /// Whether the watch was cancelled, so that no more events follow.
    is_canceled: bool,
}

impl<R: Runtime> Events<R> {
    /// Watches `range` from `revision` on, as the user `login`.
    pub async fn watch(node: &Node<R>, range: KeyRange, revision: i64, login: Option<Login>) -> Self {
        let context = RequestContext { login, ..RequestContext::default() };
        let mut session = node.watch_session(context, None);
        let create = WatchCreate {
            range,
            start_revision: revision,
            progress_notify: false,
            filters: Vec::new(),
            prev_kv: false,
            watch_id: 0,
            fragment: false,
        };
        session.create(create).await;
        Events { session, received: Vec::new().into_iter(), is_canceled: false }
    }

    /// Waits for the next event. `None` if events were compacted before they were received. Errors: Stopped.
    pub async fn next(&mut self) -> Result<Option<Arc<SharedEvent>>, Error> {
        loop {
            if let Some(event) = self.received.next() {
                return Ok(Some(event));
            }
            if self.is_canceled {
                sometimes!("a compaction overtakes a client that waits for a lock or observes an election");
                return Ok(None);
            }
            let outputs = self.session.next(knob!(OUTPUT_BYTES, 1)).await.ok_or(Error::Stopped)?;
            let mut events = Vec::new();
            for output in outputs {
                match output {
                    WatchOutput::Canceled { .. } | WatchOutput::Refused { .. } => self.is_canceled = true,
                    WatchOutput::Events { events: some, .. } => {
                        events.extend_from_slice(some.as_slice());
                    }
                    WatchOutput::Created { .. } | WatchOutput::Progress { .. } => {}
                }
            }
            self.received = events.into_iter();
        }
    }
}

impl<R: Runtime> Node<R> {
    /// Waits until the queue of `name` has no key that was created before `revision`.
    pub(super) async fn wait_for_older_keys(
        &self,
        name: &[u8],
        revision: i64,
        context: RequestContext,
    ) -> Result<(), Error> {
        loop {
            let (key, from) = match self.find_queued((name, Wanted::Before(revision)), false, context).await?
            {
                (Some(ahead), view) => (Bytes::copy_from_slice(ahead.key()), view.revision() + 1),
                (None, _) => return Ok(()),
            };
            self.wait_for_deletion(key, from, context.login).await?;
            mutant!(LockWaitsForOne => return Ok(()));
        }
    }

    /// Waits until `key` is deleted at revision `from` or later. Also returns if the events were compacted.
    pub(super) async fn wait_for_deletion(
        &self,
        key: Bytes,
        from: i64,
        login: Option<Login>,
    ) -> Result<(), Error> {
        let mut events = Events::watch(self, KeyRange::single(key), from, login).await;
        while let Some(event) = events.next().await? {
            if event.kv().is_tombstone() {
                break;
            }
        }
        Ok(())
    }
}
