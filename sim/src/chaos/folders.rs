//! Where runs write. A run works in a hidden folder, and only a failure is moved out of it. A real run cannot be
//! repeated, so no saved failure is ever replaced or removed.

use std::io;
use std::path::{Path, PathBuf};

use crate::runner::entry::Entry;
use crate::scenario_files::short_name;

#[expect(clippy::disallowed_types, reason = "real folders are locked through real files")]
type File = std::fs::File;

const FAILURES: &str = "failures";
const SCRATCH_PREFIX: &str = ".chaos-running-";

/// The hidden folder of one `chaos` command.
pub struct Scratch {
    path: PathBuf,
    /// Tells other commands that the folder is in use.
    _lock: File,
}

impl Scratch {
    /// Also removes the folders of commands that could not clean up, as after a power cut.
    pub fn create() -> Result<Scratch, String> {
        let create = || {
            std::fs::create_dir_all(FAILURES)?;
            let _names = locked(Path::new(FAILURES))?;
            for entry in std::fs::read_dir(FAILURES)?.flatten() {
                let is_scratch = entry.file_name().to_string_lossy().starts_with(SCRATCH_PREFIX);
                if is_scratch && File::open(entry.path()).is_ok_and(|folder| folder.try_lock().is_ok()) {
                    // It may be another user's, and it is in nobody's way.
                    let _ = std::fs::remove_dir_all(entry.path());
                }
            }
            let path = unused(&format!("{SCRATCH_PREFIX}{}", std::process::id()));
            std::fs::create_dir(&path)?;
            io::Result::Ok(Scratch { _lock: locked(&path)?, path })
        };
        create().map_err(|error| {
            format!("cannot write into {FAILURES}/: {error}; run chaos in another directory")
        })
    }

    /// The folder of the current run.
    pub fn run_folder(&self) -> PathBuf {
        self.path.join("run")
    }

    pub fn remove(&self) {
        // The next command tries again.
        let _ = std::fs::remove_dir_all(&self.path);
    }
}

/// Moves the folder of a failed run to a new name, which it returns.
pub fn keep(folder: &Path, entry: &Entry) -> Result<PathBuf, String> {
    let keep = || {
        let _names = locked(Path::new(FAILURES))?;
        let kept = unused(&format!("chaos-{}-{}", short_name(&entry.scenario), entry.seed));
        std::fs::rename(folder, &kept).map(|()| kept)
    };
    keep().map_err(|error| format!("cannot save the failure in {FAILURES}/: {error}"))
}

/// Fails before the run if a file cannot be written after it, and leaves an earlier one as it is.
pub fn check_writable(path: &Path) -> Result<(), String> {
    let is_new = path.symlink_metadata().is_err();
    let opened = File::options().append(true).create(true).open(path);
    let checked = opened.and_then(|_| if is_new { std::fs::remove_file(path) } else { Ok(()) });
    checked.map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn locked(folder: &Path) -> io::Result<File> {
    let file = File::open(folder)?;
    // NFS cannot lock a folder. Then `try_lock` fails too, and no folder is taken for abandoned.
    let _ = file.lock();
    Ok(file)
}

/// The first of `name`, `name.2` and so on that is free.
fn unused(name: &str) -> PathBuf {
    let (mut path, mut number) = (Path::new(FAILURES).join(name), 1);
    while path.symlink_metadata().is_ok() {
        number += 1;
        path.set_file_name(format!("{name}.{number}"));
    }
    path
}
