//! Writes the data directory of a member that takes over from etcd (docs/internals/takeover.md).
//!
//! One member begins with the state, as after a restore. The others begin empty and without a membership, so they never
//! campaign, and receive the state from it.

use std::collections::BTreeSet;
use std::fmt::Display;

use crate::backup::snapshot::RecordSink;
use crate::node::NodeConfig;
use crate::node::directory::storage::Imported;
use crate::node::members::identity;
use crate::runtime::{Disk, Runtime};
use crate::state::State;
use crate::store::checkpoint::{Draft, Loaded, Opened, Tables};
use crate::store::codec::identity::Identity;
use crate::store::codec::membership::{self, Membership};
use crate::store::codec::takeover::Decision;
use crate::store::wal::{Wal, WalOptions};
use crate::types::{KeyValue, LogPosition, Member, Vote};

/// Term and index go on from etcd's, because clients see them.
fn first_position(decision: &Decision) -> LogPosition {
    LogPosition { term: decision.term, leader: 0, index: decision.log.index + 1 }
}

fn failed(disk: &impl Disk, error: &dyn Display) -> String {
    format!("cannot write data directory {}: {error}", disk.display())
}

impl<R: Runtime> RecordSink for Draft<R> {
    fn add(&mut self, record: &KeyValue, value: &[u8]) {
        Draft::add(self, record, value);
    }

    fn discard(&mut self) {
        Draft::discard(self);
    }
}

/// Writes the checkpoint of the proposer, with the state that `import` returns on another thread. There must be none.
pub(crate) async fn save_state<R: Runtime>(
    disk: &R::Disk,
    config: &NodeConfig,
    import: impl FnOnce(&mut dyn RecordSink) -> Result<State, String> + Send + 'static,
    decision: &Decision,
) -> Result<Imported<R>, String> {
    let opened = Tables::<R>::open(disk, config.segment_bytes).await;
    let Opened { mut tables, incoming, .. } = opened.map_err(|error| failed(disk, &error))?;
    let mut draft = tables.begin_draft();
    let read =
        R::spawn_blocking("etcd's database", move || import(&mut draft).map(|it| (it, draft.finish())));
    let (state, drafted) = read.await.map_err(|error| error.to_string())??;
    let (view, drafted) = (state.view(), drafted.map_err(|error| failed(disk, &error))?);
    for alarm in view.alarms().iter() {
        tracing::warn!(%alarm, "an etcd alarm remains active until an operator disarms it");
    }
    tracing::info!(revision = view.revision(), bytes = view.size_bytes(), "saving etcd's data");
    let (members, first) = (view.members(), first_position(decision));
    let ids = |learners: bool| -> BTreeSet<u64> {
        members.iter().filter(|member| member.is_learner == learners).map(|member| member.id).collect()
    };
    let membership = Membership {
        log: Some(first),
        configs: vec![ids(false)],
        learners: ids(true),
        ..Membership::default()
    };
    let membership = membership::encode(&membership);
    let saved = tables.save_imported(&view, first, membership.clone(), drafted).await;
    saved.map_err(|error| failed(disk, &error))?;
    Ok(Imported(Opened::new(tables, Some(Loaded { state, applied: first, membership }), incoming)))
}

/// Writes the other files of `member_id`, the identity last. Can be repeated after a crash.
pub(crate) async fn complete<R: Runtime>(
    disk: &R::Disk,
    config: &NodeConfig,
    member_id: u64,
    decision: &Decision,
) -> Result<(), String> {
    let is_founder = decision.proposer == member_id;
    if is_founder {
        let options = WalOptions { segment_bytes: config.segment_bytes, ..WalOptions::default() };
        let (wal, _) = Wal::<R>::open(disk.clone(), options).await.map_err(|error| failed(disk, &error))?;
        let vote = Vote { term: decision.term, voted_for: Some(member_id), committed: false };
        wal.save_vote(vote).await.map_err(|error| failed(disk, &error))?;
        wal.purge(first_position(decision)).await.map_err(|error| failed(disk, &error))?;
    }
    let member = |(id, peer_urls): (u64, Vec<String>)| Member { id, peer_urls, ..Member::default() };
    let (cluster_id, members) = (decision.attempt, decision.members.iter().cloned().map(member).collect());
    let mut identity =
        Identity { member_id, cluster_id, directory: 0, is_founder, has_old_files: false, members };
    identity::create::<R>(disk, &mut identity).await.map_err(|error| error.to_string())
}
