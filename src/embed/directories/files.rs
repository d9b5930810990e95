//! Questions about paths, and durable changes of them.

use std::fs::{self, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};

use crate::node::shell_word;
use crate::wal;

/// Links that are followed before a path counts as a loop.
const MAX_LINKS: u32 = 40;

/// `path` for a command in a message.
pub fn word(path: &Path) -> String {
    shell_word(path.display())
}

/// A command that moves `paths` into a new folder of `parent`.
pub fn move_aside(paths: &[PathBuf], parent: &Path) -> String {
    let mut folders = (1..).map(|number| parent.join(format!("unused-{number}")));
    let folder = word(&folders.find(|folder| !is_present(folder)).unwrap_or_default());
    let paths: Vec<String> = paths.iter().map(|path| word(path)).collect();
    format!("'mkdir {folder} && mv {} {folder}'", paths.join(" "))
}

/// Whether the name exists, even as a dangling link.
pub fn is_present(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

/// The absolute path without links. It need not exist.
pub fn resolve(path: &Path) -> PathBuf {
    fn follow(path: &Path, links: u32) -> PathBuf {
        match (path.canonicalize(), path.parent(), path.read_link()) {
            (Ok(resolved), ..) => resolved,
            (_, Some(parent), Ok(target)) if links > 0 => follow(&parent.join(target), links - 1),
            (_, Some(parent), _) => follow(parent, links).join(path.file_name().unwrap_or("..".as_ref())),
            (_, None, _) => path.to_path_buf(),
        }
    }
    follow(&std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf()), MAX_LINKS)
}

/// Whether both paths lead to the same existing file or folder.
pub fn is_same(one: &Path, other: &Path) -> bool {
    one.exists() && resolve(one) == resolve(other)
}

/// The paths in `folder` whose names are `wanted`, in order.
pub fn list(folder: &Path, wanted: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries
        .filter(|entry| wanted(&entry.file_name().to_string_lossy()))
        .map(|entry| entry.path())
        .collect();
    paths.sort();
    paths
}

/// The segments and spares in `folder`.
pub fn log_files(folder: &Path) -> Vec<PathBuf> {
    list(folder, wal::segment::is_log_file)
}

pub fn has_log(folder: &Path) -> bool {
    !log_files(folder).is_empty()
}

pub fn is_empty_folder(path: &Path) -> bool {
    fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none())
}

/// Whether `whole` has every file of `part`, byte for byte.
pub fn is_contained(part: &Path, whole: &Path) -> bool {
    if !part.is_dir() {
        return have_same_bytes(part, whole).unwrap_or(false);
    }
    let has = |entry: fs::DirEntry| is_contained(&entry.path(), &whole.join(entry.file_name()));
    fs::read_dir(part).is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(has)))
}

fn have_same_bytes(one: &Path, other: &Path) -> io::Result<bool> {
    let open = |path| OpenOptions::new().read(true).open(path);
    let mut files = [open(one)?, open(other)?];
    loop {
        let mut steps = [Vec::new(), Vec::new()];
        for (file, step) in files.iter_mut().zip(&mut steps) {
            file.take(1 << 20).read_to_end(step)?;
        }
        if steps[0] != steps[1] || steps[0].is_empty() {
            return Ok(steps[0] == steps[1]);
        }
    }
}

/// Makes a change of the name `path` durable.
pub fn sync_name(path: &Path) -> io::Result<()> {
    let folder = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    OpenOptions::new().read(true).open(folder.unwrap_or(Path::new(".")))?.sync_all()
}

/// Removes a file, a link, or a folder with its content, if it is there.
pub fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Gives the file `path` this content, atomically. Writes nothing if it has it, because the disk may be full.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    if fs::read(path).is_ok_and(|found| found == content) {
        return Ok(());
    }
    replace(path, |new| {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(new)?;
        file.write_all(content).and_then(|()| file.sync_all())
    })
}

/// Makes `path` a link to `target`, atomically.
pub fn link(path: &Path, target: &Path) -> io::Result<()> {
    replace(path, |new| symlink(target, new))
}

/// Replaces a file, a link or an empty folder.
fn replace(path: &Path, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
    let new = path.with_added_extension("etched-new");
    remove(&new)?;
    if path.is_dir() && !path.is_symlink() {
        fs::remove_dir(path)?;
    }
    create(&new).and_then(|()| fs::rename(&new, path)).inspect_err(|_| drop(remove(&new)))?;
    sync_name(path)
}
