//! Finds out whether the newest part of a backup can still be restored. Lifecycle rules and people remove objects.
//!
//! [`check`] is cheap and finds most losses early. Only [`verify`] shows that the backup restores.

use std::io;

use super::base::read_base;
use super::chain::find_log;
use super::names::{History, Object, Section};
use super::objects::{Archive, has_base, is_unusable};
use super::pace::{Failure, Pace, Step};
use super::replay::Goal;
use super::values::RESIDENT_BYTES;
use crate::store::codec::frame;
use crate::store::codec::log::piece::Mark;

/// Objects whose content one check reads.
const READS: usize = 4;

/// What a member believes to have saved: a base, and the log up to the entry `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Saved {
    pub history: History,
    pub section: Section,
    pub last: u64,
}

/// What is missing or damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    Base,
    Log,
    /// No object is lost, but a restore would prefer a later history, which nobody continues.
    Hidden {
        by: History,
    },
    /// Another cluster with the same id writes to this history.
    Shared,
}

/// Checks that all objects of `saved` are there, and the content of a few of them, which take turns by `round`. Returns
/// the index of the last entry in the history. Errors: the backup cannot be reached.
pub(crate) async fn check(archive: &Archive, saved: Saved, round: usize) -> io::Result<Result<u64, Loss>> {
    let Saved { history, section, last } = saved;
    let newest = archive.histories().await?.into_iter().rfind(|other| other.cluster_id == history.cluster_id);
    if let Some(by) = newest.filter(|newest| newest.number > history.number) {
        return Ok(Err(Loss::Hidden { by }));
    }
    let sections = archive.sections(history).await?;
    let Some(base) = sections.iter().position(|other| *other == section) else { return Ok(Err(Loss::Log)) };
    let (chain, hole) = find_log(archive, history, &sections, base, section.index + 1).await?;
    let reach = chain.last().map_or(section.index, |piece| piece.last);
    if reach < last {
        return Ok(Err(Loss::Log));
    }
    let objects = archive.objects(history, section).await?;
    if !has_base(&objects) {
        return Ok(Err(Loss::Base));
    }
    let parts =
        objects.into_iter().filter(|it| matches!(it, Object::Base { .. })).map(|part| (section, part));
    let pieces = chain.into_iter().map(|piece| (piece.section, piece.object()));
    let all: Vec<(Section, Object)> = parts.chain(pieces).collect();
    for (section, object) in all.iter().cycle().skip(round * READS % all.len()).take(READS.min(all.len())) {
        match read(archive, history, *section, *object).await {
            Ok(()) => {}
            Err(error) if !is_unusable(&error) => return Err(error),
            Err(_) if matches!(object, Object::Base { .. }) => return Ok(Err(Loss::Base)),
            Err(_) => return Ok(Err(Loss::Log)),
        }
    }
    Ok(Ok(sections.iter().map(|section| section.index).chain(hole).fold(reach, u64::max)))
}

/// Restores the state after the entry of `own`, a mark of this member, and compares the digests. Returns what has to be
/// saved again, and why. Errors: the backup cannot be reached, or memory is short.
pub(crate) async fn verify(
    archive: &Archive,
    history: History,
    own: Mark,
    pace: &impl Pace,
) -> Result<Option<(Loss, String)>, Failure> {
    let (sections, mut base) = (archive.sections(history).await?, None);
    for at in (0..sections.len()).rev() {
        if base.is_none()
            && sections[at].index <= own.index
            && archive.has_base(history, sections[at]).await?
        {
            base = Some(at);
        }
    }
    let Some(base) = base else { return Ok(Some((Loss::Base, "there is no complete base".to_owned()))) };
    let replay =
        match read_base(archive, history, sections[base], Goal::Entry(own.index), RESIDENT_BYTES, pace).await
        {
            Err(Failure::Damaged(reason)) => return Ok(Some((Loss::Base, reason))),
            read => read?,
        };
    let (chain, _) = find_log(archive, history, &sections, base, replay.next()).await?;
    let replay = match replay.apply_log(archive, history, chain, pace).await {
        Err(Failure::Damaged(reason)) => return Ok(Some((Loss::Log, reason))),
        Err(Failure::Mismatch(reason)) => return Ok(Some((Loss::Base, reason))),
        applied => applied?,
    };
    // A step of its own, because it takes long to free the state.
    pace.run(Step::default(), move || {
        Ok(match (replay.is_reached(), replay.result().0.digest() == own.digest) {
            (false, _) => Some((Loss::Log, replay.missing(own.index).to_string())),
            (true, false) => Some((Loss::Base, "it restores another state than this member had".to_owned())),
            (true, true) => None,
        })
    })
    .await
}

/// Whether all parts of a base are there and have valid checksums.
pub(crate) async fn has_intact_base(
    archive: &Archive,
    history: History,
    section: Section,
) -> io::Result<bool> {
    let objects = archive.objects(history, section).await?;
    for part in objects.iter().filter(|object| matches!(object, Object::Base { .. })) {
        match read(archive, history, section, *part).await {
            Err(error) if is_unusable(&error) => return Ok(false),
            read => read?,
        }
    }
    Ok(has_base(&objects))
}

async fn read(archive: &Archive, history: History, section: Section, object: Object) -> io::Result<()> {
    if !matches!(object, Object::Base { part: 1.., .. }) {
        return archive.read_piece(history, section, object).await.map(drop);
    }
    let content = archive.read(history, section, object).await?;
    let mut rest = &content[..];
    loop {
        (_, _, rest) =
            frame::decode(rest).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        if rest.is_empty() {
            return Ok(());
        }
    }
}
