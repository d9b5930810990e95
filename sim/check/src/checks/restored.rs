//! Events of snapshot files and restored clusters.

use etched::backup::snapshot::{Content, Data};

use super::Checks;
use crate::response::Recipient;
use crate::restored::{Expectation, LeasePrecision, Ledger, ModelState, SnapshotFile};
use crate::violation::Violation;

impl Checks {
    /// The cluster begins with `first` instead of an empty store. Call this once the disks are reported.
    pub fn inherit(&mut self, first: &ModelState) {
        self.raft.inherit(first.moment.position);
        self.history.inherit(first.moment.position.index, &first.store, &first.moment.users);
        self.leases.inherit(&first.moment);
        self.ledger = Ledger::beginning_with(&first.moment);
    }

    /// The cluster is recovered, and clients may have seen the revisions up to `used`.
    pub fn expect_raise(&mut self, used: i64) {
        self.history.expect_raise(used);
    }

    /// The model's state after each committed entry.
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// The cluster id that clients have seen.
    pub fn known_cluster_id(&self) -> Option<u64> {
        self.headers.cluster_id
    }

    /// A client has saved a snapshot. Both etcd and Etched must read a state of the model from it. Returns the index of
    /// that state.
    pub fn on_snapshot_file(&self, recipient: &Recipient, file: &[u8]) -> Result<u64, Violation> {
        let (model, entries) = (self.history.model(), self.headers.process_of(recipient).published_entries());
        let check = || {
            let moment = SnapshotFile::open(file)?.find(model, &self.ledger, entries)?;
            let content =
                Content::read(&Data::of(file)).map_err(|error| format!("cannot be read: {error}"))?;
            let state =
                content.into_state(Vec::new()).map_err(|error| format!("cannot be restored: {error}"))?;
            let expected = Expectation { model, moments: vec![moment], precision: LeasePrecision::Seconds };
            expected
                .find_restored(&state.view())
                .map_err(|error| format!("restores a state that {error}"))?;
            Ok(moment.position.index)
        };
        let node = recipient.node();
        check()
            .map_err(|error: String| Violation::new("kv:snapshot", format!("a snapshot of n{node} {error}")))
    }
}
