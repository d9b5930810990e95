//! Converts the data directory of a stopped member back to format 2.

use crate::node::advice::Damage;
use crate::node::members::identity;
use crate::node::storage::has_any;
use crate::node::{OpenError, migration};
use crate::runtime::{Disk, Runtime};
use crate::store::checkpoint;

/// Can be repeated, also after an interruption. Fails if the member runs.
pub(crate) async fn downgrade<R: Runtime>(disk: &R::Disk) -> Result<(), OpenError> {
    let path = disk.display();
    if !has_any(disk, &[identity::FILE]).await? {
        return Err(OpenError::Disk(format!("{path} is not a member's data directory")));
    }
    identity::lock::<R>(disk).await?;
    if migration::is_unfinished(disk).await? {
        return Err(OpenError::Config(format!("{path} has format 1; it needs no downgrade")));
    }
    identity::read(disk).await?;
    if checkpoint::has_v2::<R>(disk).await {
        return Err(OpenError::Config(format!(
            "{path} has used the v2 API, which format 2 cannot hold; downgrade the cluster to 0.1.4 first, and \
             follow the manual of that release"
        )));
    }
    checkpoint::downgrade::<R>(disk, identity::unfence(disk)).await.map_err(|error| match error.is_disk_full() {
        true => OpenError::Disk(format!(
            "cannot convert {path}: {error}; no data is lost: free twice the space of its checkpoint, and repeat this"
        )),
        false => Damage::of(path).checkpoint(&error, None),
    })
}
