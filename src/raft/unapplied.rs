//! A look at the entries that are committed and wait to be applied.

use std::collections::BTreeSet;

use super::Consensus;
use crate::runtime::Runtime;
use crate::store::codec::envelope;
use crate::types::{Command, Envelope, LeaseId, Payload};

const READ_BYTES: usize = 1024 * 1024;

impl<R: Runtime> Consensus<R> {
    /// The commit index. It covers every entry that has been answered, even by a preview.
    pub(crate) fn committed_index(&self) -> Option<u64> {
        self.member.wal.committed().map(|at| at.index)
    }

    /// The leases that the unapplied entries up to `index` may revoke. `None` unless all are committed and in the log.
    pub(crate) async fn unapplied_revokes(&self, index: u64) -> Option<BTreeSet<LeaseId>> {
        let (mut scan, applied) = (self.member.revoke_scan.lock().await, self.member.store.applied.get());
        let first = applied.map_or(0, |applied| applied + 1);
        scan.next = scan.next.max(first);
        scan.found.retain(|(at, _)| *at >= first);
        let last = Some(index).filter(|index| Some(*index) <= self.committed_index())?;
        while scan.next <= last {
            let entries = self.member.wal.read(scan.next, last + 1, knob!(READ_BYTES, 1)).await.ok()?;
            entries.first().filter(|entry| entry.position.index == scan.next)?;
            for entry in entries {
                if let Payload::Command(encoded) = &entry.payload
                    && let Ok(Envelope { command: Command::LeaseRevoke { id }, .. }) =
                        envelope::decode(encoded)
                {
                    scan.found.push((entry.position.index, id));
                }
                scan.next += 1;
            }
        }
        Some(scan.found.iter().map(|(_, id)| *id).collect())
    }
}

/// Lets each entry be read only once, however long it waits.
#[derive(Default)]
pub(super) struct RevokeScan {
    next: u64,
    /// The revokes before `next`, with their indexes.
    found: Vec<(u64, LeaseId)>,
}
