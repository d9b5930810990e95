//! The sweep stands in for publishing when events times watchers are too many for a turn, and after a snapshot. It reads
//! the new records from history, and makes their watchers lag. Each watcher leaves the index at its first record, so the
//! work is the sum of records and watchers, and can pause anywhere. The catch-up then delivers the events.

use std::ops::ControlFlow;

use super::History;
use super::allowance::{Steps, steps_for};
use super::hub::{Hub, Sweep};
use crate::types::Revision;

impl<H: History> Hub<H> {
    /// Leaves the revisions from `main` on to the sweep.
    pub(super) fn begin_sweep(&mut self, main: i64) {
        self.sweep
            .get_or_insert_with(|| Sweep { next: Revision { main, sub: 0 }, history: self.history.clone() });
    }

    /// Must follow each change of the history.
    pub(super) fn continue_sweep(&mut self, steps: &mut Steps) {
        let Some(mut sweep) = self.sweep.take() else { return };
        loop {
            // An older state spares the watchers that a compaction would overtake although they have missed nothing.
            if self.history.compact_revision() <= sweep.next.main
                || sweep.history.revision() < sweep.next.main
            {
                sweep.history = self.history.clone();
            }
            if self.index.is_empty() || sweep.next.main > self.history.revision() {
                break;
            }
            let is_compacted = sweep.next.main < sweep.history.compact_revision();
            let flow = if is_compacted {
                self.park_all(sweep.next.main, steps)
            } else {
                self.sweep_records(&mut sweep, steps)
            };
            if flow.is_break() {
                sometimes!("a sweep takes several turns");
                self.sweep = Some(sweep);
                return;
            }
        }
        for stream in std::mem::take(&mut self.awaiting_sweep) {
            self.touch(stream);
        }
    }

    /// Sweeps to the end of the sweep's history. Breaks if `steps` do not suffice.
    fn sweep_records(&mut self, sweep: &mut Sweep<H>, steps: &mut Steps) -> ControlFlow<()> {
        let mut numbers = Vec::new();
        for kv in sweep.history.changes(sweep.next) {
            // A corrupt key would match no watcher, and its event would be lost.
            kv.verify_head();
            sweep.next = kv.revision();
            if steps.0 == 0 {
                return ControlFlow::Break(());
            }
            let flow = self.index.visit(kv.key(), |number| {
                if !steps.spend(self.watchers[number].steps()) {
                    return ControlFlow::Break(());
                }
                numbers.push(number);
                ControlFlow::Continue(())
            });
            // Also those that do not want the record. They would be visited again and again.
            for number in numbers.drain(..) {
                self.park(number, self.watchers[number].next.max(sweep.next.main));
            }
            flow?;
            steps.spend(2 * steps_for(kv.key().len()));
            if self.index.is_empty() {
                break;
            }
        }
        sweep.next = Revision { main: sweep.history.revision() + 1, sub: 0 };
        ControlFlow::Continue(())
    }

    /// Makes all watchers lag, because the records from `main` on are no longer known.
    fn park_all(&mut self, main: i64, steps: &mut Steps) -> ControlFlow<()> {
        while let Some(number) = self.index.any() {
            if !steps.spend(self.watchers[number].steps()) {
                return ControlFlow::Break(());
            }
            self.park(number, self.watchers[number].next.max(main));
        }
        ControlFlow::Continue(())
    }
}
