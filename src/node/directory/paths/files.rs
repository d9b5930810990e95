//! Questions about paths, and durable changes of them.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::runtime::{BlockFile, FileKind, FileStatus, FileSystem};
use crate::store::wal;
use crate::types::shell_path;

/// Links that are followed before a path counts as a loop.
const MAX_LINKS: u32 = 40;
/// Permissions of folders, because the data includes secrets.
const PRIVATE: u32 = 0o700;
/// Bytes of two files that are compared at a time.
const STEP_BYTES: u64 = 1 << 20;

/// `path` for a command in a message.
pub fn word(path: &Path) -> String {
    shell_path(path.display())
}

/// Whether an error tells something about a path, as opposed to a failure of its disk.
fn is_answer(error: &io::Error) -> bool {
    use ErrorKind::*;
    matches!(
        error.kind(),
        NotFound
            | NotADirectory
            | IsADirectory
            | PermissionDenied
            | InvalidInput
            | InvalidFilename
            | ReadOnlyFilesystem
            | Unsupported
    )
}

/// The files of a machine, during one start or command.
///
/// A question that fails is answered as for a missing file. If the disk has failed, that answer may be wrong, so all
/// later changes are refused: data must never be replaced because it could not be seen for a moment.
#[derive(Clone, Debug)]
pub struct Files<H> {
    pub host: H,
    failure: Arc<OnceLock<String>>,
}

impl<H: FileSystem> Files<H> {
    pub fn new(host: &H) -> Self {
        Files { host: host.clone(), failure: Arc::default() }
    }

    /// Errors: an answer so far may be wrong.
    pub fn check_answers(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |failure| Err(io::Error::other(failure.clone())))
    }

    fn ask<T>(&self, path: &Path, question: impl FnOnce(&H, &Path) -> io::Result<T>) -> io::Result<T> {
        question(&self.host, path).inspect_err(|error| {
            if !is_answer(error) && !mutant!(FailedLookupMeansMissing) {
                self.failure.get_or_init(|| format!("{}: {error}", path.display()));
            }
        })
    }

    fn for_changes(&self) -> io::Result<&H> {
        self.check_answers().map(|()| &self.host)
    }

    pub fn status(&self, path: &Path) -> Option<FileStatus> {
        self.ask(path, H::status).ok()
    }

    fn own_kind(&self, path: &Path) -> Option<FileKind> {
        self.ask(path, H::link_status).ok().map(|found| found.kind)
    }

    /// Whether the name exists, even as a dangling link.
    pub fn is_present(&self, path: &Path) -> bool {
        self.own_kind(path).is_some()
    }

    pub fn exists(&self, path: &Path) -> bool {
        self.status(path).is_some()
    }

    pub fn is_file(&self, path: &Path) -> bool {
        self.status(path).is_some_and(|found| found.kind == FileKind::File)
    }

    pub fn is_dir(&self, path: &Path) -> bool {
        self.status(path).is_some_and(|found| found.kind == FileKind::Folder)
    }

    pub fn link_target(&self, path: &Path) -> Option<PathBuf> {
        self.ask(path, H::read_link).ok()
    }

    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.ask(path, H::read)
    }

    pub fn read_folder(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        self.ask(folder, H::list)
    }

    /// A command that moves `paths` into a new folder of `parent`.
    pub fn move_aside(&self, paths: &[PathBuf], parent: &Path) -> String {
        let mut folders = (1..).map(|number| parent.join(format!("unused-{number}")));
        let folder = word(&folders.find(|folder| !self.is_present(folder)).unwrap_or_default());
        let paths: Vec<String> = paths.iter().map(|path| word(path)).collect();
        format!("'mkdir {folder} && mv {} {folder}'", paths.join(" "))
    }

    /// The absolute path without links. It need not exist.
    pub fn resolve(&self, path: &Path) -> PathBuf {
        self.follow(&self.host.absolute(path).unwrap_or_else(|_| path.to_path_buf()), MAX_LINKS)
    }

    fn follow(&self, path: &Path, links: u32) -> PathBuf {
        match (self.ask(path, H::canonical), path.parent(), self.link_target(path)) {
            (Ok(resolved), ..) => resolved,
            (_, Some(parent), Some(target)) if links > 0 => self.follow(&parent.join(target), links - 1),
            (_, Some(parent), _) => {
                self.follow(parent, links).join(path.file_name().unwrap_or("..".as_ref()))
            }
            (_, None, _) => path.to_path_buf(),
        }
    }

    /// Whether both paths lead to the same existing file or folder.
    pub fn is_same(&self, one: &Path, other: &Path) -> bool {
        self.exists(one) && self.resolve(one) == self.resolve(other)
    }

    /// The paths in `folder` whose names are `wanted`, in order.
    pub fn list(&self, folder: &Path, wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
        let mut paths = self.read_folder(folder).unwrap_or_default();
        paths.retain(|path| path.file_name().is_some_and(|name| wanted(&name.to_string_lossy())));
        paths.sort();
        paths
    }

    /// The segments and spares in `folder`.
    pub fn log_files(&self, folder: &Path) -> Vec<PathBuf> {
        self.list(folder, wal::segment::is_log_file)
    }

    pub fn has_log(&self, folder: &Path) -> bool {
        !self.log_files(folder).is_empty()
    }

    pub fn is_empty_folder(&self, path: &Path) -> bool {
        self.read_folder(path).is_ok_and(|paths| paths.is_empty())
    }

    /// Whether `whole` has every file of `part`, byte for byte.
    pub fn is_contained(&self, part: &Path, whole: &Path) -> bool {
        if !self.is_dir(part) {
            return self.ask(part, |_, part| self.have_same_bytes(part, whole)).unwrap_or(false);
        }
        let has = |path: &PathBuf| self.is_contained(path, &whole.join(path.file_name().unwrap_or_default()));
        self.read_folder(part).is_ok_and(|paths| paths.iter().all(has))
    }

    fn have_same_bytes(&self, one: &Path, other: &Path) -> io::Result<bool> {
        let files = [self.host.open_file(one)?, self.host.open_file(other)?];
        let length = files[0].len()?;
        if length != files[1].len()? {
            return Ok(false);
        }
        for offset in (0..length).step_by(STEP_BYTES as usize) {
            let read = |file: &H::File| {
                let mut step = vec![0; (length - offset).min(STEP_BYTES) as usize];
                file.read_exact_at(offset, &mut step).map(|()| step)
            };
            if read(&files[0])? != read(&files[1])? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes a change of the name `path` durable.
    pub fn sync_name(&self, path: &Path) -> io::Result<()> {
        let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        self.host.sync_folder(folder.unwrap_or(Path::new(".")))
    }

    /// Creates a folder and its parents if they are missing.
    pub fn create_folder(&self, path: &Path) -> io::Result<()> {
        self.for_changes()?.create_folder(path, PRIVATE)
    }

    /// Makes the names of a folder and its parents durable. A start that has ended early may have created any of them.
    /// Those in folders that this user cannot sync were not its work.
    pub fn sync_path(&self, folder: &Path) -> io::Result<()> {
        let mut paths = folder.ancestors().filter(|path| path.file_name().is_some());
        paths.try_for_each(|path| {
            self.sync_name(path).or_else(|it| if is_answer(&it) { Ok(()) } else { Err(it) })
        })
    }

    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.for_changes()?.rename(from, to)
    }

    pub fn remove_empty_folder(&self, path: &Path) -> io::Result<()> {
        self.for_changes()?.remove_folder(path)
    }

    /// Removes a file, a link, or a folder with its content, if it is there.
    pub fn remove(&self, path: &Path) -> io::Result<()> {
        match self.own_kind(path) {
            Some(FileKind::Folder) => {
                self.read_folder(path)?.iter().try_for_each(|inner| self.remove(inner))?;
                self.remove_empty_folder(path)
            }
            Some(_) => self.for_changes()?.remove_file(path),
            None => self.check_answers(),
        }
    }

    /// Gives the file `path` this content, atomically. Writes nothing if it has it, because the disk may be full.
    pub fn write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        if self.read(path).is_ok_and(|found| found == content) {
            // The process that renamed it may have ended before the sync.
            return self.sync_name(path);
        }
        self.replace(path, |host, new| host.create_file(new, content))
    }

    /// Makes `path` a link to `target`, atomically.
    pub fn link(&self, path: &Path, target: &Path) -> io::Result<()> {
        self.replace(path, |host, new| host.create_link(new, target))
    }

    /// Replaces a file, a link or an empty folder.
    fn replace(&self, path: &Path, create: impl FnOnce(&H, &Path) -> io::Result<()>) -> io::Result<()> {
        let new = path.with_added_extension("etched-new");
        self.remove(&new)?;
        if self.own_kind(path) == Some(FileKind::Folder) {
            self.remove_empty_folder(path)?;
        }
        let replaced = create(self.for_changes()?, &new).and_then(|()| self.rename(&new, path));
        replaced.inspect_err(|_| drop(self.remove(&new)))?;
        self.sync_name(path)
    }
}
