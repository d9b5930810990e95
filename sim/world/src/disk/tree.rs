//! The names on a disk: files, folders and links, as they are now and as a power cut would leave them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::{Arc, Weak};

use super::content::{Content, Loss};
use crate::rng::RandomStream;

/// The number of a file, folder or link. Later ones have greater numbers.
pub type Inode = usize;
/// A name in a folder.
type Place = (Inode, String);
type Entries = BTreeMap<Place, Inode>;

const ROOT: Inode = 0;
const MAX_LINKS: u32 = 40;

/// What an inode is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    File,
    Folder,
    /// With its target.
    Link(String),
}

/// A change of names that no sync of a folder has made durable yet. A power cut keeps or loses it as a whole.
#[derive(Clone, Debug)]
struct Change {
    removed: Option<Place>,
    added: Option<(Place, Inode)>,
}

impl Change {
    fn places(&self) -> impl Iterator<Item = &Place> {
        self.removed.iter().chain(self.added.iter().map(|(place, _)| place))
    }

    fn apply(&self, entries: &mut Entries) {
        if let Some(place) = &self.removed {
            entries.remove(place);
        }
        entries.extend(self.added.clone());
    }
}

/// A file system. Paths begin at its root, with or without the mount point before them.
pub struct Tree {
    mount_point: String,
    /// By inode. Nothing is freed, because open files refer to their inodes.
    objects: Vec<(Kind, Content)>,
    /// The descriptors that the node's process has opened. Each lasts as long as its token.
    descriptors: Vec<Weak<Inode>>,
    now: Entries,
    durable: Entries,
    pending: Vec<Change>,
}

fn error(kind: ErrorKind, path: &str) -> io::Error {
    io::Error::new(kind, format!("{path}: {kind}"))
}

fn children(entries: &Entries, folder: Inode) -> impl Iterator<Item = (&String, Inode)> {
    entries
        .range((folder, String::new())..(folder + 1, String::new()))
        .map(|((_, name), inode)| (name, *inode))
}

impl Tree {
    pub(super) fn new(mount_point: String) -> Tree {
        let (objects, none) = (vec![(Kind::Folder, Content::default())], Entries::new());
        Tree {
            mount_point,
            objects,
            descriptors: Vec::new(),
            now: none.clone(),
            durable: none,
            pending: Vec::new(),
        }
    }

    pub fn kind(&self, inode: Inode) -> &Kind {
        &self.objects[inode].0
    }

    pub(super) fn content(&self, inode: Inode) -> &Content {
        &self.objects[inode].1
    }

    pub(super) fn content_mut(&mut self, inode: Inode) -> &mut Content {
        &mut self.objects[inode].1
    }

    /// The names and inodes from the root to `path`, without links. A link at the end is followed only if `follows`.
    fn trail<'a>(
        &'a self,
        entries: &Entries,
        path: &'a str,
        follows: bool,
    ) -> io::Result<Vec<(&'a str, Inode)>> {
        let parts = |path: &'a str| {
            let inside =
                if path.starts_with('/') { path.strip_prefix(&self.mount_point) } else { Some(path) };
            let inside = inside.ok_or_else(|| error(ErrorKind::NotFound, path));
            inside.map(|inside| inside.rsplit('/').filter(|part| !["", "."].contains(part)))
        };
        let (mut rest, mut trail, mut links) = (Vec::from_iter(parts(path)?), Vec::new(), 0);
        while let Some(name) = rest.pop() {
            let folder = trail.last().map_or(ROOT, |(_, inode)| *inode);
            if *self.kind(folder) != Kind::Folder {
                return Err(error(ErrorKind::NotADirectory, path));
            } else if name == ".." {
                trail.pop();
                continue;
            }
            let inode =
                *entries.get(&(folder, name.to_owned())).ok_or_else(|| error(ErrorKind::NotFound, path))?;
            match self.kind(inode) {
                Kind::Link(_) if links == MAX_LINKS => return Err(error(ErrorKind::InvalidInput, path)),
                Kind::Link(target) if follows || !rest.is_empty() => {
                    links += 1;
                    trail.retain(|_| !target.starts_with('/'));
                    rest.extend(parts(target)?);
                }
                _ => trail.push((name, inode)),
            }
        }
        Ok(trail)
    }

    fn find_in(&self, entries: &Entries, path: &str, follows: bool) -> io::Result<Inode> {
        Ok(self.trail(entries, path, follows)?.last().map_or(ROOT, |(_, inode)| *inode))
    }

    /// What `path` leads to.
    pub fn find(&self, path: &str) -> io::Result<Inode> {
        self.find_in(&self.now, path, true)
    }

    /// The same, but the link itself if `path` is one.
    pub fn find_link(&self, path: &str) -> io::Result<Inode> {
        self.find_in(&self.now, path, false)
    }

    /// What `path` would lead to after a power cut that loses all it can.
    pub(super) fn find_durable(&self, path: &str) -> Option<Inode> {
        self.find_in(&self.durable, path, true).ok()
    }

    pub fn find_file(&self, path: &str) -> io::Result<Inode> {
        let inode = self.find(path)?;
        if *self.kind(inode) == Kind::File { Ok(inode) } else { Err(error(ErrorKind::IsADirectory, path)) }
    }

    fn find_folder(&self, path: &str) -> io::Result<Inode> {
        let inode = self.find(path)?;
        if *self.kind(inode) == Kind::Folder { Ok(inode) } else { Err(error(ErrorKind::NotADirectory, path)) }
    }

    fn place(&self, path: &str) -> io::Result<Place> {
        let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
        Ok((self.find_folder(folder)?, name.to_owned()))
    }

    /// The absolute path without links.
    pub fn canonical(&self, path: &str) -> io::Result<String> {
        let trail = self.trail(&self.now, path, true)?;
        Ok(trail.iter().fold(self.mount_point.clone(), |path, (name, _)| path + "/" + name))
    }

    /// The names in a folder, in order.
    pub fn list(&self, path: &str) -> io::Result<Vec<String>> {
        Ok(children(&self.now, self.find_folder(path)?).map(|(name, _)| name.clone()).collect())
    }

    pub fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        Ok(self.content(self.find_file(path)?).read(0, usize::MAX).to_vec())
    }

    fn change(&mut self, removed: Option<Place>, added: Option<(Place, Inode)>) {
        let change = Change { removed, added };
        change.apply(&mut self.now);
        self.pending.push(change);
    }

    /// Creates a name, which must not exist.
    pub fn create(&mut self, path: &str, kind: Kind) -> io::Result<Inode> {
        let (place, inode) = (self.place(path)?, self.objects.len());
        if self.now.contains_key(&place) {
            return Err(error(ErrorKind::AlreadyExists, path));
        }
        self.objects.push((kind, Content::default()));
        self.change(None, Some((place, inode)));
        Ok(inode)
    }

    /// Creates a file whose bytes are durable.
    pub fn create_file(&mut self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
        self.create(path, Kind::File).map(|inode| *self.content_mut(inode) = Content::with_bytes(bytes))
    }

    /// Creates a folder and its parents if they are missing.
    pub fn create_folders(&mut self, path: &str) -> io::Result<()> {
        match self.find_folder(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.create_folders(path.rsplit_once('/').map_or("", |(folder, _)| folder))?;
                self.create(path, Kind::Folder).map(drop)
            }
            found => found.map(drop),
        }
    }

    /// Removes a file, a link or an empty folder.
    pub fn remove(&mut self, path: &str) -> io::Result<()> {
        if children(&self.now, self.find_link(path)?).next().is_some() {
            return Err(error(ErrorKind::DirectoryNotEmpty, path));
        }
        self.place(path).map(|place| self.change(Some(place), None))
    }

    /// As in POSIX, a folder replaces only an empty folder, and anything else no folder.
    pub fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let (inode, from, place) = (self.find_link(from)?, self.place(from)?, self.place(to)?);
        if let Some(old) = self.now.get(&place) {
            match (self.kind(inode), self.kind(*old)) {
                _ if children(&self.now, *old).next().is_some() => {
                    return Err(error(ErrorKind::DirectoryNotEmpty, to));
                }
                (Kind::Folder, Kind::File | Kind::Link(_)) => {
                    return Err(error(ErrorKind::NotADirectory, to));
                }
                (Kind::File | Kind::Link(_), Kind::Folder) => return Err(error(ErrorKind::IsADirectory, to)),
                _ => {}
            }
        }
        self.change(Some(from), Some((place, inode)));
        Ok(())
    }

    /// Makes the changes of one folder durable, and earlier ones of the names that they involve in other folders.
    pub(super) fn sync_folder(&mut self, path: &str) -> io::Result<()> {
        let (folder, mut involved, mut synced) = (self.find_folder(path)?, BTreeSet::new(), Vec::new());
        for change in std::mem::take(&mut self.pending).into_iter().rev() {
            if change.places().any(|place| place.0 == folder || involved.contains(place)) {
                involved.extend(change.places().cloned());
                synced.push(change);
            } else {
                self.pending.insert(0, change);
            }
        }
        synced.iter().rev().for_each(|change| change.apply(&mut self.durable));
        Ok(())
    }

    /// Makes all names and bytes durable.
    pub fn sync(&mut self) {
        self.pending.clear();
        self.durable.clone_from(&self.now);
        self.objects.iter_mut().for_each(|(_, content)| content.sync());
    }

    /// The power is cut.
    pub(super) fn lose(&mut self, loss: Loss, stream: &mut RandomStream) {
        self.objects.iter_mut().for_each(|(_, content)| content.lose(loss, stream));
        for change in std::mem::take(&mut self.pending) {
            if loss == Loss::None || loss == Loss::Some && stream.coin() {
                change.apply(&mut self.durable);
            }
        }
        let reached: BTreeSet<Inode> = self.paths(true).into_values().chain([ROOT]).collect();
        self.durable.retain(|(folder, _), _| reached.contains(folder));
        self.now.clone_from(&self.durable);
    }

    /// Removes all names.
    pub(super) fn wipe(&mut self) {
        (self.now, self.durable, self.pending) = Default::default();
    }

    /// Opens a descriptor, which closes with the last clone of the result.
    pub(super) fn open(&mut self, inode: Inode) -> Arc<Inode> {
        let descriptor = Arc::new(inode);
        self.descriptors.retain(|other| other.strong_count() > 0);
        self.descriptors.push(Arc::downgrade(&descriptor));
        descriptor
    }

    /// The process has ended.
    pub(super) fn close_all(&mut self) {
        self.descriptors.clear();
    }

    /// The file of each open descriptor.
    pub(super) fn open_files(&self) -> impl Iterator<Item = Inode> {
        self.descriptors.iter().filter_map(|descriptor| descriptor.upgrade().map(|inode| *inode))
    }

    /// The space of the files that have no name any more, but are still open.
    pub(super) fn deleted_bytes(&self) -> u64 {
        let mut open: BTreeSet<Inode> = self.open_files().collect();
        self.now.values().for_each(|inode| _ = open.remove(inode));
        open.into_iter().map(|inode| self.content(inode).length()).sum()
    }

    /// The space in use, as `df` shows it.
    pub(super) fn used_bytes(&self) -> u64 {
        self.now.values().map(|inode| self.content(*inode).length()).sum::<u64>() + self.deleted_bytes()
    }

    /// All paths that there are now, or all durable ones.
    pub(super) fn paths(&self, is_durable: bool) -> BTreeMap<String, Inode> {
        let entries = if is_durable { &self.durable } else { &self.now };
        let (mut paths, mut folders) = (BTreeMap::new(), vec![(String::new(), ROOT)]);
        while let Some((prefix, folder)) = folders.pop() {
            for (name, inode) in children(entries, folder) {
                folders
                    .extend((*self.kind(inode) == Kind::Folder).then(|| (format!("{prefix}{name}/"), inode)));
                paths.insert(format!("{prefix}{name}"), inode);
            }
        }
        paths
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_power_cut(tree: &mut Tree) -> Vec<String> {
        tree.lose(Loss::All, &mut RandomStream::new(1, "test", 0, 0, 0));
        tree.paths(false).into_keys().collect()
    }

    #[test]
    fn a_synced_name_is_lost_with_its_unsynced_folder() -> io::Result<()> {
        let mut tree = Tree::new("/mnt".to_owned());
        tree.create_folders("kept/lost")?;
        tree.create_file("kept/lost/file", Vec::new())?;
        ["", "kept/lost"].into_iter().try_for_each(|folder| tree.sync_folder(folder))?;
        assert_eq!(after_power_cut(&mut tree), ["kept"]);
        Ok(())
    }

    #[test]
    fn links_are_followed_as_in_posix() -> io::Result<()> {
        let mut tree = Tree::new("/mnt".to_owned());
        tree.create_folders("a/b")?;
        for (path, target) in [("a/up", "../absolute"), ("absolute", "/mnt/a/b"), ("loop", "loop")] {
            tree.create(path, Kind::Link(target.to_owned()))?;
        }
        assert_eq!(tree.canonical("/mnt/a/up/..")?, "/mnt/a");
        assert_eq!(tree.kind(tree.find_link("a/up")?), &Kind::Link("../absolute".to_owned()));
        assert_eq!(tree.find("loop").map_err(|error| error.kind()), Err(ErrorKind::InvalidInput));
        assert_eq!(tree.remove("a").map_err(|error| error.kind()), Err(ErrorKind::DirectoryNotEmpty));
        Ok(())
    }
}
