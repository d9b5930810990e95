//! What the store needs of the layer above it, which knows the other members.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::state::members::Members;

pub(crate) trait Cluster: Send + Sync + 'static {
    /// Notes the member list after the entry at `index`.
    fn applied(&self, members: &Members, index: u64);
    /// The IDs of the other members.
    fn others(&self) -> Vec<u64>;
    /// The answer of `member` to a question for values (`codec/repair`). `None` if it has failed.
    fn ask_for_values(&self, member: u64, question: Bytes) -> BoxFuture<'_, Option<Bytes>>;
}
