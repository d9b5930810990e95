//! Checks the indexes and sums of the state against a recount. All members have the same bugs in these, so their digests agree.

use std::collections::BTreeSet;

use super::View;
use super::insight::{Grouping, total_bytes, usage};
use crate::types::KeyValue;
use crate::types::limits::RECORD_OVERHEAD_BYTES;

impl View {
    /// Panics if an invariant is broken. It visits the whole state.
    pub fn check_invariants(&self) {
        let state = &*self.0;
        state.store.check_invariants();
        state.leases.check_invariants();
        state.auth.check_invariants();
        state.quotas.check_invariants(&state.store);
        state.lease_owners.check_invariants();
        assert!(
            state.lease_owners.iter().all(|(id, _)| state.leases.get(id).is_some()),
            "owned leases exist"
        );

        let of_leases =
            state.leases.iter().flat_map(|(id, lease)| lease.keys().map(move |it| (id, it.revision())));
        let named = state.store.all_live().map(|record| (record.fields().lease, record.revision()));
        assert_eq!(of_leases.collect::<BTreeSet<_>>(), named.filter(|(id, _)| *id != 0).collect());
        self.check_usage();
    }

    /// What `etched util du` shows.
    fn check_usage(&self) {
        let mut grouping = Grouping::default();
        grouping.includes_v2 = false;
        let (shown, store) = (usage(self, &grouping), &self.0.store);
        let is_key = |record: &&KeyValue| !record.key().is_empty();
        let sizes =
            || store.records().filter(is_key).map(|it| RECORD_OVERHEAD_BYTES + it.data_bytes() as u64);
        let total = shown.total.unwrap_or_default();
        assert_eq!((total.versions, total_bytes(total)), (sizes().count() as u64, sizes().sum()));
        assert_eq!(total.keys, store.all_live().filter(is_key).count() as u64);
        let mut rows = shown.prefixes.iter().chain(&shown.largest_keys);
        assert!(rows.all(|row| row.space.is_some_and(|space| space.versions > 0)), "no row is empty");
    }
}
