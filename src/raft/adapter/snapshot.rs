//! Snapshots for openraft: an O(1) view to send, and the checkpoint as openraft's snapshot builder.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::RaftSnapshotBuilder;

use super::replica::Replica;
use super::type_config::{self, CommittedLeaderId, SnapshotMeta, TypeConfig};
use crate::runtime::Runtime;
use crate::state::{State, View};

pub type Snapshot = openraft::Snapshot<CommittedLeaderId, u64, (), Box<SnapshotData>>;

/// The content of a snapshot. openraft receives it in a box: it is larger than any other part of
/// openraft's commands, and each command would be as large.
#[derive(Clone)]
pub struct SnapshotData {
    /// The state to send.
    pub view: View,
    /// The received and verified state to install; `None` for a snapshot to send.
    pub received: Option<State>,
}

impl SnapshotData {
    /// A snapshot to send.
    pub fn to_send(view: View) -> Box<SnapshotData> {
        Box::new(SnapshotData { view, received: None })
    }
}

/// Saves a checkpoint when openraft asks for a snapshot. openraft purges the log only behind its last
/// snapshot, so a durable checkpoint holds every purged entry. While the disk is full there is no new snapshot.
pub struct SnapshotBuilder<R: Runtime> {
    replica: Arc<Replica<R>>,
}

impl<R: Runtime> SnapshotBuilder<R> {
    pub fn new(replica: Arc<Replica<R>>) -> Self {
        SnapshotBuilder { replica }
    }
}

impl<R: Runtime> RaftSnapshotBuilder<TypeConfig<R>> for SnapshotBuilder<R> {
    type SnapshotData = Box<SnapshotData>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        // Locked before the view is taken: a snapshot installed meanwhile must not be overwritten by an
        // older view.
        let mut checkpoint = self.replica.checkpoint.lock().await;
        let (view, applied, meta, changes, unsaved, requests) = {
            let mut replica = self.replica.lock();
            let unsaved = replica.take_unsaved();
            let changes = std::mem::take(&mut replica.changes);
            let requests = std::mem::take(&mut replica.checkpoint_requests);
            (replica.state.view(), replica.applied, replica.snapshot_meta(), changes, unsaved, requests)
        };
        let is_rewrite = requests.iter().any(|(is_rewrite, waiting)| *is_rewrite && !waiting.is_closed());
        let respond = |has_space| requests.into_iter().for_each(|(_, waiting)| _ = waiting.send(has_space));
        let Some(position) = applied else {
            // Nothing was ever applied, so there is nothing to save.
            respond(true);
            return Ok(Snapshot { meta, snapshot: SnapshotData::to_send(view) });
        };
        if buggify!("slow checkpoint") {
            R::sleep(Duration::from_millis(300)).await;
        }
        let membership = type_config::encode_stored(&meta.last_membership);
        if !mutant!(PurgeBeforeCheckpoint)
            && let Err(error) = checkpoint.save(&view, position, membership.clone(), changes).await
        {
            if !error.is_disk_full() {
                R::crash(&format!("the checkpoint at log index {} failed: {error}", position.index));
            }
            tracing::error!(%error, "the disk is full, so no checkpoint was saved and the log grows; free some space on it");
            self.replica.lock().add_unsaved(unsaved);
            self.replica.checkpoint_postponed.notify_one();
            respond(false);
            // openraft ignores a snapshot that is older than its last one.
            let meta = SnapshotMeta { last_log_id: None, ..meta };
            return Ok(Snapshot { meta, snapshot: SnapshotData::to_send(view) });
        }
        self.replica.set_durable(position);
        let rewritten =
            if is_rewrite { checkpoint.replace(&view, position, membership).await } else { Ok(()) };
        if let Some(error) = rewritten.as_ref().err().filter(|error| !error.is_disk_full()) {
            R::crash(&format!("the new checkpoint at log index {} failed: {error}", position.index));
        }
        respond(rewritten.is_ok());
        Ok(Snapshot { meta, snapshot: SnapshotData::to_send(view) })
    }
}
