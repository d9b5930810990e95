//! Lists what a backup can restore.

use super::cluster_id::etcd_id;
use super::names::{History, Object, Section};
use super::objects::{Archive, Seal, has_base, is_unusable};
use super::restore::failed;
use super::timeline::time;
use crate::runtime::WallTime;
use crate::store::codec::log::piece::Mark;

/// The part of a backup that can be restored without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// The id that its clients see instead, after a takeover from etcd.
    pub etcd_id: Option<u64>,
    /// Time and revision of the first base.
    pub begin: (WallTime, i64),
    /// Time and revision of the last mark.
    pub end: (WallTime, i64),
}

async fn is_unreadable(archive: &Archive, history: History, section: Section) -> Result<bool, String> {
    Ok(matches!(
        archive.seal_of(history, section).await.map_err(failed)?,
        Some(Seal::Locked | Seal::Cleartext)
    ))
}

/// The number of sections that need other keys, and that [`status`] therefore leaves out.
pub(crate) async fn unreadable_sections(archive: &Archive) -> Result<usize, String> {
    let (histories, mut count) = (archive.histories().await.map_err(failed)?, 0);
    for (history, section) in archive.sections_of(&histories).await.map_err(failed)? {
        count += usize::from(is_unreadable(archive, history, section).await?);
    }
    Ok(count)
}

/// What can be restored, oldest first. Parts with another key are left out.
pub async fn status(archive: &Archive) -> Result<Vec<Span>, String> {
    let (mut spans, mut unusable) = (Vec::new(), None);
    for history in archive.histories().await.map_err(failed)? {
        let sections = archive.sections(history).await.map_err(failed)?;
        let (mut begin, mut end) = (None, None);
        for section in sections {
            let objects = archive.objects(history, section).await.map_err(failed)?;
            if begin.is_none() && has_base(&objects) && !is_unreadable(archive, history, section).await? {
                begin = Some((time(section.time_ms), section.revision));
            }
            match last_mark(archive, history, section, &objects).await {
                Err(error) if is_unusable(&error) => unusable = Some(failed(error)),
                read => {
                    end = end.max(read.map_err(failed)?.map(|mark| (mark.index, mark.time_ms, mark.revision)))
                }
            }
        }
        let (cluster_id, etcd_id) = (history.cluster_id, etcd_id(archive, history).await.map_err(failed)?);
        let end = end.map(|(_, time_ms, revision)| (time(time_ms), revision));
        spans.extend(begin.zip(end).map(|(begin, end)| Span { cluster_id, etcd_id, begin, end }));
    }
    unusable.filter(|_| spans.is_empty()).map_or(Ok(spans), Err)
}

/// The last mark among the `objects` of a section. An upload in several pieces may have one in its last piece only.
async fn last_mark(
    archive: &Archive,
    history: History,
    section: Section,
    objects: &[Object],
) -> std::io::Result<Option<Mark>> {
    for object in objects.iter().rev() {
        if !matches!(object, Object::Base { part: 1.., .. })
            && let Some(mark) = archive.read_piece(history, section, *object).await?.marks.pop()
        {
            return Ok(Some(mark));
        }
        mutant!(StatusNeedsLastMark if matches!(object, Object::Log { .. }) => break);
    }
    Ok(None)
}
