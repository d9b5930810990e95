//! Snapshots for openraft: an O(1) view to send, and the checkpoint as openraft's snapshot builder.

use std::io;
use std::sync::Arc;

use openraft::RaftSnapshotBuilder;

use super::type_config::{self, CommittedLeaderId, Membership, SnapshotMeta, TypeConfig};
use crate::runtime::Runtime;
use crate::state::{State, View};
use crate::store::Store;
use crate::store::checkpoint::Staged;
use crate::types::LogPosition;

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

/// openraft's description of a snapshot that ends at `last`.
pub fn snapshot_meta(last: Option<LogPosition>, membership: &[u8]) -> SnapshotMeta {
    let last_membership = type_config::decode_stored(membership).expect("the store has a valid membership");
    SnapshotMeta { last_log_id: last.map(type_config::log_id), last_membership }
}

/// Gives openraft the last checkpoint when it asks for a snapshot. openraft purges the log only behind its last
/// snapshot, so a durable checkpoint holds every purged entry. While the disk is full there is no new snapshot.
pub struct SnapshotBuilder<R: Runtime> {
    store: Arc<Store<R>>,
}

impl<R: Runtime> SnapshotBuilder<R> {
    pub fn new(store: Arc<Store<R>>) -> Self {
        SnapshotBuilder { store }
    }
}

impl<R: Runtime> RaftSnapshotBuilder<TypeConfig<R>> for SnapshotBuilder<R> {
    type SnapshotData = Box<SnapshotData>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        if self.store.lock().unreported.is_none() {
            // Without it there is nothing new to report.
            let _ = self.store.save().await;
        }
        let mut replica = self.store.lock();
        // openraft ignores a snapshot that is older than its last one, and it does not look at the view.
        let (last, membership) =
            replica.unreported.take().unwrap_or_else(|| (None, replica.membership.clone()));
        Ok(Snapshot {
            meta: snapshot_meta(last, &membership),
            snapshot: SnapshotData::to_send(replica.state.view()),
        })
    }
}
