//! Snapshots on their way to other members. The log behind a snapshot is kept until its receiver has had time to ask for
//! it: otherwise a member on a slow link would need the next snapshot as soon as it has installed one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::runtime::{Instant, Runtime, lock};

/// Time after a transfer for which the log is kept.
const GRACE: Duration = Duration::from_secs(30);

/// The transfers that began and are not forgotten yet.
#[derive(Default)]
pub struct SnapshotTransfers(Mutex<State>);

#[derive(Default)]
struct State {
    next: u64,
    /// Last log index of each snapshot, and the time at which the end of its transfer was noticed.
    transfers: BTreeMap<u64, Transfer>,
    /// Members whose log ends below this index get a snapshot instead of more entries.
    due_below: u64,
}

struct Transfer {
    to: u64,
    /// The end of the snapshot, then of what the receiver has acknowledged.
    index: u64,
    /// Dropped at the end of the transfer.
    running: std::sync::Weak<()>,
    ended: Option<Instant>,
}

impl SnapshotTransfers {
    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }

    /// Notes the transfer of a snapshot up to `index`. It ends when the returned value is dropped.
    pub fn begin(&self, to: u64, index: u64) -> Arc<()> {
        let (mut state, running) = (self.lock(), Arc::new(()));
        let number = state.next;
        state.next += 1;
        state
            .transfers
            .insert(number, Transfer { to, index, running: Arc::downgrade(&running), ended: None });
        running
    }

    /// Notes that member `to` has the log up to `index`.
    pub fn acknowledged(&self, to: u64, index: u64) {
        for transfer in self.lock().transfers.values_mut().filter(|transfer| transfer.to == to) {
            transfer.index = transfer.index.max(index);
        }
    }

    /// Gives up sending the entries below `index`. openraft purges no entry that it is sending, so a member that is
    /// slower than the writes would keep the log from shrinking.
    pub fn make_due_below(&self, index: u64) {
        self.lock().due_below = index;
    }

    /// Whether a member whose log ends at `index` needs a snapshot.
    pub fn is_due(&self, index: u64) -> bool {
        index < self.lock().due_below
    }

    /// The oldest log index that a receiver may still need.
    pub fn oldest<R: Runtime>(&self, is_removed: impl Fn(u64) -> bool) -> Option<u64> {
        let now = R::now();
        let mut state = self.lock();
        state.transfers.retain(|_, transfer| {
            if transfer.running.strong_count() == 0 {
                transfer.ended.get_or_insert(now);
            }
            !is_removed(transfer.to) && transfer.ended.is_none_or(|ended| now - ended < GRACE)
        });
        state.transfers.values().map(|transfer| transfer.index).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::OsRuntime;

    #[test]
    fn the_log_is_kept_for_the_oldest_transfer() {
        let transfers = SnapshotTransfers::default();
        assert_eq!(transfers.oldest::<OsRuntime>(|_| false), None);
        let (first, _second) = (transfers.begin(1, 5), transfers.begin(2, 9));
        assert_eq!(transfers.oldest::<OsRuntime>(|_| false), Some(5));
        drop(first);
        assert_eq!(transfers.oldest::<OsRuntime>(|_| false), Some(5), "its receiver may still need the log");
        transfers.acknowledged(1, 7);
        assert_eq!(transfers.oldest::<OsRuntime>(|_| false), Some(7));
        assert_eq!(transfers.oldest::<OsRuntime>(|member| member == 1), Some(9));
    }
}
