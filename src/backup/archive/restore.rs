//! Restores the state at a revision or a time.

use super::base::{read_base, read_meta};
use super::chain::find_log;
use super::cluster_id::histories_of;
use super::lineage::have_other_directories;
use super::names::{History, Section};
use super::objects::Archive;
use super::pace::{Failure, Unpaced};
use super::replay::{Goal, Replay, Target};
use super::timeline::{locate, time};
use super::values::ArchivedValues;
use crate::runtime::WallTime;
use crate::state::View;

/// Older bases that are tried if a base is damaged or wrong. The log leads from each to the same state.
const SPARE_BASES: usize = 2;

/// A restored state.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The state.
    pub view: View,
    /// Index of the last log entry in it.
    pub index: u64,
    /// Id of the cluster that it is from.
    pub cluster_id: u64,
    /// The time since when the cluster had this state.
    pub time: WallTime,
    /// Whether there is newer data that cannot be restored, because its first base is not complete.
    pub lacks_newest: bool,
}

pub(super) fn failed(error: std::io::Error) -> String {
    Failure::from(error).into()
}

/// The state of `target`. With the backups of several clusters in one place, `cluster_id` chooses one.
/// Errors: one line. Nothing is restored if a part that is needed is missing or damaged.
///
/// Also returns what the operator should check, one sentence each. Large values beyond
/// `resident_bytes` stay in the backup.
pub(crate) async fn restore(
    archive: &Archive,
    cluster_id: Option<u64>,
    target: Target,
    resident_bytes: u64,
) -> Result<(Restored, Vec<String>, ArchivedValues), String> {
    let histories = choose_cluster(archive, cluster_id).await?;
    let all = archive.sections_of(&histories).await.map_err(failed)?;
    let (goal, moment) = match target {
        Target::Newest => (Goal::End, None),
        Target::Revision(revision) => (Goal::Revision(revision), None),
        Target::Time(time_ms) => {
            let (point, is_overruled) =
                locate(archive, &all, time_ms).await?.ok_or_else(|| no_base(&all, target))?;
            (Goal::Moment(point.index), Some((point, is_overruled)))
        }
    };
    let is_before = |history: History, section: Section| match (goal, moment) {
        (Goal::Revision(revision), _) => section.revision <= revision,
        (_, Some((point, _))) => history == point.history && section.index <= point.index,
        _ => true,
    };
    let base = find_base(archive, &all, is_before).await?.ok_or_else(|| no_base(&all, target))?;
    let history = all[base].0;
    let (replay, hole) = replay_with_spares(archive, &all, base, goal, resident_bytes).await?;
    let (state, mark) = replay.result();
    let since_ms = moment.map_or(mark.time_ms, |(point, _)| point.time_ms);
    let next = histories.iter().copied().find(|other| other.number > history.number);
    if !replay.is_reached() {
        if let Some(hole) = hole.filter(|_| target != Target::Revision(state.revision())) {
            return Err(replay.missing(hole - 1).into());
        }
        if let Some((point, _)) = moment.filter(|(point, _)| point.index >= replay.next()) {
            return Err(replay.missing(point.index).into());
        }
        end_of_log((state.revision(), since_ms), target, next, &all)?;
        check_end_is_listed(archive, &histories, &all, target).await?;
    }
    let mut doubts = Vec::from_iter(check_origin(archive, &all, base).await.map_err(failed)?);
    if moment.is_some_and(|(_, is_overruled)| is_overruled) {
        doubts.push(
            "A member's clock was wrong for a while, and its times were ignored; check the revision."
                .to_owned(),
        );
    }
    let lacks_newest = target == Target::Newest && next.is_some();
    Ok((
        Restored {
            view: state.view(),
            index: mark.index,
            cluster_id: history.cluster_id,
            time: time(since_ms),
            lacks_newest,
        },
        doubts,
        replay.values,
    ))
}

/// A base with its log applied, and the first entry after a hole in the log.
type Replayed = (Replay, Option<u64>);

/// Replays from the base of `all[base]`, or from an older one if that is damaged.
async fn replay_with_spares(
    archive: &Archive,
    all: &[(History, Section)],
    base: usize,
    goal: Goal,
    resident_bytes: u64,
) -> Result<Replayed, Failure> {
    let (history, section) = all[base];
    let base = all[..base].iter().filter(|(other, _)| *other == history).count();
    let sections: Vec<Section> = all.iter().filter(|(other, _)| *other == history).map(|it| it.1).collect();
    let mut replayed = replay_from(archive, history, &sections, base, goal, resident_bytes).await;
    for older in (0..base).rev().take(SPARE_BASES) {
        if replayed.is_err()
            && let Ok(other) = replay_from(archive, history, &sections, older, goal, resident_bytes).await
            && other.0.next() > section.index
        {
            replayed = Ok(other);
        }
    }
    replayed
}

/// Applies the log to the base of `sections[base]`.
async fn replay_from(
    archive: &Archive,
    history: History,
    sections: &[Section],
    base: usize,
    goal: Goal,
    resident_bytes: u64,
) -> Result<Replayed, Failure> {
    let replay = read_base(archive, history, sections[base], goal, resident_bytes, &Unpaced).await?;
    let (chain, hole) = find_log(archive, history, sections, base, replay.next()).await?;
    let replay = replay.apply_log(archive, history, chain, &Unpaced).await?;
    replay.confirm()?;
    Ok((replay, hole))
}

/// The log has ended at this revision and time, before the target was exceeded. That is an error if the target lies in a
/// gap.
fn end_of_log(
    (last, end_ms): (i64, i64),
    target: Target,
    next: Option<History>,
    all: &[(History, Section)],
) -> Result<(), String> {
    let wanted = match target {
        Target::Time(time_ms) if next.is_some() && time_ms > end_ms => time(time_ms).to_string(),
        Target::Revision(revision) if last < revision => format!("revision {revision}"),
        _ => return Ok(()),
    };
    let ends = format!("{wanted} is not in the backup: the log ends at revision {last} ({})", time(end_ms));
    Err(match all.iter().find(|(history, _)| Some(*history) == next) {
        Some((_, begin)) => {
            format!("{ends} and resumes at revision {} ({})", begin.revision, time(begin.time_ms))
        }
        None => ends,
    })
}

/// Only listings say where a backup ends. They must agree with each other: a share that was unmounted meanwhile looks
/// empty, and a bucket has no empty folders.
async fn check_end_is_listed(
    archive: &Archive,
    histories: &[History],
    all: &[(History, Section)],
    target: Target,
) -> Result<(), String> {
    let (Some(newest), Some((history, section))) = (histories.last(), all.last()) else { return Ok(()) };
    if matches!(target, Target::Revision(_)) {
        return Ok(());
    }
    let mut is_listed = archive.sections(*history).await.map_err(failed)?.contains(section);
    for folder in [newest.to_string(), format!("{history}/{section}")] {
        is_listed = is_listed && !archive.is_empty_in_bucket(&folder).await.map_err(failed)?;
    }
    if is_listed {
        return Ok(());
    }
    Err("the listings of the backup contradict each other, so its end is not known; try again, or choose a revision \
         with --at"
        .to_owned())
}

/// A base is complete in itself, so it would restore in the backup of any cluster. Returns a warning if its members are
/// not those of the base before.
async fn check_origin(
    archive: &Archive,
    all: &[(History, Section)],
    base: usize,
) -> std::io::Result<Option<String>> {
    let [.., (history_before, before), (history, section)] = all[..=base] else { return Ok(None) };
    let Some(older) = read_meta(archive, history_before, before).await? else { return Ok(None) };
    let Some(newer) = read_meta(archive, history, section).await? else { return Ok(None) };
    let is_known =
        |id: u64| newer.members.iter().any(|it| it.id == id) || newer.removed_members.contains(&id);
    let is_foreign = have_other_directories(&older.members, &newer.members)
        || !older.members.is_empty() && !older.members.iter().any(|member| is_known(member.id));
    Ok(is_foreign.then(|| {
        format!(
            "The base snapshot in {history}/{section} is from another cluster than the one before it; check that \
             this is the data that you want."
        )
    }))
}

/// The histories of the only cluster, or of the chosen one.
pub(super) async fn choose_cluster(
    archive: &Archive,
    cluster_id: Option<u64>,
) -> Result<Vec<History>, String> {
    let mut histories = archive.histories().await.map_err(failed)?;
    let mut clusters: Vec<u64> = histories.iter().map(|history| history.cluster_id).collect();
    clusters.dedup();
    if let Some(cluster_id) = cluster_id {
        histories = histories_of(archive, cluster_id).await?;
    } else if clusters.len() > 1 {
        let names: Vec<String> = clusters.iter().map(|cluster| format!("{cluster:x}")).collect();
        return Err(format!(
            "there are backups of {} clusters; choose one with --cluster-id: {}",
            names.len(),
            names.join(", ")
        ));
    }
    if histories.is_empty() {
        return Err(no_backup(cluster_id));
    }
    Ok(histories)
}

pub(super) fn no_backup(cluster_id: Option<u64>) -> String {
    let place = cluster_id.map_or(String::new(), |cluster| format!(" of cluster {cluster:x}"));
    format!("there is no backup{place} here")
}

/// The place in `all` of the newest whole base that is not after the target.
async fn find_base(
    archive: &Archive,
    all: &[(History, Section)],
    is_before: impl Fn(History, Section) -> bool,
) -> Result<Option<usize>, String> {
    for at in (0..all.len()).rev() {
        let (history, section) = all[at];
        if is_before(history, section) && archive.has_base(history, section).await.map_err(failed)? {
            return Ok(Some(at));
        }
    }
    Ok(None)
}

fn no_base(all: &[(History, Section)], target: Target) -> String {
    match (all.first(), target) {
        (Some((_, first)), Target::Time(time_ms)) if first.time_ms <= time_ms => {
            format!("the backup has no complete base snapshot for {}", time(time_ms))
        }
        (Some((_, first)), Target::Revision(revision)) if first.revision <= revision => {
            format!("the backup has no complete base snapshot for revision {revision}")
        }
        (Some((_, first)), Target::Time(_) | Target::Revision(_)) => {
            format!("the backup begins later, at revision {} ({})", first.revision, time(first.time_ms))
        }
        _ => "the backup has no complete base snapshot yet".to_owned(),
    }
}
