//! Finds who has written a range of keys, by replaying a backup from its newest base backwards.

use std::ops::RangeInclusive;

use super::audit::{complete_bases, replay_section};
use super::objects::Archive;
use super::pace::Failure;
use super::restore::choose_cluster;
use super::writes::WriteList;
use crate::state::insight::history::Inquiry;
use crate::state::insight::pb::Write;

/// What a backup says about an inquiry.
pub(crate) struct PastWrites {
    /// Oldest first. More than the limit if that leaves some out.
    pub writes: Vec<Write>,
    /// The oldest revision whose write the backup has.
    pub first_revision: Option<i64>,
}

/// Only writes within `times`, in milliseconds since 1970, count. Errors: one line.
pub(crate) async fn past_writes(
    archive: &Archive,
    cluster_id: Option<u64>,
    inquiry: &Inquiry,
    times: RangeInclusive<i64>,
) -> Result<PastWrites, String> {
    let (mut found, mut is_complete) = (PastWrites { writes: Vec::new(), first_revision: None }, false);
    for history in choose_cluster(archive, cluster_id).await?.into_iter().rev() {
        let sections = archive.sections(history).await.map_err(Failure::from)?;
        let bases = complete_bases(archive, history, &sections).await?;
        for (at, base) in bases.iter().copied().enumerate().rev() {
            let (section, later) = (sections[base], found.first_revision);
            found.first_revision = Some(section.revision + 1);
            if is_complete || section.revision >= *inquiry.revisions.end() || section.time_ms > *times.end() {
                continue;
            }
            let (list, next) = (WriteList::new(inquiry.clone(), times.clone()), bases.get(at + 1).copied());
            let replay = replay_section(archive, history, &sections, (base, next), Some(list)).await?;
            let mut writes = replay.writes.map(WriteList::finish).unwrap_or_default();
            // A new history may begin before the old one ends.
            writes.retain(|write| later.is_none_or(|later| write.revision < later));
            found.writes.splice(..0, writes);
            is_complete = found.writes.len() > inquiry.limit
                || section.revision < *inquiry.revisions.start()
                || section.time_ms < *times.start();
        }
    }
    Ok(found)
}
