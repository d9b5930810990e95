//! Lists of users, roles, permissions, leases and their keys. A long one is made on another thread.

use super::Node;
use super::api::RequestContext;
use crate::runtime::Runtime;
use crate::types::Error;

/// The memory of an item besides its text.
pub(super) const ITEM_BYTES: usize = 48;
/// The size from which a list is long.
const LONG_LIST_BYTES: usize = 128 * 1024;

/// Whether a list of `bytes` takes too long for the Raft thread.
pub(super) fn is_long(bytes: usize) -> bool {
    bytes >= knob!(LONG_LIST_BYTES, 100)
}

/// The same for items with texts of these lengths. Counts no further than necessary.
pub(super) fn are_many(mut lengths: impl Iterator<Item = usize>) -> bool {
    lengths.try_fold(0, |sum, length| Some(sum + ITEM_BYTES + length).filter(|sum| !is_long(*sum))).is_none()
}

impl<R: Runtime> Node<R> {
    /// Runs `make`, which should also encode and drop the list. Errors: TooManyRequests, Stopped.
    pub(super) async fn make_list<T: Send + 'static>(
        &self,
        is_long: bool,
        context: RequestContext,
        make: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        sometimes!("a list is made on another thread", is_long);
        if is_long { self.read_slowly(context, make).await } else { Ok(make()) }
    }
}
