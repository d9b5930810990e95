//! Whether the files of the log and of the trace can be created, for `--check-config`.

use std::io::ErrorKind;
use std::path::Path;

use crate::config::log::LogOutput;
use crate::config::options::Options;
use crate::runtime::{FileKind, FileSystem};

/// Errors: a path at which the start would fail, in one line. Permissions do not count, because the member may run as
/// another user.
pub(super) fn check(host: &impl FileSystem, options: &Options) -> Result<(), String> {
    let kind = |path: &Path| host.status(&Path::new(".").join(path)).map(|status| status.kind);
    let check = |flag: &str, path: &Path, creates_folder: bool| {
        let has_folder = || path.parent().is_some_and(|folder| kind(folder).is_ok());
        let fault = match kind(path) {
            Ok(FileKind::Folder) => "it is a directory",
            Err(error) if error.kind() == ErrorKind::NotADirectory => "a part of its path is a file",
            Err(error) if error.kind() == ErrorKind::NotFound && !creates_folder && !has_folder() => {
                "its directory does not exist"
            }
            _ => return Ok(()),
        };
        Err(format!("--{flag}: cannot write {}: {fault}; correct the path", path.display()))
    };
    for output in &options.log.outputs {
        if let LogOutput::File(path) = output {
            check("log-outputs", path, true)?;
        }
    }
    options.trace_file.as_deref().map_or(Ok(()), |path| check("trace-file", path, false))
}
