//! A cluster that has taken over from etcd is saved under the id that its members use, but clients see etcd's.

use std::io;

use super::base::read_meta;
use super::names::History;
use super::objects::Archive;
use super::pace::Failure;
use crate::state::Members;

/// The id of the etcd cluster that the writer of `history` has taken over.
pub(super) async fn etcd_id(archive: &Archive, history: History) -> io::Result<Option<u64>> {
    for section in archive.sections(history).await?.into_iter().rev() {
        if let Some(meta) = read_meta(archive, history, section).await? {
            let members = Members::restore(meta.members, meta.removed_members);
            return Ok(members.ok().and_then(|members| members.etcd_cluster_id()));
        }
    }
    Ok(None)
}

/// The histories of the cluster that is saved under `cluster_id`, or else of the one whose clients know it by that.
pub(super) async fn histories_of(archive: &Archive, cluster_id: u64) -> Result<Vec<History>, String> {
    let mut histories = archive.histories().await.map_err(Failure::from)?;
    let mut saved_as = Vec::new();
    if histories.iter().all(|history| history.cluster_id != cluster_id) {
        for history in &histories {
            if etcd_id(archive, *history).await.map_err(Failure::from)? == Some(cluster_id) {
                saved_as.push(history.cluster_id);
            }
        }
        saved_as.dedup();
    }
    if saved_as.len() > 1 {
        let ids = Vec::from_iter(saved_as.iter().map(|id| format!("{id:x}"))).join(", ");
        return Err(format!(
            "cluster {cluster_id:x} has several backups; choose one with --cluster-id: {ids}"
        ));
    }
    histories.retain(|history| history.cluster_id == saved_as.first().copied().unwrap_or(cluster_id));
    Ok(histories)
}
