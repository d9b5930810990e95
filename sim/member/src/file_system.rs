//! The files of simulated machines, by path.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use etched::runtime::{BlockFile, Disk, FileKind, FileStatus, FileSystem, Machine, OpenMode, WallTime};
use sim_world::{Inode, Kind, SimAppender, SimDisk, SimLock, Tree};

use super::host::{SimHost, locate};

/// The folder with the mount points.
const MOUNTS: &str = "/mnt";

fn status(tree: &Tree, inode: Inode) -> FileStatus {
    let kind = match tree.kind(inode) {
        Kind::File => FileKind::File,
        Kind::Folder => FileKind::Folder,
        Kind::Link(_) => FileKind::Link,
    };
    FileStatus { kind, inode: inode as u64, created: Some(WallTime(inode as i128)) }
}

fn is_above_disks(path: &Path) -> bool {
    Path::new(MOUNTS).starts_with(path)
}

impl SimHost {
    /// The disk that has `path`, and the path on it.
    fn mounted<'a>(&self, path: &'a Path) -> io::Result<(SimDisk, &'a str)> {
        let (node, inside) = locate(path).ok_or(ErrorKind::NotFound)?;
        Ok((self.world.disk_of(node), inside))
    }

    fn look_up<T>(&self, path: &Path, look: impl FnOnce(&Tree, &str) -> io::Result<T>) -> io::Result<T> {
        let (disk, inside) = self.mounted(path)?;
        disk.look_up(|tree| look(tree, inside))
    }

    fn change(
        &self,
        what: &str,
        path: &Path,
        change: impl FnOnce(&mut Tree, &str) -> io::Result<()>,
    ) -> io::Result<()> {
        let (disk, inside) = self.mounted(path)?;
        disk.change(what, inside, |tree| change(tree, inside))
    }

    fn status_by(&self, path: &Path, find: fn(&Tree, &str) -> io::Result<Inode>) -> io::Result<FileStatus> {
        if is_above_disks(path) {
            return Ok(FileStatus { kind: FileKind::Folder, inode: 0, created: None });
        }
        self.look_up(path, |tree, path| Ok(status(tree, find(tree, path)?)))
    }
}

impl FileSystem for SimHost {
    type File = <SimDisk as Disk>::BlockFile;
    type Appender = SimAppender;
    type Lock = SimLock;

    fn status(&self, path: &Path) -> io::Result<FileStatus> {
        self.status_by(path, Tree::find)
    }

    fn link_status(&self, path: &Path) -> io::Result<FileStatus> {
        self.status_by(path, Tree::find_link)
    }

    fn read_link(&self, path: &Path) -> io::Result<PathBuf> {
        self.look_up(path, |tree, path| match tree.kind(tree.find_link(path)?) {
            Kind::Link(target) => Ok(target.into()),
            _ => Err(ErrorKind::InvalidInput.into()),
        })
    }

    fn absolute(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(Path::new(&self.node.mount_point()).join(path))
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        if is_above_disks(path) {
            Ok(path.into())
        } else {
            self.look_up(path, Tree::canonical).map(Into::into)
        }
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        Ok(self.look_up(folder, Tree::list)?.iter().rev().map(|name| folder.join(name)).collect())
    }

    fn open_file(&self, path: &Path) -> io::Result<Self::File> {
        self.mounted(path).and_then(|(disk, inside)| disk.block_file(inside, OpenMode::Read))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.look_up(path, Tree::read)
    }

    fn create_file(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.mounted(path).and_then(|(disk, inside)| disk.create_file(inside, content))
    }

    fn append(&self, path: &Path, _mode: u32) -> io::Result<(SimAppender, u64)> {
        self.mounted(path).and_then(|(disk, inside)| disk.append(inside))
    }

    fn create_folder(&self, path: &Path, _mode: u32) -> io::Result<()> {
        self.change("create_dir", path, Tree::create_folders)
    }

    fn create_link(&self, path: &Path, target: &Path) -> io::Result<()> {
        self.change("link", path, |tree, path| {
            tree.create(path, Kind::Link(target.display().to_string())).map(drop)
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change("rename", from, |tree, from| tree.rename(from, &to.display().to_string()))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.change("remove", path, |tree, path| match tree.kind(tree.find_link(path)?) {
            Kind::Folder => Err(ErrorKind::IsADirectory.into()),
            _ => tree.remove(path),
        })
    }

    fn remove_folder(&self, path: &Path) -> io::Result<()> {
        self.change("remove", path, |tree, path| match tree.kind(tree.find_link(path)?) {
            Kind::Folder => tree.remove(path),
            _ => Err(ErrorKind::NotADirectory.into()),
        })
    }

    fn sync_folder(&self, path: &Path) -> io::Result<()> {
        if is_above_disks(path) {
            return Err(ErrorKind::PermissionDenied.into());
        }
        self.mounted(path).and_then(|(disk, inside)| disk.sync_folder(inside))
    }

    fn sync_file(&self, path: &Path) -> io::Result<()> {
        self.mounted(path).and_then(|(disk, inside)| disk.block_file(inside, OpenMode::Write))?.sync()
    }

    fn lock(&self, path: &Path) -> io::Result<Option<SimLock>> {
        self.mounted(path).and_then(|(disk, inside)| disk.lock_path(inside))
    }

    fn is_locked(&self, path: &Path) -> bool {
        matches!(self.lock(path), Ok(None))
    }

    fn disk(&self, path: &Path, _sync: bool) -> io::Result<SimDisk> {
        self.directory(path)
    }
}
