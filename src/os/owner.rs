//! Offline commands give what they create to the owner of the data directory. A server does not, because its own user
//! must be able to read its files.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use super::platform;

static KEEPS_OWNERS: AtomicBool = AtomicBool::new(false);

/// Makes this process an offline command.
pub(crate) fn keep_owners() {
    KEEPS_OWNERS.store(true, Ordering::Relaxed);
}

/// Call this for each new file or folder.
pub(super) fn inherit_owner(path: &Path) -> io::Result<()> {
    if KEEPS_OWNERS.load(Ordering::Relaxed) { platform::inherit_owner(path) } else { Ok(()) }
}
