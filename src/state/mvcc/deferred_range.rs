//! Ranges of transactions that are read later, so that they do not delay the commands behind them.

use super::store::{DeferredRange, Store, Write};
use crate::types::{Error, RangeRequest, RangeResponse, Reads, Steps, Unread};

impl DeferredRange {
    /// Reads the range, like [`Store::try_range`].
    pub(crate) fn try_read(&self, reads: Reads, steps: &mut Steps) -> Result<RangeResponse, Unread> {
        let response = self.store.try_range(&self.request, self.newest, reads, steps)?;
        Ok(response.expect("the revision was readable when the transaction ran"))
    }
}

impl Drop for DeferredRange {
    fn drop(&mut self) {
        if self.store.disposal.is_old() {
            self.store.detach().free(std::mem::take(&mut self.store));
        }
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
