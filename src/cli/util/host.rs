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

    /// The environment.
    fn variables(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Changes settings of a new directory that have no flag.
    fn adjust(&self, _options: &mut Options) {}
}

impl UtilHost for OsHost {
    /// Invalid UTF-8 is replaced, so that the error for it can be printed.
    fn variables(&self) -> Vec<(String, String)> {
        let text = |raw: std::ffi::OsString| raw.to_string_lossy().into_owned();
        std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
    }
}
