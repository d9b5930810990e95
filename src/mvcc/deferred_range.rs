//! Ranges of transactions that are read later, so that they do not delay the commands behind them.

use super::store::{DeferredRange, Store, Write};
use crate::types::{Error, RangeRequest, RangeResponse, Reads, Unread};

impl DeferredRange {
    /// Reads the range. May examine all its keys.
    pub fn read(&self) -> RangeResponse {
        self.try_read(Reads::Blocking).unwrap_or_else(|unread| panic!("{unread}"))
    }

    /// The same, but fails if a sort needs a value that `reads` does not get.
    pub(crate) fn try_read(&self, reads: Reads) -> Result<RangeResponse, Unread> {
        let response = self.store.try_range(&self.request, self.newest, reads)?;
        Ok(response.expect("the revision was readable when the transaction ran"))
    }

    /// Number of keys in the range, at most `max_keys`.
    pub fn count_keys(&self, max_keys: usize) -> usize {
        self.store.count_keys(&self.request.range, max_keys)
    }
}

impl Write {
    /// A write that defers its ranges.
    pub fn deferring() -> Self {
        Write { deferred: Some(Vec::new()), ..Write::default() }
    }

    /// Takes the deferred ranges, in the order of execution.
    pub fn take_deferred(&mut self) -> Vec<DeferredRange> {
        self.deferred.take().unwrap_or_default()
    }
}

impl Store {
    /// Reads a range, including the changes in `write` (etcd:T11). The response is empty if the range is deferred.
    pub fn range_in(&self, request: &RangeRequest, write: &mut Write) -> Result<RangeResponse, Error> {
        let newest = self.revision_in(write);
        mutant!(TxnReadMissesOwnWrites if !write.changes.is_empty() => let newest = self.revision());
        let Some(deferred) = &mut write.deferred else { return self.range(request, newest) };
        self.readable_revision(request.revision, newest)?;
        deferred.push(DeferredRange { store: self.clone(), request: request.clone(), newest });
        Ok(RangeResponse::default())
    }
}
