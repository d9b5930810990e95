//! The first command of a recovered cluster.

use std::sync::Arc;

use super::{State, digest};
use crate::types::Raise;

impl State {
    /// Skips the revisions that clients may have seen, and compacts the history. So clients that watch or read at one
    /// of them are told to start over. Earlier tokens are void.
    pub(crate) fn raise_revision(&mut self, raise: Raise) {
        let revision = raise.of(self.revision().cast_unsigned()).cast_signed();
        if revision > self.revision() {
            let marker = self.store.skip_to(revision);
            self.accumulators.chain_event(digest::record(&marker));
            self.accumulators.chain_compaction(revision);
        }
        self.change_auth(|auth| auth.void_tokens(raise.of(auth.revision())));
        let index = self.v2.index();
        Arc::make_mut(&mut self.v2).raise_index(raise.of(index) - index);
    }
}
