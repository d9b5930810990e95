//! The scrub: a member verifies all its records in memory and all its tables, with ten minutes between two rounds. So it
//! finds a bit that has changed by itself also where no client reads.
//!
//! A changed record in memory ends the member, because other memory may have changed as well. The next start reads the
//! data from the disk. A corrupt table is written anew, from memory and from the copies of other members.

use std::time::Duration;

use super::Store;
use super::checkpoint::TableScrub;
use super::schedule::{Event, Urgency};
use super::values::Caching;
use crate::runtime::Runtime;
use crate::types::{Reads, Revision};

/// Records verified in one step.
const STEP: usize = 1000;
/// Pause between two steps, which leaves time for requests.
const PAUSE: Duration = Duration::from_millis(5);
/// Uncompressed bytes of tables that are verified in a second, little for the slowest disk that etcd recommends.
const BYTES_PER_SECOND: f64 = 8e6;

impl<R: Runtime> Store<R> {
    pub(super) async fn scrub(&self) -> Event {
        self.verify_records().await;
        self.verify_checkpoint().await;
        Event::Scrubbed
    }

    async fn verify_records(&self) {
        let mut from = Revision::default();
        while let Some(next) = self.verify_records_from(from) {
            from = next;
            R::sleep(PAUSE).await;
        }
    }

    /// Verifies some records. Returns the first revision that was not reached.
    fn verify_records_from(&self, from: Revision) -> Option<Revision> {
        let view = self.lock().state.view();
        let step = view.physical_records_from(from).take(knob!(STEP, 50));
        let last = step.inspect(|record| record.verify()).last()?.revision();
        Some(Revision { sub: last.sub.saturating_add(1), ..last })
    }

    async fn verify_checkpoint(&self) {
        let numbers = {
            let mut checkpoint = self.tables.lock().await;
            checkpoint.update_copies(true).await;
            if checkpoint.needs_save_to_repair().await {
                self.want_save(Urgency::Now);
            }
            checkpoint.numbers()
        };
        for number in numbers {
            let scrub = self.tables.lock().await.begin_scrub(number);
            if let Some(scrub) = scrub {
                self.verify_table(scrub).await;
            }
        }
    }

    async fn verify_table(&self, mut scrub: TableScrub<R>) {
        while let Ok((Some(findings), rest)) = R::spawn_blocking("scrub", move || (scrub.step(), scrub)).await
        {
            scrub = rest;
            let view = self.lock().state.view();
            let corrupt: Vec<_> =
                findings.corrupt.iter().filter_map(|at| view.record_at(*at)).cloned().collect();
            drop(view);
            for record in &corrupt {
                sometimes!("a scrub finds a corrupt value");
                // The cache may have the last good copy.
                record.load(Reads::Cached).into_iter().for_each(|loaded| record.keep(&loaded));
            }
            if self.values.load_each(&corrupt, Caching::Bypass).await.iter().any(Result::is_ok) {
                scrub.note_damage();
            }
            R::sleep(Duration::from_secs_f64(findings.bytes as f64 / BYTES_PER_SECOND)).await;
        }
    }
}
