//! The machine on which `etched util` runs.

use std::io;
use std::path::{Path, PathBuf};

use crate::config::options::Options;
use crate::embed::Host;
use crate::os::{self, OsHost, Progress, Screen};
use crate::runtime::{FileKind, RunsEtcd};

/// A machine that runs `etched util`.
pub trait UtilHost: Host + RunsEtcd {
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

    /// Reports on a step until the result is dropped. `read_bytes` is what it is going to read, if that is known.
    #[must_use]
    fn progress(&self, _step: &'static str, _read_bytes: Option<u64>) -> Option<Progress> {
        None
    }

    /// Takes over the terminal, if there is one.
    fn screen(&self) -> io::Result<Option<Screen>> {
        Ok(None)
    }

    /// Asks the operator.
    fn ask_password(&self) -> io::Result<String> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The folder for temporary files.
    fn temporary_folder(&self) -> PathBuf {
        PathBuf::from("/tmp")
    }
}

impl UtilHost for OsHost {
    fn progress(&self, step: &'static str, read_bytes: Option<u64>) -> Option<Progress> {
        Some(Progress::start(step, read_bytes))
    }

    fn screen(&self) -> io::Result<Option<Screen>> {
        Screen::open()
    }

    fn ask_password(&self) -> io::Result<String> {
        os::ask_password()
    }

    fn temporary_folder(&self) -> PathBuf {
        std::env::temp_dir()
    }

    /// Invalid UTF-8 is replaced, so that the error for it can be printed.
    fn variables(&self) -> Vec<(String, String)> {
        let text = |raw: std::ffi::OsString| raw.to_string_lossy().into_owned();
        std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
    }
}
