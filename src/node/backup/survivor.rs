//! The state in the data directory of a stopped member, for a new cluster after the loss of a quorum.

use crate::backup::Content;
use crate::codec::command_of;
use crate::codec::identity::Identity;
use crate::node::members::identity;
use crate::node::storage::Storage;
use crate::node::{NodeConfig, OpenError};
use crate::runtime::{Disk, Runtime};
use crate::state::State;
use crate::types::{LogPosition, Member};

/// Bytes of the log that are read at once.
const READ_BYTES: usize = 1 << 20;

/// What a stopped member has left: its state after the whole log, also after entries that were never committed.
#[derive(Debug)]
pub struct Survivor {
    /// The member's id.
    pub member_id: u64,
    /// The id of its cluster.
    pub cluster_id: u64,
    /// Position of the last log entry. `None` if the member has never had one.
    pub last: Option<LogPosition>,
    state: State,
}

impl Survivor {
    /// Reads the data directory `disk`, as a start of the member does. Fails if the member runs.
    pub async fn read<R: Runtime>(disk: &R::Disk) -> Result<Survivor, OpenError> {
        let path = disk.display();
        let Some(identity) = identity::read(disk).await? else {
            return Err(OpenError::Disk(format!("{path} is no data directory of a member")));
        };
        identity::lock::<R>(disk).await?;
        let storage = Storage::<R>::open(disk, &NodeConfig::new("", Vec::new())).await?;
        let Storage { wal, recovered, loaded, .. } = storage;
        let last = recovered.last.max(loaded.as_ref().map(|loaded| loaded.applied));
        let (mut state, mut next) =
            loaded.map_or_else(|| (State::new(), 0), |loaded| (loaded.state, loaded.applied.index + 1));
        loop {
            let entries = wal.read(next, u64::MAX, READ_BYTES).await;
            let entries = entries
                .map_err(|error| OpenError::Disk(format!("cannot read the log in {path}: {error}")))?;
            let Some(last) = entries.last() else { break };
            next = last.position.index + 1;
            for entry in &entries {
                let index = entry.position.index;
                let command = command_of(&entry.payload).map_err(|error| {
                    OpenError::Damaged(format!("log entry {index} in {path} cannot be applied: {error}"))
                })?;
                command.iter().for_each(|command| drop(state.apply_deferring(command)));
            }
        }
        let Identity { member_id, cluster_id, .. } = identity;
        Ok(Survivor { member_id, cluster_id, last, state })
    }

    /// The members of the cluster, as this one knew them.
    pub fn members(&self) -> Vec<Member> {
        self.state.members().iter().cloned().collect()
    }

    /// The newest revision.
    pub fn revision(&self) -> i64 {
        self.state.revision()
    }

    /// The data for a new cluster.
    pub fn content(&self) -> Content {
        Content::of(&self.state.view())
    }
}
