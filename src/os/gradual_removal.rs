//! Frees the space of large removed files in steps.
//!
//! A file system that releases or discards 100 MB at once holds up every fsync for tens of milliseconds. So the name goes
//! at once, and a thread shortens the file through a descriptor. The kernel frees the rest if the process exits.

use std::io;
use std::path::Path;
use std::sync::LazyLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use super::platform::{self, RawFile};

const STEP_BYTES: u64 = 4 << 20;
const PAUSE: Duration = Duration::from_millis(4);
/// Files that wait for the thread. Further ones are freed at once, which bounds the descriptors and the space.
const MAX_WAITING: usize = 8;

static WAITING: LazyLock<SyncSender<RawFile>> = LazyLock::new(|| {
    let (sender, files) = sync_channel::<RawFile>(MAX_WAITING);
    // Without the thread, the channel is closed and every file is freed at once.
    #[expect(clippy::disallowed_methods, reason = "this thread belongs to the process, not to a member")]
    let _ = std::thread::Builder::new().name("removal".to_owned()).spawn(move || {
        // After an error, closing the file frees the rest.
        files.into_iter().for_each(|file| drop(shorten(&file, || std::thread::sleep(PAUSE))));
    });
    sender
});

/// Removes the file at `path`. Descriptors that are still open on it see it shrink.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    if let Some(file) = unlink(path)? {
        let _ = WAITING.try_send(file);
    }
    Ok(())
}

/// Returns the file if it is worth shortening, and if no hard link, such as one in a backup, still leads to it.
fn unlink(path: &Path) -> io::Result<Option<RawFile>> {
    let file = platform::open_options(0o600).write(true).open(path).ok();
    std::fs::remove_file(path)?;
    let is_large = |file: &RawFile| file.metadata().is_ok_and(|it| it.len() > STEP_BYTES);
    Ok(file.filter(|file| platform::is_unlinked(file) && is_large(file)))
}

fn shorten(file: &RawFile, mut pause: impl FnMut()) -> io::Result<()> {
    assert!(platform::is_unlinked(file), "only a file without a name is shortened");
    for steps in (0..file.metadata()?.len().div_ceil(STEP_BYTES)).rev() {
        file.set_len(steps * STEP_BYTES)?;
        pause();
    }
    Ok(())
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    const BYTES: u64 = 2 * STEP_BYTES + 5;

    fn large_file(name: &str) -> PathBuf {
        let path = std::env::temp_dir().join(format!("etched-os-{}-{name}", std::process::id()));
        std::fs::write(&path, vec![7; BYTES as usize]).expect("written");
        path
    }

    #[test]
    fn a_removed_file_shrinks_in_steps() {
        let (path, mut lengths) = (large_file("shrinks"), Vec::new());
        let file = unlink(&path).expect("removed").expect("it is large");
        assert!(!path.exists());
        shorten(&file, || lengths.push(file.metadata().expect("open").len())).expect("shortened");
        assert_eq!(lengths, [2 * STEP_BYTES, STEP_BYTES, 0]);
        assert_eq!(remove(&path).map_err(|error| error.kind()), Err(io::ErrorKind::NotFound));
    }

    #[test]
    fn a_file_with_another_name_keeps_its_content() {
        let path = large_file("linked");
        let (hard, soft) = (path.with_extension("hard"), path.with_extension("soft"));
        std::fs::hard_link(&path, &hard).expect("linked");
        std::os::unix::fs::symlink(&hard, &soft).expect("linked");
        for name in [&path, &soft] {
            assert!(unlink(name).expect("removed").is_none());
        }
        assert_eq!(hard.metadata().expect("it exists").len(), BYTES);
        std::fs::remove_file(hard).expect("removed");
    }
}
