//! Finds out whether the newest part of a backup can still be restored. Lifecycle rules and people remove objects.

use std::io;

use super::names::{History, Object, Section};
use super::objects::{Archive, has_base, is_unusable};
use super::restore::{Piece, find_log};
use crate::codec::frame;

/// Objects whose content one verification reads.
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
}

/// Checks that all objects of `saved` are there, and the content of a few of them, which take turns by `round`.
/// Errors: the backup cannot be reached.
pub(crate) async fn verify(archive: &Archive, saved: Saved, round: usize) -> Result<Option<Loss>, String> {
    let Saved { history, section, last } = saved;
    let histories = archive.histories().await.map_err(|error| error.to_string())?;
    let newest = histories.into_iter().rfind(|other| other.cluster_id == history.cluster_id);
    if let Some(by) = newest.filter(|newest| newest.number > history.number) {
        return Ok(Some(Loss::Hidden { by }));
    }
    let sections = archive.sections(history).await.map_err(|error| error.to_string())?;
    let Some(base) = sections.iter().position(|other| *other == section) else { return Ok(Some(Loss::Log)) };
    let (chain, _) = find_log(archive, history, &sections, base, section.index + 1).await?;
    if chain.last().map_or(section.index, |piece| piece.last) < last {
        return Ok(Some(Loss::Log));
    }
    let objects = archive.objects(history, section).await.map_err(|error| error.to_string())?;
    if !has_base(&objects) {
        return Ok(Some(Loss::Base));
    }
    let parts =
        objects.into_iter().filter(|it| matches!(it, Object::Base { .. })).map(|part| (section, part));
    let pieces =
        chain.into_iter().map(|Piece { section, first, last }| (section, Object::Log { first, last }));
    let all: Vec<(Section, Object)> = parts.chain(pieces).collect();
    for (section, object) in all.iter().cycle().skip(round * READS % all.len()).take(READS.min(all.len())) {
        match read(archive, history, *section, *object).await {
            Ok(()) => {}
            Err(error) if !is_unusable(&error) => return Err(error.to_string()),
            Err(_) if matches!(object, Object::Base { .. }) => return Ok(Some(Loss::Base)),
            Err(_) => return Ok(Some(Loss::Log)),
        }
    }
    Ok(None)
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
