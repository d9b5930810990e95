//! Writes the data directory of a member whose cluster begins with the data of a snapshot file.
//!
//! All members start from the same state, so it is not in the log: the log begins behind a checkpoint that has it.
//! A member that is added later receives the state from the leader. The cluster's id depends on the state. So members
//! that were restored from different files, or not at all, refuse each other. The first start raises the revision
//! (`node/directory/recovery`).

use std::fmt::Display;

use crate::backup::archive::{Archive, ArchivedValues};
use crate::backup::snapshot::Content;
use crate::node::members::identity;
use crate::node::{NodeConfig, OpenError, Recovery};
use crate::runtime::{Disk, Runtime};
use crate::state::members::id;
use crate::state::v2;
use crate::state::{State, StateMeta, View};
use crate::store::checkpoint::{Incoming, Opened, Staged, Tables};
use crate::store::codec::membership::{self, Membership};
use crate::store::codec::{Encoding, snapshot};
use crate::store::wal::{Wal, WalOptions};
use crate::types::LogPosition;
use crate::types::limits::SAFEGUARDS_LEVEL;

/// The member of a restored data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The member's id.
    pub member_id: u64,
    /// The id of its new cluster.
    pub cluster_id: u64,
}

/// Writes the data directory `disk`, which must be empty, for the member that `config` names in its initial cluster.
/// Large values of `content` may be in a continuous `backup`. The cluster raises the revision by at least `raise`, or
/// keeps it.
pub(crate) async fn restore<R: Runtime>(
    disk: &R::Disk,
    config: &NodeConfig,
    (content, v2): (Content, v2::Store),
    backup: Option<(&Archive, ArchivedValues)>,
    raise: Option<u64>,
) -> Result<Restored, OpenError> {
    let path = disk.display();
    let failed =
        |error: &dyn Display| OpenError::Disk(format!("cannot write data directory {path}: {error}"));
    identity::lock::<R>(disk).await?;
    let mut identity = identity::bootstrap(config)?;
    let meta = StateMeta { members: identity.members.clone(), ..State::new().meta() };
    let mut state = content
        .into_state_with(meta)
        .map_err(|error| OpenError::Damaged(format!("the snapshot cannot be restored: {error}")))?
        .with_v2(v2);
    // Earlier releases must not join, because they know neither the raise nor the terms that the founders reserve.
    state.raise_level(SAFEGUARDS_LEVEL);
    let ids: Vec<u64> = identity.members.iter().map(|member| member.id).collect();
    identity.cluster_id = id::restored_cluster_id(&ids, state.digest());
    let first = LogPosition::default();
    let membership =
        Membership { log: Some(first), configs: vec![ids.into_iter().collect()], ..Membership::default() };
    let opened = Tables::<R>::open(disk, config.segment_bytes).await;
    let Opened { mut tables, incoming, .. } = opened.map_err(|error| failed(&error))?;
    let (view, membership) = (state.view(), membership::encode(&membership));
    let saved = match backup {
        None => tables.replace(&view, first, membership, false).await,
        Some(backup) => {
            let staged = download(&view, backup, incoming).await.map_err(|error| failed(&error))?;
            tables.install(&view, first, membership, &staged).await
        }
    };
    saved.map_err(|error| failed(&error))?;
    let options = WalOptions { segment_bytes: config.segment_bytes, ..WalOptions::default() };
    let (wal, _) = Wal::<R>::open(disk.clone(), options).await.map_err(|error| failed(&error))?;
    wal.purge(first).await.map_err(|error| failed(&error))?;
    Recovery::Restored(raise).write(disk).await.map_err(|error| failed(&error))?;
    // The last file, because a directory without it is not complete.
    identity::create::<R>(disk, &mut identity).await?;
    Ok(Restored { member_id: identity.member_id, cluster_id: identity.cluster_id })
}

/// Writes the records of `view` to tables, with their values from the backup.
async fn download<R: Runtime>(
    view: &View,
    (archive, mut values): (&Archive, ArchivedValues),
    mut incoming: Incoming<R>,
) -> Result<Staged, Box<dyn std::error::Error + Send + Sync>> {
    let (mut records, encoding) = (view.physical_records(0).peekable(), Encoding::of(view));
    while records.peek().is_some() {
        let batch = snapshot::next_batch(&mut records);
        values.fill(archive, &batch).await.map_err(String::from)?;
        incoming = R::spawn_blocking("checkpoint", move || incoming.add(&batch, encoding).map(|()| incoming))
            .await??;
    }
    Ok(R::spawn_blocking("checkpoint", move || incoming.stage()).await??)
}
