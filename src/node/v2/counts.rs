//! Counts of the v2 store's operations on this member, since its start.

use crate::metrics::{Counter, Page};
use crate::state::v2::Action;

/// Those that failed, and those that succeeded.
type Outcomes = [Counter; 2];

#[derive(Default)]
pub(super) struct Counts {
    /// Plain and recursive ones.
    reads: [Outcomes; 2],
    writes: [Outcomes; Action::ALL.len()],
    pub watches: Counter,
}

impl Counts {
    pub fn read(&self, is_recursive: bool, is_success: bool) {
        self.reads[usize::from(is_recursive)][usize::from(is_success)].increment();
    }

    pub fn write(&self, action: Action, is_success: bool) {
        self.writes[action as usize][usize::from(is_success)].increment();
    }

    /// By the names in `/v2/stats/store`.
    pub fn named(&self) -> Vec<(String, u64)> {
        let both = |name: &str, counts: [u64; 2]| {
            [(format!("{name}Success"), counts[1]), (format!("{name}Fail"), counts[0])]
        };
        let writes = |action: Action| self.writes[action as usize].each_ref().map(Counter::get);
        let mut named =
            both("gets", [0, 1].map(|at| self.reads.iter().map(|it| it[at].get()).sum())).to_vec();
        named.extend(both("sets", writes(Action::Set)));
        for action in
            [Action::Delete, Action::Update, Action::Create, Action::CompareAndSwap, Action::CompareAndDelete]
        {
            named.extend(both(action.name(), writes(action)));
        }
        named.push(("expireCount".to_owned(), writes(Action::Expire)[1]));
        named
    }

    pub fn metrics(&self, page: &mut Page, watchers: usize) {
        for (action, [failed, succeeded]) in ["get", "getRecursive"].into_iter().zip(&self.reads) {
            let label = [("action", action)];
            page.counter("etcd_debugging_store_reads_total", "Reads of v2 keys.")
                .labelled(&label, failed.get() + succeeded.get());
            page.counter("etcd_debugging_store_reads_failed_total", "Those that failed.")
                .labelled(&label, failed.get());
        }
        for (action, [failed, succeeded]) in Action::ALL.into_iter().zip(&self.writes) {
            let label = [("action", action.name())];
            if action == Action::Expire {
                page.counter("etcd_debugging_store_expires_total", "Expiries of v2 keys.")
                    .value(succeeded.get());
                continue;
            }
            page.counter("etcd_debugging_store_writes_total", "Writes of v2 keys.")
                .labelled(&label, failed.get() + succeeded.get());
            page.counter("etcd_debugging_store_writes_failed_total", "Those that failed.")
                .labelled(&label, failed.get());
        }
        page.counter("etcd_debugging_store_watch_requests_total", "Requests for v2 watches.")
            .value(self.watches.get());
        page.gauge("etcd_debugging_store_watchers", "Open v2 watches.").value(watchers);
    }
}
