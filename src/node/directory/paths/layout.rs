//! Where a member's files are. They belong in `member/`, because etcd's runbooks and tools delete, copy and replace
//! that folder as the member. Releases up to 0.1.1 keep them at the top of the data directory, and those up to 0.1.4
//! leave a link of the same name there for each (docs/internals/format.md, "Data directory").

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::files::Files;
use crate::runtime::FileSystem;
use crate::store::codec::{contacts, identity};
use crate::store::{checkpoint, wal};

pub const MEMBER: &str = "member";
pub const IDENTITY: &str = identity::FILE;
pub const LOCK: &str = "LOCK";
pub const CONTACTS: &str = "contacts";

/// All of a member, in the order in which it is moved.
pub const NAMES: [&str; 6] =
    [IDENTITY, LOCK, CONTACTS, wal::NEWEST_SEGMENT, wal::DIRECTORY, checkpoint::DIRECTORY];
/// A release up to 0.1.1 that finds no identity writes one under this name and serves an empty store. From a move on, a
/// folder of this name makes it exit instead.
pub const NEW_IDENTITY: &str = "identity.tmp";
/// Files that such a release replaces as a whole. The new file then takes the place of the link.
const REPLACED: [&str; 3] = [IDENTITY, CONTACTS, wal::NEWEST_SEGMENT];

/// What has to happen to a name at the top.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Keep,
    /// It is of no use.
    Remove,
    /// It moves into `member/`.
    Move,
    /// `member/` has something else under this name.
    Conflict,
}

/// A data directory as it was found.
#[derive(Debug)]
pub struct Layout<H> {
    pub files: Files<H>,
    pub top: PathBuf,
    pub member: PathBuf,
    /// One for each of [`NAMES`].
    steps: [Step; 6],
}

impl<H: FileSystem> Layout<H> {
    pub fn read(files: &Files<H>, top: &Path) -> Self {
        let (files, member) = (files.clone(), top.join(MEMBER));
        let layout = Layout { files, top: top.to_path_buf(), member, steps: [Step::Keep; 6] };
        Layout { steps: NAMES.map(|name| layout.step(name)), ..layout }
    }

    /// Whether `name` at the top is the link into `member/`.
    pub fn is_linked(&self, name: &str) -> bool {
        self.files
            .link_target(&self.top.join(name))
            .is_some_and(|target| target == Path::new(MEMBER).join(name))
    }

    fn step(&self, name: &str) -> Step {
        let (files, outer, inner) = (&self.files, self.top.join(name), self.member.join(name));
        let is_mount_point = || files.link_target(&inner) == Some(Path::new("..").join(name));
        if !files.is_present(&outer) || self.is_linked(name) || is_mount_point() {
            Step::Keep
        } else if files.is_same(&outer, &inner) {
            if files.link_target(&outer).is_some() { Step::Remove } else { Step::Keep }
        } else if REPLACED.contains(&name) && self.is_linked(checkpoint::DIRECTORY) {
            if self.has_lost_its_member() { Step::Remove } else { Step::Move }
        } else if !files.exists(&inner) || files.is_empty_folder(&inner) && !files.is_empty_folder(&outer) {
            Step::Move
        } else if files.is_contained(&outer, &inner) {
            // A copy that has followed the links.
            Step::Remove
        } else {
            Step::Conflict
        }
    }

    /// Whether `member/` was deleted or exchanged after a released build had replaced files at the top.
    fn has_lost_its_member(&self) -> bool {
        let cluster = |folder: &Path| {
            Some(identity::decode(&self.files.read(&folder.join(IDENTITY)).ok()?).ok()?.cluster_id)
        };
        let is_exchanged =
            cluster(&self.top).zip(cluster(&self.member)).is_some_and(|(outer, inner)| outer != inner);
        is_exchanged || NAMES.iter().all(|name| !self.files.exists(&self.member.join(name)))
    }

    fn names(&self, step: Step) -> impl Iterator<Item = &'static str> {
        NAMES.into_iter().zip(self.steps).filter(move |(_, other)| *other == step).map(|(name, _)| name)
    }

    fn moves(&self, names: &[&str]) -> bool {
        self.names(Step::Move).any(|name| names.contains(&name))
    }

    /// Errors: the top and `member/` hold different members, or different times of one.
    pub fn check(&self) -> Result<(), String> {
        if self.names(Step::Conflict).next().is_none() {
            return Ok(());
        }
        let outer = NAMES.iter().filter(|name| !self.is_linked(name)).map(|name| self.top.join(name));
        let outer: Vec<PathBuf> = outer.filter(|path| self.files.is_present(path)).collect();
        let inner = self.names(Step::Conflict).map(|name| self.member.join(name));
        let is_whole = NAMES.iter().all(|name| !self.is_linked(name));
        let inner = if is_whole { vec![self.member.clone()] } else { inner.collect() };
        Err(format!(
            "data directory {} has two stores, one at the top level and one in {MEMBER}/; to continue with {MEMBER}/, run {}; \
             to continue with the other, run {}",
            self.top.display(),
            self.files.move_aside(&outer, &self.top),
            self.files.move_aside(&inner, &self.top)
        ))
    }

    /// Whether a crash has left some files at the top and some in `member/`.
    pub fn is_half_moved(&self) -> bool {
        let has_begun = !self.moves(&[IDENTITY]) && self.files.exists(&self.member.join(IDENTITY));
        has_begun && self.moves(&[wal::NEWEST_SEGMENT, wal::DIRECTORY, checkpoint::DIRECTORY])
    }

    /// The folder in which all files can be read now, unless they are half moved.
    pub fn root(&self) -> &Path {
        let is_outside = self.moves(&[IDENTITY, wal::DIRECTORY, checkpoint::DIRECTORY]);
        if is_outside && !self.is_half_moved() { &self.top } else { &self.member }
    }

    pub fn has_member(&self) -> bool {
        self.files.is_file(&self.root().join(IDENTITY))
    }

    /// Moves the files into `member/`, which must exist. After a crash the next start goes on.
    pub fn arrange(&self) -> io::Result<()> {
        let (files, bar) = (&self.files, self.top.join(NEW_IDENTITY));
        if files.exists(&self.top.join(IDENTITY)) && !self.is_linked(IDENTITY) {
            if !files.is_dir(&bar) {
                files.remove(&bar).and_then(|()| files.create_folder(&bar))?;
            }
            files.sync_name(&bar)?;
        }
        for outer in self.names(Step::Remove).map(|name| self.top.join(name)) {
            // A copy that a power cut brings back would be outdated, and count as a second store.
            files.remove(&outer).and_then(|()| files.sync_name(&outer))?;
        }
        self.names(Step::Move).try_for_each(|name| self.move_in(name))?;
        // Tools that follow links fail on one that dangles.
        if self.is_linked(CONTACTS) && !files.exists(&self.member.join(CONTACTS)) {
            files.write(&self.member.join(CONTACTS), &contacts::encode(&Default::default()))?;
        }
        files.check_answers()
    }

    fn move_in(&self, name: &str) -> io::Result<()> {
        let (files, outer, inner) = (&self.files, self.top.join(name), self.member.join(name));
        if let Some(target) = files.link_target(&outer) {
            // A relative target has to be found from one level further down.
            files.link(&inner, &files.resolve(&self.top).join(target))?;
            files.remove(&outer)?;
            return files.sync_name(&outer);
        }
        if files.link_target(&inner).is_some() {
            files.remove(&inner)?;
        }
        match files.rename(&outer, &inner) {
            // A mount point stays where it is.
            Err(error)
                if matches!(error.kind(), ErrorKind::ResourceBusy | ErrorKind::CrossesDevices)
                    && files.is_dir(&outer) =>
            {
                files.link(&inner, &Path::new("..").join(name))
            }
            renamed => renamed.and_then(|()| files.sync_name(&inner)).and_then(|()| files.sync_name(&outer)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::OsHost;

    #[test]
    fn old_releases_cannot_write_an_identity_once_a_move_has_begun() {
        let top = std::env::temp_dir().join(format!("etched-layout-{}", std::process::id()));
        std::fs::create_dir_all(&top)
            .and_then(|()| std::fs::write(top.join(IDENTITY), ""))
            .expect("writable");
        let files = Files::new(&OsHost);
        Layout::read(&files, &top).arrange().expect_err("the first move fails without member/");
        assert!(std::fs::write(top.join("identity.tmp"), "").is_err());
        std::fs::create_dir(top.join(MEMBER))
            .and_then(|()| Layout::read(&files, &top).arrange())
            .expect("a move");
        assert!(top.join(MEMBER).join(IDENTITY).exists() && !top.join(IDENTITY).exists());
        assert!(std::fs::write(top.join("identity.tmp"), "").is_err());
        files.remove(&top).expect("writable");
    }
}
