//! Maintenance.Snapshot: the state of this member as a file.

use crate::backup::snapshot::{Origin, SnapshotStream};
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::{Runtime, SideJob};
use crate::types::{Duty, Error};

impl<R: Runtime> Node<R> {
    /// Maintenance.Snapshot. The file has every write that was acknowledged before the call, so it needs a
    /// quorum. Later writes do not change it, and it does not delay them.
    ///
    /// Errors: TooManyRequests, Stopped; as those of [`Node::permit_duty`] and of a linearizable read.
    pub async fn snapshot(&self, context: RequestContext) -> Result<SnapshotStream, Error> {
        self.permit_duty(context, Duty::Snapshot)?;
        self.read_barrier(context).await?;
        let status = self.inner.consensus.status();
        let applied_index = status.applied_index.map_or(0, |index| index + 1);
        let origin = Origin { applied_index, term: status.term };
        // Taken after the index, so it holds all entries up to there.
        let view = self.view();
        let begin = move || SideJob::Backup.call(|| SnapshotStream::new(view, &origin));
        self.read_slowly(context, begin).await?.map_err(|_| Error::Stopped)
    }
}
