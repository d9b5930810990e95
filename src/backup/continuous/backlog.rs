//! What the backup does not have yet.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use super::verifier::Verification;
use crate::metrics::Counter;
use crate::raft::AppliedState;
use crate::runtime::channel::{Notify, watch};
use crate::runtime::{Instant, Runtime, lock};
use crate::state::View;
use crate::store::codec::log::piece::Mark;
use crate::types::Gauges;

/// Time for which a member that does not lead keeps what it has applied. Long enough for the old leader's last upload
/// and the election of a new one.
const HELD: Duration = Duration::from_secs(15);
/// Maximum number of marks. Beyond it, every other one is left out.
const MAX_MARKS: usize = 4096;

/// Marks of the entries that the backup may not have yet.
#[derive(Default)]
pub(crate) struct Backlog {
    state: Mutex<State>,
    /// Notified after a sample.
    pub sampled: Notify,
    /// Failed attempts to reach the backup.
    pub failures: Counter,
    pub(super) verification: Verification,
    /// Whether the regular uploads have ended, for a stop.
    is_closed: watch::Sender<bool>,
}

#[derive(Default)]
struct State {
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
    /// Whether a later mark of the same second may replace it.
    is_open: bool,
}

fn mark<R: Runtime>(index: u64, view: &View) -> Mark {
    Mark { index, time_ms: R::wall_time().milliseconds(), revision: view.revision(), digest: view.digest() }
}

impl State {
    fn add(&mut self, mut sample: Sample) {
        if sample.mark.index <= self.marks.back().map_or(self.done, |last| last.mark.index) {
            return;
        }
        let second = sample.mark.time_ms.div_euclid(1000);
        if let Some(last) =
            self.marks.pop_back_if(|last| last.is_open && last.mark.time_ms.div_euclid(1000) == second)
        {
            sample.since = last.since;
        }
        let index = sample.mark.index;
        self.marks.push_back(sample);
        if self.marks.len() > MAX_MARKS {
            // The last one stays.
            let mut is_kept = self.marks.len().is_multiple_of(2);
            let mut dropped = None;
            self.marks.retain_mut(|sample| {
                is_kept = !is_kept;
                // A mark also stands for the entries of the dropped one before it.
                sample.since = dropped.unwrap_or(sample.since);
                dropped = (!is_kept).then_some(sample.since);
                is_kept
            });
        }
        assert_eq!(
            self.marks.back().map(|last| last.mark.index),
            Some(index),
            "thinning keeps the newest mark"
        );
    }

    /// Keeps the newest mark, because an upload may end with it. Returns its index.
    fn close(&mut self) -> Option<u64> {
        let newest = self.marks.back_mut()?;
        newest.is_open = false;
        Some(newest.mark.index)
    }
}

impl Backlog {
    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Notes the start of the member. A new one has nothing to sample yet, but the lag of its first writes counts from here.
    pub fn begin<R: Runtime>(&self) {
        self.lock().sampled = Some(R::now());
    }

    /// Notes that `view` has just been applied, with the entry at `index`. The last state of each second keeps its mark,
    /// whatever the interval of the uploads is.
    pub fn applied<R: Runtime>(&self, index: u64, view: &View) {
        let mut state = self.lock();
        // Before the first sample the member replays its log.
        if let Some(since) = state.sampled {
            state.add(Sample { mark: mark::<R>(index, view), since, is_open: true });
        }
    }

    /// The time up to which the backup has all writes.
    pub(super) fn complete_until<R: Runtime>(&self) -> Instant {
        self.lock().marks.front().map_or_else(R::now, |oldest| oldest.since)
    }

    /// Notes the time at which this state was applied. Returns its mark.
    pub fn sample<R: Runtime>(&self, applied: &AppliedState, is_leading: bool) -> Mark {
        let mark = mark::<R>(applied.position.index, &applied.view);
        let now = R::now();
        let mut state = self.lock();
        let since = state.sampled.replace(now).unwrap_or(now);
        state.add(Sample { mark, since, is_open: false });
        state.close();
        if !is_leading {
            while let Some(sample) = state.marks.front()
                && now - sample.since > HELD
            {
                state.done = sample.mark.index;
                state.marks.pop_front();
            }
        }
        self.sampled.notify_one();
        mark
    }

    /// Index of the newest mark.
    pub fn newest(&self) -> Option<u64> {
        self.lock().close()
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
        let state = self.lock();
        assert!(
            state.marks.front().is_none_or(|oldest| oldest.mark.index > state.done),
            "every marked entry is still needed"
        );
        state.done + 1
    }

    /// Adds the gauges.
    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("backup.marks", self.lock().marks.len()).limit(MAX_MARKS + 1).idle_limit(MAX_MARKS);
    }

    pub(super) fn close(&self) {
        self.is_closed.send_if_modified(|is_closed| !std::mem::replace(is_closed, true));
    }

    /// Completes once a stop has drained the member's requests.
    pub async fn closed(&self) {
        // The sender lives as long as `self`.
        let _ = self.is_closed.subscribe().wait_for(|is_closed| *is_closed).await;
    }
}

#[test]
fn thinning_never_understates_the_lag() {
    let mut state = State::default();
    for index in 1..=MAX_MARKS as u64 + 1 {
        let mark = Mark { index, time_ms: 0, revision: 1, digest: 0 };
        state.add(Sample { mark, since: Instant(index), is_open: false });
    }
    let first: Vec<_> = state.marks.iter().take(3).map(|it| (it.mark.index, it.since.0)).collect();
    assert_eq!(first, [(1, 1), (3, 2), (5, 4)]);
}
