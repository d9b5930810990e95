//! Reading a range of a view in bounded steps.

use super::view::View;
use crate::state::mvcc::RangeCursor;
use crate::types::{Error, KeyValue, RangeRequest, Steps};

/// A range read in progress, in key order.
#[derive(Clone, Debug)]
pub struct RangeWalk {
    view: View,
    cursor: RangeCursor,
}

impl View {
    /// Starts to read `request`. The caller sorts the records. Errors: etcd:R6, etcd:R7.
    pub fn walk(&self, request: &RangeRequest) -> Result<RangeWalk, Error> {
        let cursor = RangeCursor::new(&self.0.store, request, self.revision())?;
        Ok(RangeWalk { view: self.clone(), cursor })
    }
}

impl RangeWalk {
    /// Passes the matching records to `take`, until it returns false or about `max_steps` are spent.
    pub fn step(&mut self, max_steps: usize, take: impl FnMut(&KeyValue) -> bool) {
        self.cursor.step(&self.view.0.store, &mut Steps::new(max_steps), take);
    }

    /// Whether all keys were examined.
    pub fn is_done(&self) -> bool {
        self.cursor.is_done()
    }

    /// Number of keys in the range so far (etcd:R10).
    pub fn count(&self) -> i64 {
        self.cursor.count()
    }

    /// Number of keys that were examined one by one so far.
    pub(crate) fn examined(&self) -> u64 {
        self.cursor.examined
    }

    /// The view that is read.
    pub fn view(&self) -> &View {
        &self.view
    }
}
