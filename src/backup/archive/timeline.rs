//! Which state a cluster had at a time. The times in a backup come from wall clocks, which may have been wrong for a
//! while, so each is judged by those around it: in the order of the log, time never goes back.

use std::io;
use std::ops::Range;

use futures_util::{StreamExt, future, stream};

use super::chain::{Piece, link, pieces_of};
use super::names::{History, Section};
use super::objects::{Archive, has_base, is_unusable};
use super::pace::{Failure, Pace, Unpaced};
use crate::runtime::WallTime;

/// How far the clocks of members may differ. Restores are exact to a second.
pub(crate) const SKEW_MS: i64 = 1000;
/// Readings over this much time, and [`LONG_FACTOR`] times as much as those that they contradict, overrule them.
const LONG_MS: i64 = 60_000;
const LONG_FACTOR: i64 = 20;

/// The state after an entry, and a reading of a clock while the cluster had it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Point {
    pub history: History,
    pub index: u64,
    is_base: bool,
    pub time_ms: i64,
    revision: i64,
}

/// What was read of a backup.
#[derive(Default)]
struct Timeline {
    points: Vec<Point>,
    unusable: Vec<(History, Piece, io::Error)>,
}

pub(super) fn time(time_ms: i64) -> WallTime {
    WallTime::from_milliseconds(time_ms)
}

/// The last state at or before `time_ms`, and whether readings on both sides of that time were overruled to find it.
/// `None` if the backup begins later.
pub(super) async fn locate(
    archive: &Archive,
    sections: &[(History, Section)],
    time_ms: i64,
) -> Result<Option<(Point, bool)>, String> {
    let Timeline { points, unusable } =
        read_around(archive, sections, time_ms).await.map_err(Failure::from)?;
    let points = in_order(points);
    let is_wrong = wrong_readings(&points.iter().map(|point| point.time_ms).collect::<Vec<_>>());
    let found = (0..points.len()).rfind(|at| !is_wrong[*at] && points[*at].time_ms <= time_ms);
    let after = found.map_or(0, |at| at + 1);
    let undated = is_wrong[after..].iter().take_while(|is_wrong| **is_wrong).count();
    if undated > 0 {
        let (first, last) = (points[found.unwrap_or(0)].revision, points[after + undated - 1].revision);
        return Err(format!(
            "the state at {} is not known, because a member's clock was wrong between the revisions {first} and \
             {last}; choose a revision with --at",
            time(time_ms)
        ));
    }
    let place = |at: usize| points.get(at).map(|point| (point.history, point.index));
    for (history, piece, error) in unusable {
        let is_after = Some((history, piece.last)) > found.and_then(place);
        if is_after && place(after).is_none_or(|next| (history, piece.first) <= next) {
            return Err(Failure::from(error).into());
        }
    }
    let is_overruled = |at: usize| is_wrong[at] && (points[at].time_ms > time_ms) == (at < after);
    Ok(found.map(|at| (points[at], (0..points.len()).any(is_overruled))))
}

/// Reads the sections that may have the state of that time, and one more on each side.
async fn read_around(
    archive: &Archive,
    sections: &[(History, Section)],
    time_ms: i64,
) -> io::Result<Timeline> {
    let mut times: Vec<i64> = sections.iter().map(|(_, section)| section.time_ms).collect();
    let first_later = times.iter().position(|it| *it > time_ms).unwrap_or(times.len());
    // The sections just before may all be from a clock that was behind.
    let is_trusted = |at: &usize| times[..*at].iter().all(|it| it.saturating_sub(times[*at]) <= SKEW_MS);
    let mut start = (0..first_later).rfind(is_trusted).unwrap_or(0).saturating_sub(1);
    // The log after the section of a deposed leader is in an earlier one.
    while start > 0
        && sections[start - 1].0 == sections[start].0
        && !has_log_until(archive, sections[start], sections[start + 1].1.index).await?
    {
        start -= 1;
    }
    if let Some((history, section)) = sections.last() {
        let mut end = Timeline::default();
        let last = pieces_of(*section, &archive.objects(*history, *section).await?).pop();
        end.add_pieces(archive, *history, Vec::from_iter(last)).await?;
        times.extend(end.points.last().map(|point| point.time_ms));
    }
    let mut timeline = Timeline::default();
    for (at, (history, section)) in sections.iter().enumerate().skip(start) {
        let known = timeline.points.len();
        timeline.add_section(archive, *history, *section).await?;
        let is_later = timeline.points[known..].iter().all(|point| point.time_ms > time_ms);
        // A section that a later one contradicts may begin at any time.
        let is_in_order = times[at..].iter().all(|later| *later >= section.time_ms);
        if section.time_ms > time_ms && is_later && is_in_order {
            break;
        }
    }
    Ok(timeline)
}

async fn has_log_until(
    archive: &Archive,
    (history, section): (History, Section),
    index: u64,
) -> io::Result<bool> {
    Ok(pieces_of(section, &archive.objects(history, section).await?).iter().any(|piece| piece.last >= index))
}

impl Timeline {
    async fn add_section(&mut self, archive: &Archive, history: History, section: Section) -> io::Result<()> {
        let objects = archive.objects(history, section).await?;
        let Section { index, revision, time_ms } = section;
        self.points.extend(has_base(&objects).then_some(Point {
            history,
            index,
            is_base: true,
            time_ms,
            revision,
        }));
        let (mut pieces, mut from) = (pieces_of(section, &objects), Some(0));
        while let Some(first) = from {
            let (chain, hole) = link(&mut pieces, first);
            self.add_pieces(archive, history, chain).await?;
            from = hole;
        }
        Ok(())
    }

    async fn add_pieces(
        &mut self,
        archive: &Archive,
        history: History,
        pieces: Vec<Piece>,
    ) -> io::Result<()> {
        let read =
            |it: Piece| future::join(future::ready(it), archive.read_piece(history, it.section, it.object()));
        let mut pieces = stream::iter(pieces).map(read).buffered(Unpaced::READS);
        while let Some((piece, read)) = pieces.next().await {
            match read {
                Ok(read) => self.points.extend(read.marks.iter().map(|mark| Point {
                    history,
                    index: mark.index,
                    is_base: false,
                    time_ms: mark.time_ms,
                    revision: mark.revision,
                })),
                Err(error) if is_unusable(&error) => self.unusable.push((history, piece, error)),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

/// The points in the order of the log. A base counts only if its time fits between the marks of the log: a deposed leader
/// saves an old state late. For the same reason, one base never rules out another.
fn in_order(mut points: Vec<Point>) -> Vec<Point> {
    points.sort();
    let mut kept: Vec<Point> = Vec::new();
    for (at, point) in points.iter().enumerate() {
        let is_near = |other: &&Point| other.history == point.history;
        let next = points[at..].iter().take_while(is_near).find(|next| !next.is_base);
        let last = points[..at].iter().rev().take_while(is_near).find(|last| !last.is_base);
        let fits = last.is_none_or(|last| last.time_ms <= point.time_ms)
            && next.is_none_or(|next| point.time_ms <= next.time_ms);
        if fits || !point.is_base {
            kept.push(*point);
        }
    }
    kept
}

/// Where time goes back, the readings before are too late or those after are too early. If one side was a short
/// excursion it is wrong, and otherwise either may be.
fn wrong_readings(times: &[i64]) -> Vec<bool> {
    let mut is_wrong = vec![false; times.len()];
    for at in (1..times.len()).filter(|at| times[at - 1].saturating_sub(times[*at]) > SKEW_MS) {
        let before = at - times[..at].iter().rev().take_while(|it| **it > times[at]).count()..at;
        let after = at..at + times[at..].iter().take_while(|it| **it < times[at - 1]).count();
        let span = |side: &Range<usize>| times[side.end - 1].saturating_sub(times[side.start]).max(0);
        // Whether the clock agrees with the other side beyond this one.
        let is_excursion = |side: &Range<usize>| side.start > 0 && side.end < times.len();
        let overrules =
            |side: &Range<usize>, other: &Range<usize>| match !is_excursion(side) && is_excursion(other) {
                true => span(side) / 2 > span(other),
                false => span(side) >= LONG_MS && span(side) / LONG_FACTOR > span(other),
            };
        for (side, other) in [(&before, &after), (&after, &before)] {
            if !overrules(side, other) {
                is_wrong[side.clone()].fill(true);
            }
        }
    }
    is_wrong
}

/// Whether the log of `section`, up to the entry `last`, was still written after `time_ms`. Reads a few pieces, at
/// growing distances from its end.
pub(crate) async fn is_written_after(
    archive: &Archive,
    (history, section): (History, Section),
    last: u64,
    time_ms: i64,
) -> io::Result<bool> {
    let mut pieces = pieces_of(section, &archive.objects(history, section).await?);
    pieces.retain(|piece| piece.last <= last);
    let mut timeline = Timeline::default();
    let mut distance = 1;
    while let Some(at) = pieces.len().checked_sub(distance) {
        timeline.add_pieces(archive, history, vec![pieces[at]]).await?;
        distance *= 4;
    }
    Ok(timeline.points.iter().any(|point| point.time_ms.saturating_sub(time_ms) > SKEW_MS))
}
