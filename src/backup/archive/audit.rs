//! Replays all that a backup claims to restore.

use super::base::{HEAD, read_base};
use super::chain::find_log;
use super::cluster_id::histories_of;
use super::names::{History, Section};
use super::objects::Archive;
use super::pace::{Failure, Unpaced};
use super::replay::{Goal, Replay};
use super::restore::no_backup;
use super::values::RESIDENT_BYTES;
use super::writes::WriteList;
use crate::store::codec::log::piece::Mark;

/// The result for one history.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Audit {
    pub history: History,
    /// The revisions from its first base to the end of its log.
    pub revisions: (i64, i64),
    /// Why some of them cannot be restored, one line each.
    pub problems: Vec<String>,
}

/// Restores each base, applies its log, and compares the result with the next base. Errors: the backup cannot be
/// reached, or there is none.
pub(crate) async fn audit(archive: &Archive, cluster_id: Option<u64>) -> Result<Vec<Audit>, String> {
    let histories = match cluster_id {
        Some(cluster_id) => histories_of(archive, cluster_id).await?,
        None => archive.histories().await.map_err(Failure::from)?,
    };
    let mut audits = Vec::new();
    for (at, history) in histories.iter().copied().enumerate() {
        let is_newest = histories.get(at + 1).is_none_or(|next| next.cluster_id != history.cluster_id);
        match audit_history(archive, history).await? {
            Some(audit) => audits.push(audit),
            None if is_newest => {
                let problem = "its newest part has no complete base snapshot".to_owned();
                audits.push(Audit { history, revisions: (0, 0), problems: vec![problem] });
            }
            None => {}
        }
    }
    if audits.is_empty() {
        return Err(no_backup(cluster_id));
    }
    Ok(audits)
}

/// `None` if the history has no complete base.
async fn audit_history(archive: &Archive, history: History) -> Result<Option<Audit>, Failure> {
    let sections = archive.sections(history).await?;
    let bases = complete_bases(archive, history, &sections).await?;
    let Some(first) = bases.first().map(|at| sections[*at].revision) else { return Ok(None) };
    let mut audit = Audit { history, revisions: (first, first), problems: Vec::new() };
    for (at, base) in bases.iter().copied().enumerate() {
        match replay_section(archive, history, &sections, (base, bases.get(at + 1).copied()), None).await {
            Ok(replay) => audit.revisions.1 = replay.result().0.revision(),
            Err(Failure::Damaged(problem) | Failure::Mismatch(problem)) => {
                audit.problems.push(format!("from revision {} on: {problem}", sections[base].revision));
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(Some(audit))
}

/// The indexes of the `sections` that have a whole base.
pub(super) async fn complete_bases(
    archive: &Archive,
    history: History,
    sections: &[Section],
) -> Result<Vec<usize>, Failure> {
    let mut bases = Vec::new();
    for (at, section) in sections.iter().enumerate() {
        bases.extend(archive.has_base(history, *section).await?.then_some(at));
    }
    Ok(bases)
}

/// Replays from the base of `sections[base]` to that of `sections[next]`, or to the end.
pub(super) async fn replay_section(
    archive: &Archive,
    history: History,
    sections: &[Section],
    (base, next): (usize, Option<usize>),
    writes: Option<WriteList>,
) -> Result<Replay, Failure> {
    let goal = next.map_or(Goal::End, |next| Goal::Entry(sections[next].index));
    let mut replay = read_base(archive, history, sections[base], goal, RESIDENT_BYTES, &Unpaced).await?;
    replay.writes = writes;
    // A deposed leader may have left a part of this log in the sections that follow.
    let near = next.map_or(sections, |next| &sections[..sections.len().min(next + 2)]);
    let (chain, hole) = find_log(archive, history, near, base, replay.next()).await?;
    let mut replay = replay.apply_log(archive, history, chain, &Unpaced).await?;
    let (state, _) = replay.result();
    let Some(next) = next.map(|next| sections[next]) else {
        replay.confirm()?;
        return hole.map(|hole| replay.missing(hole - 1)).map_or(Ok(replay), Err);
    };
    if !replay.is_reached() {
        return Err(replay.missing(hole.map_or(next.index, |hole| next.index.min(hole - 1))));
    }
    let head = archive.read_piece(history, next, HEAD).await?;
    if head.marks.first().is_none_or(|Mark { digest, .. }| *digest != state.digest()) {
        let revision = next.revision;
        return Err(Failure::Mismatch(format!(
            "the log does not lead to the base snapshot at revision {revision}"
        )));
    }
    replay.writes.iter_mut().for_each(|writes| writes.date(next.time_ms));
    Ok(replay)
}
