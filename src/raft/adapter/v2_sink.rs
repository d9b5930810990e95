//! The receiver of the changes to the v2 store.

use std::sync::Arc;

use crate::state::v2::{Change, Command, Outcome, Store};
use crate::types::RequestId;

/// What some entries have done to the store of the v2 API.
#[derive(Default)]
pub(crate) struct V2Batch {
    pub changes: Vec<Change>,
    pub outcomes: Vec<(RequestId, Command, Outcome)>,
}

/// Receives each batch and each snapshot before the `ApplySink` does.
pub(crate) trait V2Sink: Send + Sync + 'static {
    /// `clock` is the lease clock. A snapshot has no batch.
    fn publish(&self, store: &Arc<Store>, clock: u64, batch: Option<V2Batch>);
}
