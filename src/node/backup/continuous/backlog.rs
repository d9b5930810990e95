//! What the backup does not have yet.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use crate::codec::log::piece::Mark;
use crate::metrics::{Counter, Page};
use crate::raft::AppliedState;
use crate::runtime::channel::Notify;
use crate::runtime::{Instant, Runtime, lock};
use crate::types::Gauges;

/// Time for which a member that does not lead keeps what it has applied. Long enough for the old leader's last upload
/// and the election of a new one.
const HELD: Duration = Duration::from_secs(15);
/// Maximum number of marks. Beyond it, every other one is left out.
const MAX_MARKS: usize = 4096;

/// Marks of the entries that the backup may not have yet.
#[derive(Default)]
pub(in crate::node) struct Backlog {
    state: Mutex<State>,
    /// Notified after a sample.
    pub sampled: Notify,
    /// Failed attempts to reach the backup.
    pub failures: Counter,
}

#[derive(Default)]
struct State {
    is_leading: bool,
    /// In the order of their indexes.
    marks: VecDeque<Sample>,
    /// Index of the last mark that was removed. The backup has the entries up to there, or they are too old.
    done: u64,
    /// Time of the last sample.
    sampled: Option<Instant>,
}

struct Sample {
    mark: Mark,
    /// The entries after the mark before this one were applied after this time.
    since: Instant,
}

impl Backlog {
    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Notes the start of the member. A new one has nothing to sample yet, but the lag of its first writes counts from here.
    pub fn begin<R: Runtime>(&self) {
        mutant!(FirstBackupLagTooShort => return);
        self.lock().sampled = Some(R::now());
    }

    /// Notes the time at which this state was applied. Returns its mark.
    pub fn sample<R: Runtime>(&self, applied: &AppliedState) -> Mark {
        let mark = Mark {
            index: applied.position.index,
            time_ms: i64::try_from(R::wall_time().0 / 1_000_000).unwrap_or(i64::MAX),
            revision: applied.view.revision(),
            digest: applied.view.digest(),
        };
        let now = R::now();
        let mut state = self.lock();
        let since = state.sampled.replace(now).unwrap_or(now);
        let last = state.marks.back().map_or(state.done, |sample| sample.mark.index);
        if mark.index > last {
            state.marks.push_back(Sample { mark, since });
        }
        if !state.is_leading {
            while let Some(sample) = state.marks.front()
                && now - sample.since > HELD
            {
                state.done = sample.mark.index;
                state.marks.pop_front();
            }
        }
        if state.marks.len() > MAX_MARKS {
            // The last one stays.
            let mut is_kept = state.marks.len().is_multiple_of(2);
            state.marks.retain(|_| {
                is_kept = !is_kept;
                is_kept
            });
        }
        self.sampled.notify_one();
        mark
    }

    /// Whether this member uploads the backup.
    pub fn set_leading(&self, is_leading: bool) {
        self.lock().is_leading = is_leading;
    }

    /// Index of the newest mark.
    pub fn newest(&self) -> Option<u64> {
        self.lock().marks.back().map(|sample| sample.mark.index)
    }

    /// The marks of the entries after `previous` up to `last`.
    pub fn marks(&self, previous: u64, last: u64) -> Vec<Mark> {
        let state = self.lock();
        let marks = state.marks.iter().map(|sample| sample.mark);
        marks.filter(|mark| (previous + 1..=last).contains(&mark.index)).collect()
    }

    /// The backup has the entries up to index `last`.
    pub fn saved(&self, last: u64) {
        let mut state = self.lock();
        while state.marks.front().is_some_and(|sample| sample.mark.index <= last) {
            state.marks.pop_front();
        }
        state.done = state.done.max(last);
    }

    /// The first log entry that a backup may need from this member. It may be one that is not written yet: a busy member
    /// would purge many entries before the next sample.
    pub fn first_needed(&self) -> u64 {
        self.lock().done + 1
    }

    /// Adds the gauges.
    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("backup.marks", self.lock().marks.len()).limit(MAX_MARKS + 1).idle_limit(MAX_MARKS);
    }

    /// Adds the backup to the page of metrics.
    pub fn metrics<R: Runtime>(&self, page: &mut Page) {
        let lag = {
            let state = self.lock();
            let oldest = state.marks.front().filter(|_| state.is_leading);
            oldest.map_or(Duration::ZERO, |oldest| R::now() - oldest.since)
        };
        let help = "Age of the oldest write that the backup lacks. 0 on members that do not lead.";
        page.gauge("etched_backup_lag_seconds", help).value(lag.as_secs_f64());
        page.counter("etched_backup_failures_total", "Failed attempts to read or write the backup.")
            .value(self.failures.get());
    }
}
