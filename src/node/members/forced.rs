//! `--force-new-cluster` acts once. The data directory records whether the last start had the flag, so that one which
//! was left on does not remove the members that have been added since.

use std::io::ErrorKind;

use crate::node::{OpenError, shell_path};
use crate::runtime::{Disk, names_in, replace_file};

/// An empty file.
const FILE: &str = "forced";

/// Whether the flag of this start is left from the last one. If so, logs how to use it again.
pub(crate) async fn is_left_on(disk: &impl Disk) -> Result<bool, OpenError> {
    let is_left_on = is_recorded(disk).await? && !mutant!(ForcedAtEveryStart);
    if is_left_on {
        tracing::warn!(
            "--force-new-cluster is ignored, because the last start had it too; remove the flag, or if the quorum \
             is lost again, run 'rm {}' and restart",
            shell_path(format_args!("{}/{FILE}", disk.display()))
        );
    }
    Ok(is_left_on)
}

/// Records whether this start has the flag. Call it before the member serves clients.
pub(crate) async fn record(disk: &impl Disk, has_flag: bool) -> Result<(), OpenError> {
    let recorded = match (has_flag, is_recorded(disk).await?) {
        (true, false) => replace_file(disk, FILE, Vec::new()).await,
        // The last process may have ended before the sync.
        (true, true) => disk.sync_dir("").await,
        (false, true) => match disk.remove(FILE).await {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            _ => disk.sync_dir("").await,
        },
        (false, false) => Ok(()),
    };
    recorded.map_err(|error| OpenError::Disk(format!("cannot write {}/{FILE}: {error}", disk.display())))
}

async fn is_recorded(disk: &impl Disk) -> Result<bool, OpenError> {
    let failed = |error| OpenError::Disk(format!("cannot list data directory {}: {error}", disk.display()));
    Ok(names_in(disk, "").await.map_err(failed)?.iter().any(|name| name == FILE))
}
