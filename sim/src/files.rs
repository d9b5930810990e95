//! Writes files as a whole, so that neither an interruption nor a reader on another machine meets half of one.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// The extension of a file that is being written.
const PARTIAL: &str = "etched-partial";

pub(crate) fn create_folder(folder: &Path) -> Result<(), String> {
    fs::create_dir_all(folder).map_err(|error| format!("cannot create {}: {error}", folder.display()))
}

/// Creates or replaces a file.
pub(crate) fn replace(path: &Path, content: impl AsRef<[u8]>) -> Result<(), String> {
    // A link, a pipe or a device such as /dev/stdout must stay what it is.
    let written = match fs::symlink_metadata(path) {
        Ok(metadata) if !metadata.is_file() => fs::write(path, content),
        _ => publish(path, content.as_ref(), |partial| fs::rename(partial, path)),
    };
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Creates a file unless it exists. Returns whether it did.
pub(crate) fn create(path: &Path, content: impl AsRef<[u8]>) -> Result<bool, String> {
    let link = |partial: &Path| match fs::hard_link(partial, path) {
        Ok(()) => Ok(true),
        Err(_) if path.exists() => Ok(false),
        // Some shared volumes have no links.
        Err(_) => fs::rename(partial, path).map(|()| true),
    };
    publish(path, content.as_ref(), link).map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Writes a file beside `path`, to which `name` then gives its final name.
fn publish<T>(path: &Path, content: &[u8], name: impl Fn(&Path) -> io::Result<T>) -> io::Result<T> {
    let folder = Path::new(".").join(path.parent().unwrap_or(path));
    remove_partial_files(&folder);
    let partial = folder.join(format!(".{:016x}.{PARTIAL}", RandomState::new().hash_one(0)));
    loop {
        let named = fs::write(&partial, content).map(|()| name(&partial));
        let was_gone = fs::remove_file(&partial).is_err();
        match named? {
            // Another process took it for a leftover, which each does only once.
            Err(error) if was_gone && error.kind() == ErrorKind::NotFound => {}
            named => return named,
        }
    }
}

/// Removes what a process left that was killed in the middle of a write.
fn remove_partial_files(folder: &Path) {
    static CLEANED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    if CLEANED.lock().unwrap_or_else(PoisonError::into_inner).insert(folder.to_owned()) {
        let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        paths
            .filter(|path| path.extension() == Some(PARTIAL.as_ref()))
            .for_each(|path| _ = fs::remove_file(path));
    }
}
