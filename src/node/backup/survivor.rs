//! The state in the data directory of a stopped member, for a new cluster after the loss of a quorum.

use crate::backup::snapshot::{Content, Origin, SnapshotStream, v2_of};
use crate::legacy::format_1::Whole;
use crate::node::OpenError;
use crate::node::directory::read_whole;
use crate::node::members::identity;
use crate::runtime::Runtime;
use crate::state::v2;
use crate::state::{State, View};
use crate::types::{LogPosition, Member, Reads};

/// What a stopped member has left: its state after the whole log, also after entries that were never committed.
#[derive(Debug)]
pub struct Survivor {
    /// The member's id; 0 if the directory has lost its identity.
    pub member_id: u64,
    /// The id of its cluster; 0 likewise.
    pub cluster_id: u64,
    /// Position of the last log entry. `None` if the member has never had one.
    pub last: Option<LogPosition>,
    pub(super) state: State,
}

impl Survivor {
    /// Reads the data directory `disk`, and leaves its data as it is. Fails if the member runs.
    pub async fn read<R: Runtime>(disk: &R::Disk) -> Result<Survivor, OpenError> {
        identity::lock::<R>(disk).await?;
        Survivor::read_locked::<R>(disk).await
    }

    /// The same for a caller that has locked the directory.
    pub(crate) async fn read_locked<R: Runtime>(disk: &R::Disk) -> Result<Survivor, OpenError> {
        let Whole { member_id, cluster_id, last, state } = read_whole::<R>(disk).await?;
        Ok(Survivor { member_id, cluster_id, last, state })
    }

    /// Reads every value. Errors: the first that is corrupt. Blocks.
    pub(crate) fn verify_values(&self) -> Result<(), OpenError> {
        let read = self.state.view().records().try_for_each(|record| record.fetch(Reads::Blocking).map(drop));
        read.map_err(|unread| OpenError::Damaged(unread.to_string()))
    }

    /// The members of the cluster, as this one knew them.
    pub fn members(&self) -> Vec<Member> {
        self.state.members().iter().cloned().collect()
    }

    pub(crate) fn view(&self) -> View {
        self.state.view()
    }

    /// The newest revision.
    pub fn revision(&self) -> i64 {
        self.state.revision()
    }

    /// A snapshot file that etcd 3.5, 3.6 and 3.7 restore.
    pub(crate) fn snapshot_for_etcd(&self) -> SnapshotStream {
        let LogPosition { term, index, .. } = self.last.unwrap_or_default();
        SnapshotStream::portable(self.state.view(), &Origin { applied_index: index + 1, term: term.max(1) })
    }

    /// The v2 store for a new cluster.
    pub(crate) fn v2(&self) -> v2::Store {
        v2_of(&self.state.view())
    }

    /// The other data for a new cluster.
    pub fn content(&self) -> Content {
        Content::of(&self.state.view())
    }
}
