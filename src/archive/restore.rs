//! Restores the state at a revision or a time.

use std::fmt::Display;

use futures_util::{StreamExt, stream};

use super::names::{History, Object, Section};
use super::objects::{Archive, has_base, is_unusable};
use super::replay::{Replay, Target};
use crate::codec::frame;
use crate::codec::log::piece::Mark;
use crate::codec::snapshot::Receiver;
use crate::runtime::WallTime;
use crate::state::{State, View};
use crate::types::LogPosition;

/// Objects that are read at the same time.
const READS: usize = 16;
/// Sections before a base that may have newer log: a new leader does not know a section that the old one has just begun.
const OVERLAP: usize = 2;
/// Older bases that are tried if a base is damaged or wrong. The log leads from each to the same state.
const SPARE_BASES: usize = 2;

/// A restored state.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The state.
    pub view: View,
    /// Id of the cluster that it is from.
    pub cluster_id: u64,
    /// The time since when the cluster had this state.
    pub time: WallTime,
    /// Whether there is newer data that cannot be restored, because its first base is not complete.
    pub lacks_newest: bool,
}

/// The part of a backup that can be restored without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// Time and revision of the first base.
    pub begin: (WallTime, i64),
    /// Time and revision of the last mark.
    pub end: (WallTime, i64),
}

pub(super) fn time(time_ms: i64) -> WallTime {
    WallTime(i128::from(time_ms) * 1_000_000)
}

fn failed(error: impl Display) -> String {
    format!("the backup cannot be read: {error}")
}

/// A piece of the log and its place.
#[derive(Clone, Copy)]
pub(super) struct Piece {
    pub section: Section,
    pub first: u64,
    pub last: u64,
}

/// The state of `target`. With the backups of several clusters in one place, `cluster_id` chooses one.
///
/// Errors: one line. Nothing is restored if a part that is needed is missing or damaged.
pub async fn restore(archive: &Archive, cluster_id: Option<u64>, target: Target) -> Result<Restored, String> {
    let histories = choose_cluster(archive, cluster_id).await?;
    let (history, sections, base) = find_base(archive, &histories, target).await?;
    let mut replayed = replay_from(archive, history, &sections, base, target).await;
    for older in (0..base).rev().take(SPARE_BASES) {
        if replayed.is_err()
            && let Ok(other) = replay_from(archive, history, &sections, older, target).await
            && other.replay.next() > sections[base].index
        {
            replayed = Ok(other);
        }
    }
    let Replayed { mut replay, is_reached, hole } = replayed?;
    let next = histories.iter().find(|other| other.number > history.number);
    if !is_reached {
        let has_revision = target == Target::Revision(replay.state.revision());
        if let Some(hole) = hole.filter(|_| !has_revision) {
            return Err(format!(
                "log entries {} to {} are missing from the backup; it can be restored up to revision {} ({})",
                replay.next(),
                hole - 1,
                replay.state.revision(),
                time(replay.mark.time_ms)
            ));
        }
        end_of_log(archive, &mut replay, target, next.copied()).await?;
    }
    Ok(Restored {
        view: replay.state.view(),
        cluster_id: history.cluster_id,
        time: time(replay.mark.time_ms),
        lacks_newest: target == Target::Newest && next.is_some(),
    })
}

/// A base with the log behind it.
struct Replayed {
    replay: Replay,
    /// Whether the log goes beyond the target.
    is_reached: bool,
    /// The first entry after a hole in the log.
    hole: Option<u64>,
}

/// Applies the log to the base of `sections[base]`.
async fn replay_from(
    archive: &Archive,
    history: History,
    sections: &[Section],
    base: usize,
    target: Target,
) -> Result<Replayed, String> {
    let mut replay = read_base(archive, history, sections[base], target).await?;
    let (chain, hole) = find_log(archive, history, sections, base, replay.next()).await?;
    let mut pieces = stream::iter(chain)
        .map(|Piece { section, first, last }| {
            archive.read_piece(history, section, Object::Log { first, last })
        })
        .buffered(READS);
    let mut is_reached = false;
    while !is_reached && let Some(piece) = pieces.next().await {
        is_reached = replay.apply_piece(piece.map_err(failed)?)?;
    }
    replay.confirmed.clone()?;
    Ok(Replayed { replay, is_reached, hole })
}

/// The log has ended before the target was exceeded. That is an error if the target lies in a gap.
async fn end_of_log(
    archive: &Archive,
    replay: &mut Replay,
    target: Target,
    next: Option<History>,
) -> Result<(), String> {
    let end = time(replay.mark.time_ms);
    let (is_missing, wanted) = match target {
        Target::Newest => return Ok(()),
        Target::Time(time_ms) => {
            replay.return_to_mark();
            (next.is_some() && time_ms > replay.mark.time_ms, time(time_ms).to_string())
        }
        Target::Revision(revision) => (replay.state.revision() < revision, format!("revision {revision}")),
    };
    if !is_missing {
        return Ok(());
    }
    let ends = format!(
        "{wanted} is not in the backup: the log ends at revision {} ({end})",
        replay.state.revision()
    );
    let begin = match next {
        Some(next) => archive.sections(next).await.map_err(failed)?.first().copied(),
        None => None,
    };
    Err(match begin {
        Some(begin) => format!("{ends} and resumes at revision {} ({})", begin.revision, time(begin.time_ms)),
        None => ends,
    })
}

/// The histories of the only cluster, or of the chosen one.
async fn choose_cluster(archive: &Archive, cluster_id: Option<u64>) -> Result<Vec<History>, String> {
    let mut histories = archive.histories().await.map_err(failed)?;
    let mut clusters: Vec<u64> = histories.iter().map(|history| history.cluster_id).collect();
    clusters.dedup();
    if let Some(cluster_id) = cluster_id {
        histories.retain(|history| history.cluster_id == cluster_id);
    } else if clusters.len() > 1 {
        let names: Vec<String> = clusters.iter().map(|cluster| format!("{cluster:x}")).collect();
        return Err(format!(
            "there are backups of {} clusters; choose one with --cluster-id: {}",
            names.len(),
            names.join(", ")
        ));
    }
    if histories.is_empty() {
        let place = cluster_id.map_or(String::new(), |cluster| format!(" of cluster {cluster:x}"));
        return Err(format!("there is no backup{place} here"));
    }
    Ok(histories)
}

/// The newest whole base that is not after the target: its history, the sections there, and the base's among them.
async fn find_base(
    archive: &Archive,
    histories: &[History],
    target: Target,
) -> Result<(History, Vec<Section>, usize), String> {
    let mut oldest = None;
    for history in histories.iter().rev() {
        let sections = archive.sections(*history).await.map_err(failed)?;
        for (at, section) in sections.iter().enumerate().rev() {
            let is_before = match target {
                Target::Newest => true,
                Target::Revision(revision) => section.revision <= revision,
                Target::Time(time_ms) => section.time_ms <= time_ms,
            };
            oldest = Some(*section);
            if is_before && has_base(&archive.objects(*history, *section).await.map_err(failed)?) {
                return Ok((*history, sections, at));
            }
        }
    }
    Err(match oldest {
        Some(Section { revision, time_ms, .. }) if target != Target::Newest => {
            format!("the backup begins later, at revision {revision} ({})", time(time_ms))
        }
        _ => "the backup has no complete base snapshot yet".to_owned(),
    })
}

async fn read_base(
    archive: &Archive,
    history: History,
    section: Section,
    target: Target,
) -> Result<Replay, String> {
    let objects = archive.objects(history, section).await.map_err(failed)?;
    let mut parts = objects.into_iter().filter(|object| matches!(object, Object::Base { .. }));
    let first = parts.next().ok_or("a base snapshot has disappeared")?;
    let head = archive.read_piece(history, section, first).await.map_err(failed)?;
    let mark = head.marks.first().copied().ok_or("a base snapshot has no mark")?;
    let mut parts = stream::iter(parts).map(|part| archive.read(history, section, part)).buffered(READS);
    let (mut receiver, mut snapshot) = (Receiver::default(), None);
    let damaged = |error: &dyn Display| {
        format!("the base snapshot at revision {} is corrupt: {error}", section.revision)
    };
    while let Some(part) = parts.next().await {
        let part = part.map_err(failed)?;
        let mut rest = &part[..];
        while !rest.is_empty() {
            let (_, _, after) = frame::decode(rest).map_err(|error| damaged(&error))?;
            let (chunk, after) = rest.split_at(rest.len() - after.len());
            snapshot = receiver.chunk(chunk).map_err(|error| damaged(&error))?;
            rest = after;
        }
    }
    let snapshot = snapshot.ok_or_else(|| damaged(&"it is truncated"))?;
    let position: LogPosition = snapshot.meta.applied;
    let state = State::restore(snapshot.meta.state, snapshot.leases, snapshot.records.into_iter())
        .map_err(|error| damaged(&error))?;
    let found = Mark { index: position.index, revision: state.revision(), digest: state.digest(), ..mark };
    if found != mark || position != head.previous || snapshot.digest != mark.digest {
        return Err(damaged(&"it does not match the member's state"));
    }
    Ok(Replay::new(target, state, position, mark))
}

/// The pieces of the log from entry `from` on, in order, and the first entry after a hole.
///
/// They are in the section of the base and later ones. If two leaders have written at the same time, some may be in an
/// earlier one.
pub(super) async fn find_log(
    archive: &Archive,
    history: History,
    sections: &[Section],
    base: usize,
    from: u64,
) -> Result<(Vec<Piece>, Option<u64>), String> {
    let mut pieces = Vec::new();
    let first = base.saturating_sub(OVERLAP);
    for section in &sections[first..] {
        add_pieces(archive, history, *section, &mut pieces).await?;
    }
    let mut earlier = sections[..first].iter().rev();
    loop {
        let (chain, hole) = link(&mut pieces, from);
        match earlier.next().filter(|_| hole.is_some()) {
            Some(section) => add_pieces(archive, history, *section, &mut pieces).await?,
            None => return Ok((chain, hole)),
        }
    }
}

async fn add_pieces(
    archive: &Archive,
    history: History,
    section: Section,
    pieces: &mut Vec<Piece>,
) -> Result<(), String> {
    let objects = archive.objects(history, section).await.map_err(failed)?;
    pieces.extend(objects.into_iter().filter_map(|object| match object {
        Object::Log { first, last } => Some(Piece { section, first, last }),
        Object::Base { .. } => None,
    }));
    Ok(())
}

/// As few pieces as cover the entries from `from` on, and the first entry after a hole.
fn link(pieces: &mut [Piece], from: u64) -> (Vec<Piece>, Option<u64>) {
    pieces.sort_by_key(|piece| (piece.first, piece.last));
    let mut rest = pieces.iter().copied().filter(|piece| piece.last >= from).peekable();
    let mut next = from;
    let mut chain: Vec<Piece> = Vec::new();
    loop {
        let mut longest: Option<Piece> = None;
        while let Some(piece) = rest.next_if(|piece| piece.first <= next) {
            if longest.is_none_or(|longest| longest.last < piece.last) {
                longest = Some(piece);
            }
        }
        match longest.filter(|longest| longest.last >= next) {
            Some(longest) => {
                chain.push(longest);
                next = longest.last + 1;
            }
            None => return (chain, rest.next().map(|piece| piece.first)),
        }
    }
}

/// What can be restored, oldest first. Parts with another key are left out.
pub async fn status(archive: &Archive) -> Result<Vec<Span>, String> {
    let (mut spans, mut unusable) = (Vec::new(), None);
    for history in archive.histories().await.map_err(failed)? {
        let sections = archive.sections(history).await.map_err(failed)?;
        let (mut begin, mut end) = (None, None);
        for section in sections {
            let objects = archive.objects(history, section).await.map_err(failed)?;
            if begin.is_none() && has_base(&objects) {
                begin = Some((time(section.time_ms), section.revision));
            }
            match last_mark(archive, history, section, &objects).await {
                Err(error) if is_unusable(&error) => unusable = Some(failed(error)),
                read => end = end.max(read.map_err(failed)?.map(|mark| (time(mark.time_ms), mark.revision))),
            }
        }
        let cluster_id = history.cluster_id;
        spans.extend(begin.zip(end).map(|(begin, end)| Span { cluster_id, begin, end }));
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
