//! Finds the backup that a new leader continues, among those of all clusters that had its id.
//!
//! A leader continues a backup only if the last pieces equal its own log and the members have the same directory ids.
//! Otherwise it tries the cluster ids that follow its own, and takes the next free one.

use std::io;
use std::time::Duration;

use crate::backup::archive::{Archive, End, Lineage, have_other_directories};
use crate::raft::Consensus;
use crate::runtime::Runtime;
use crate::store::codec::log::piece::LogPiece;

/// Time between two attempts to confirm the leadership.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Maximum time for a new leader to apply its log.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// More than a piece of the log has.
const MAX_READ_BYTES: usize = 8 * 1024 * 1024;

#[derive(Clone, Copy)]
pub(super) enum Found {
    /// Nothing in this backup contradicts the member's log and state.
    Own(End),
    /// The cluster has no backup yet, and this is its id there.
    Free(u64),
    /// The backup under this id needs a key that the member lacks. Writing beside it would weaken or hide it.
    Locked(u64),
}

/// `known` is the id under which the cluster has been saved here. Never completes unless this member leads. Errors: the backup cannot be reached.
pub(super) async fn find<R: Runtime>(
    consensus: &Consensus<R>,
    archive: &Archive,
    cluster_id: u64,
    known: Option<u64>,
) -> io::Result<Found> {
    let histories = archive.beginnings(cluster_id).await?;
    for history in &histories {
        if archive.is_locked(history.cluster_id).await? {
            match known {
                Some(known) if known != history.cluster_id => continue,
                // The old key was given up before the first base with the new one.
                Some(_) if archive.is_encrypting() => {}
                _ => return Ok(Found::Locked(history.cluster_id)),
            }
        }
        let end = archive.end_of(*history).await?;
        let lineage = Lineage::read(archive, end).await?;
        // A leader that was deposed meanwhile would take its successor's backup for another cluster's.
        let committed = committed(consensus).await;
        if end.position.map_or(end.section.index, |last| last.index) <= committed
            && !end.position.is_some_and(|last| consensus.has_other_entry(last))
            && !contradicts(consensus, lineage, committed).await
        {
            return Ok(Found::Own(end));
        }
        let kept = format!("{:x}", end.history.cluster_id);
        tracing::warn!(kept, "the backup has writes that this cluster lacks, so it is left as it is");
    }
    // This cluster may have been restored from that one, and then has the same secrets.
    if !archive.is_encrypting() {
        let mut others = archive.histories().await?;
        others.dedup_by_key(|history| history.cluster_id);
        for other in others {
            if archive.is_locked(other.cluster_id).await? {
                return Ok(Found::Locked(other.cluster_id));
            }
        }
    }
    committed(consensus).await;
    Ok(Found::Free(histories.first().map_or(cluster_id, |last| last.cluster_id.wrapping_add(1))))
}

/// An index up to which the log is committed, once a quorum has confirmed this leader.
async fn committed<R: Runtime>(consensus: &Consensus<R>) -> u64 {
    loop {
        match consensus.read_index_here().await {
            Ok(committed) => return committed.unwrap_or(0),
            Err(_) => R::sleep(RETRY_PAUSE).await,
        }
    }
}

async fn contradicts<R: Runtime>(consensus: &Consensus<R>, lineage: Lineage, committed: u64) -> bool {
    for piece in lineage.pieces {
        if has_other_entries(consensus, piece, committed).await {
            return true;
        }
    }
    // An older state has fewer members to compare, and no others.
    let _ = consensus.wait_applied(committed, R::now() + APPLY_TIMEOUT).await;
    consensus.applied_state().is_some_and(|own| have_other_directories(&lineage.members, &own.view.members()))
}

/// Compares the entries that the member's log still has.
async fn has_other_entries<R: Runtime>(consensus: &Consensus<R>, piece: LogPiece, committed: u64) -> bool {
    let LogPiece { previous, entries, .. } = &piece;
    if piece.last().index > committed || entries.iter().any(|entry| consensus.has_other_entry(entry.position))
    {
        return true;
    }
    let before = |at: usize| at.checked_sub(1).map_or(*previous, |before| entries[before].position);
    let Some(first) = (0..entries.len()).find(|at| consensus.has_position(before(*at))) else { return false };
    let own = consensus.read_log(entries[first].position.index, piece.last().index, MAX_READ_BYTES).await;
    own.unwrap_or_default().iter().zip(&entries[first..]).any(|(own, saved)| own != saved)
}
