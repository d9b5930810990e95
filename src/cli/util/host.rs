//! The machine on which `etched util` runs.

use std::path::Path;

use crate::config::options::Options;
use crate::embed::Host;
use crate::os::OsHost;
use crate::runtime::{FileKind, FileSystem};

/// A machine that runs `etched util`.
pub trait UtilHost: Host + FileSystem {
    /// Whether `path` is a folder.
    fn is_dir(&self, path: &Path) -> bool {
        self.status(path).is_ok_and(|found| found.kind == FileKind::Folder)
    }

    /// Changes settings of a new directory that have no flag.
    fn adjust(&self, _options: &mut Options) {}
}

impl UtilHost for OsHost {}
