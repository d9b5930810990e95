//! Automatic compaction: the leader compacts revisions beyond a retention time or a retention count.
//!
//! In periodic mode every member samples the revision, so that a new leader can continue. Time is the
//! member's monotonic clock. While space is low, a compaction does not wait for the end of the interval, but it never
//! removes what the retention covers.

use std::collections::VecDeque;
use std::time::Duration;

use super::Node;
use super::api::RequestContext;
use super::settings::Agreed;
use crate::runtime::{Either, Instant, Runtime, SideJob, select};
use crate::types::{AutoCompaction, Command, CompactionRequest, Error};

/// Maximum time between two compactions in periodic mode. With a shorter retention, the retention is the
/// interval.
const MAX_PERIODIC_INTERVAL: Duration = Duration::from_secs(3600);
/// Number of samples in an interval.
const SAMPLES_PER_INTERVAL: u32 = 10;
/// Minimum time between two samples.
const MIN_PAUSE: Duration = Duration::from_millis(10);
/// Time between two looks at the revision and at the space in revision mode. Short, because writes may use up the last
/// fifth of the quota within seconds.
const REVISION_PAUSE: Duration = Duration::from_secs(1);

/// Runs until the node stops.
pub(super) async fn run<R: Runtime>(node: Node<R>) {
    let (settings, own) = (&node.inner.settings, node.config().auto_compaction);
    let mode = |agreed: &Agreed| agreed.settings.as_ref().map_or(own, |settings| settings.auto_compaction);
    loop {
        let current = mode(&settings.agreed());
        let work = select(settings.changed(&current, mode), compact(&node, current));
        if let Either::First(()) = select(node.stopping(), work).await {
            return;
        }
    }
}

/// Never returns.
async fn compact<R: Runtime>(node: &Node<R>, mode: AutoCompaction) {
    let mut schedule = match mode {
        AutoCompaction::Off | AutoCompaction::Periodic(0) | AutoCompaction::Revision(..=0) => {
            return std::future::pending().await;
        }
        AutoCompaction::Periodic(retention_ms) => {
            Schedule::Periodic(Periodic::new(Duration::from_millis(retention_ms), R::now()))
        }
        AutoCompaction::Revision(keep) => {
            let interval = Duration::from_millis(node.config().revision_compaction_interval_ms);
            Schedule::Revision { keep, last: 0, interval, since: R::now() }
        }
    };
    loop {
        schedule.sample(node.view().revision());
        R::sleep(schedule.pause()).await;
        if !node.leads()
            || node.inner.settings.agreed().term != Some(node.inner.consensus.leadership().term())
        {
            continue;
        }
        let (newest, is_low) = (node.view().revision(), node.inner.space.is_low());
        let Some(revision) = schedule.due(R::now(), newest, is_low) else { continue };
        let command = Command::Compaction(CompactionRequest { revision, physical: false });
        match node.propose(command, RequestContext::default()).await {
            Ok(_) | Err(Error::Compacted) => {
                tracing::info!(revision, "auto compaction");
                schedule.done(R::now(), revision);
            }
            Err(error) => {
                SideJob::Compaction.count_error();
                tracing::warn!(revision, error = %error, "auto compaction failed; will retry");
            }
        }
    }
}

/// Decides when to compact, and at which revision. Without I/O, so that it can be tested.
#[derive(Debug)]
enum Schedule {
    Periodic(Periodic),
    Revision { keep: i64, last: i64, interval: Duration, since: Instant },
}

#[derive(Debug)]
struct Periodic {
    retention: Duration,
    interval: Duration,
    /// The sampled revisions, oldest first. They span at most the retention.
    samples: VecDeque<i64>,
    /// Time from `since` to the next compaction: first the retention, then the interval.
    wait: Duration,
    since: Instant,
    /// The last compacted revision.
    last: i64,
}

impl Periodic {
    fn new(retention: Duration, now: Instant) -> Self {
        let interval = retention.min(MAX_PERIODIC_INTERVAL);
        Periodic { retention, interval, samples: VecDeque::new(), wait: retention, since: now, last: 0 }
    }

    fn pause(&self) -> Duration {
        (self.interval / SAMPLES_PER_INTERVAL).max(MIN_PAUSE)
    }

    /// The number of samples that span the retention.
    fn max_samples(&self) -> usize {
        let nanos = self.pause().as_nanos().max(1);
        usize::try_from(self.retention.as_nanos() / nanos).unwrap_or(usize::MAX) + 1
    }
}

impl Schedule {
    fn pause(&self) -> Duration {
        match self {
            Schedule::Periodic(periodic) => periodic.pause(),
            Schedule::Revision { interval, .. } => (*interval).clamp(MIN_PAUSE, REVISION_PAUSE),
        }
    }

    fn sample(&mut self, revision: i64) {
        if let Schedule::Periodic(periodic) = self {
            periodic.samples.push_back(revision);
            while periodic.samples.len() > periodic.max_samples() {
                periodic.samples.pop_front();
            }
        }
    }

    /// The revision to compact now, if any. `newest` is the current revision. If space `is_low`, only the retention
    /// delays a compaction.
    fn due(&self, now: Instant, newest: i64, is_low: bool) -> Option<i64> {
        match self {
            Schedule::Periodic(periodic) => {
                let revision = *periodic.samples.front()?;
                let is_old = is_low && periodic.samples.len() >= periodic.max_samples();
                let is_due = now - periodic.since >= periodic.wait || is_old;
                (is_due && revision != periodic.last).then_some(revision)
            }
            Schedule::Revision { keep, last, interval, since } => {
                mutant!(RetentionOffByOne => let keep = &(keep - 1));
                let is_due = is_low || now - *since >= *interval;
                Some(newest - keep).filter(|revision| is_due && *revision > 0 && revision != last)
            }
        }
    }

    fn done(&mut self, now: Instant, revision: i64) {
        match self {
            Schedule::Periodic(periodic) => {
                (periodic.wait, periodic.since, periodic.last) = (periodic.interval, now, revision);
            }
            Schedule::Revision { last, since, .. } => (*last, *since) = (revision, now),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::limits;

    /// Runs a schedule while the revision grows by one a minute. Returns the minute and revision of each
    /// compaction.
    fn compactions(schedule: Schedule, minutes: u64) -> Vec<(u64, i64)> {
        compactions_with(schedule, minutes, false)
    }

    fn compactions_with(mut schedule: Schedule, minutes: u64, is_low: bool) -> Vec<(u64, i64)> {
        let mut now = Instant(0);
        let mut done = Vec::new();
        let revision = |now: Instant| i64::try_from(now.0 / 60_000_000_000).expect("small") + 1;
        while now < Instant(0) + Duration::from_secs(60 * minutes) {
            schedule.sample(revision(now));
            now += schedule.pause();
            if let Some(due) = schedule.due(now, revision(now), is_low) {
                schedule.done(now, due);
                done.push((now.0 / 60_000_000_000, due));
            }
        }
        done
    }

    const INTERVAL: Duration = Duration::from_millis(limits::REVISION_COMPACTION_INTERVAL_MS);

    fn revisions(keep: i64) -> Schedule {
        Schedule::Revision { keep, last: 0, interval: INTERVAL, since: Instant(0) }
    }

    fn periodic(hours: u64) -> Schedule {
        Schedule::Periodic(Periodic::new(Duration::from_secs(3600 * hours), Instant(0)))
    }

    #[test]
    fn periodic_mode_keeps_the_retention() {
        // The first compaction comes after the retention, the others every hour. Each compacts a revision
        // that is as old as the retention, or older by at most one sample.
        let hourly = compactions(periodic(1), 200);
        assert_eq!(hourly, [(60, 1), (120, 55), (180, 115)]);
        let daily = compactions(periodic(24), 26 * 60 + 10);
        assert_eq!(daily, [(1440, 1), (1500, 55), (1560, 115)]);
    }

    #[test]
    fn revision_mode_keeps_a_number_of_revisions() {
        let done = compactions(revisions(10), 20);
        assert_eq!(done, [(10, 1), (15, 6), (20, 11)]);
    }

    #[test]
    fn an_unchanged_revision_is_compacted_once() {
        let (mut schedule, later) = (revisions(10), Instant(0) + INTERVAL);
        assert_eq!(schedule.due(later, 30, false), Some(20));
        schedule.done(later, 20);
        assert_eq!(schedule.due(later + INTERVAL, 30, false), None);
    }

    /// Each compaction still keeps the whole retention.
    #[test]
    fn compactions_come_earlier_while_space_is_low() {
        let hourly = compactions_with(periodic(1), 80, true);
        assert_eq!(hourly, [(60, 1), (72, 7), (78, 13), (84, 19)]);
        let done = compactions_with(revisions(10), 13, true);
        assert_eq!(done, [(10, 1), (11, 2), (12, 3), (13, 4)]);
    }
}
