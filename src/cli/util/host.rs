//! What `etched util` needs of its machine beyond what a member does: files at any path.

use std::io;
use std::path::{Path, PathBuf};

use crate::config::options::Options;
use crate::embed::{Host, directories};
use crate::os::{self, OsHost, OverlayFile};
use crate::runtime::BlockFile;

/// A machine that runs `etched util`. All methods block.
pub trait UtilHost: Host {
    /// A file whose changes stay in memory.
    type File: BlockFile;

    /// Opens an existing file.
    fn open_file(&self, path: &Path) -> io::Result<Self::File>;

    /// The content of a file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let file = self.open_file(path)?;
        let mut content = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
        file.read_exact_at(0, &mut content).map(|()| content)
    }

    /// The names in a folder, in any order.
    fn list(&self, path: &Path) -> io::Result<Vec<String>>;

    /// Whether `path` is a folder.
    fn is_dir(&self, path: &Path) -> bool;

    /// Whether another process holds a lock on the file `path`.
    fn is_locked(&self, path: &Path) -> bool;

    /// Whether `data_dir` is missing or empty.
    fn is_unused(&self, data_dir: &Path) -> bool;

    /// Whether `data_dir` belongs to a member.
    fn has_member(&self, data_dir: &Path) -> bool;

    /// The folder with the files of the stopped member in `data_dir`. Errors: one line with the remedy.
    fn stopped_member(&self, data_dir: &Path) -> Result<PathBuf, String>;

    /// Changes settings of a new directory that have no flag.
    fn adjust(&self, _options: &mut Options) {}
}

impl UtilHost for OsHost {
    type File = OverlayFile;

    fn open_file(&self, path: &Path) -> io::Result<OverlayFile> {
        OverlayFile::open(path)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        std::fs::read(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        std::fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    }

    fn is_dir(&self, path: &Path) -> bool {
        path.is_dir()
    }

    fn is_locked(&self, path: &Path) -> bool {
        os::is_locked(path)
    }

    fn is_unused(&self, data_dir: &Path) -> bool {
        directories::is_unused(data_dir)
    }

    fn has_member(&self, data_dir: &Path) -> bool {
        directories::has_member(data_dir)
    }

    fn stopped_member(&self, data_dir: &Path) -> Result<PathBuf, String> {
        directories::stopped_member(data_dir)
    }
}
