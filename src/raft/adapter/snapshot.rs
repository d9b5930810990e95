//! Snapshots for openraft: an O(1) view to send, and the checkpoint as openraft's snapshot builder.

use std::io;
use std::sync::Arc;

use openraft::RaftSnapshotBuilder;

use super::replica::Replica;
use super::type_config::{CommittedLeaderId, Membership, SnapshotMeta, TypeConfig};
use crate::runtime::Runtime;
use crate::state::{State, View};
use crate::store::checkpoint::Staged;

pub type Snapshot = openraft::Snapshot<CommittedLeaderId, Membership, Box<SnapshotData>>;

/// The content of a snapshot. openraft receives it in a box: it is larger than any other part of
/// openraft's commands, and each command would be as large.
#[derive(Clone)]
pub struct SnapshotData {
    /// The state to send.
    pub view: View,
    /// The received and verified state to install; `None` for a snapshot to send.
    pub received: Option<State>,
    /// The tables that have its records. Without them the checkpoint gets a copy.
    pub staged: Option<Arc<Staged>>,
}

impl SnapshotData {
    /// A snapshot to send.
    pub fn to_send(view: View) -> Box<SnapshotData> {
        Box::new(SnapshotData { view, received: None, staged: None })
    }
}

/// Gives openraft the last checkpoint when it asks for a snapshot. openraft purges the log only behind its last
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
        if self.replica.lock().unreported.is_none() {
            self.replica.save().await;
        }
        let mut replica = self.replica.lock();
        // openraft ignores a snapshot that is older than its last one, and it does not look at the view.
        let meta = replica
            .unreported
            .take()
            .unwrap_or_else(|| SnapshotMeta { last_log_id: None, ..replica.snapshot_meta() });
        Ok(Snapshot { meta, snapshot: SnapshotData::to_send(replica.state.view()) })
    }
}
