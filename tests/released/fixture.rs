//! The releases, and temporary copies of the files that they wrote.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// The release with format 1. It has neither snapshots nor backups.
pub const FORMAT_1: &str = "2f8634b";
/// The releases with format 2.
pub const FORMAT_2: [&str; 2] = ["fc9b338", "83d205d"];
/// The folders of the samples of formats 3 and 4.
pub const FORMAT_3: &str = "format-3";
pub const FORMAT_4: &str = "format-4";
/// All releases, oldest first.
pub const RELEASES: [&str; 5] = [FORMAT_1, FORMAT_2[0], FORMAT_2[1], "7a111ee", "909e251"];

/// The commit and the binary that `run` was given.
pub fn given_release() -> (String, String) {
    let variable = |name| std::env::var(name).expect("tests/released/run sets it");
    (variable("RELEASED_COMMIT"), variable("RELEASED_BINARY"))
}

fn archive(commit: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/released/data/{commit}/{name}.tar.xz"))
}

/// Runs a command that must succeed. Returns its output.
pub fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("the command starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// A temporary folder. A test that fails leaves it, with the logs of its members.
pub struct Folder(PathBuf);

impl Folder {
    pub fn empty() -> Folder {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("etched-released-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name);
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).expect("a temporary folder");
        Folder(path)
    }

    pub fn unpack(commit: &str, name: &str) -> Folder {
        println!("{name} of {commit}");
        let folder = Folder::empty();
        succeed(Command::new("tar").arg("-xJf").arg(archive(commit, name)).current_dir(&folder.0));
        folder
    }

    /// Saves all but the members' logs. The zeros of preallocated files become holes.
    pub fn pack(&self, commit: &str, name: &str) {
        let (sparse, archive) = (Folder::empty(), archive(commit, name));
        std::fs::create_dir_all(archive.parent().expect("a folder")).expect("writable");
        succeed(Command::new("cp").args(["-r", "--sparse=always", &self.path(".")]).arg(&sparse.0));
        let options = ["--sparse", "--sort=name", "--owner=0", "--group=0", "--exclude=*.stderr", "-cJf"];
        succeed(Command::new("tar").args(options).arg(archive).arg(".").current_dir(&sparse.0));
    }

    pub fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).expect("readable")
    }

    pub fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect("writable");
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("the files are in {}", self.0.display());
        } else {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }
}
