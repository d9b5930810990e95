//! Queries to git, which may not be installed. The build script uses this file too.

use std::path::Path;
use std::process::Command;

/// The output of a git command in `folder`, if it succeeds.
pub fn output(folder: &Path, arguments: &[&str]) -> Option<String> {
    let output =
        Command::new("git").current_dir(folder).arg("--no-optional-locks").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The commit of a checkout, followed by `-dirty` if tracked files have changed.
pub fn describe(checkout: &Path) -> Option<String> {
    // An unpacked archive may lie inside an unrelated repository.
    let commit = output(checkout, &["rev-parse", "HEAD"]).filter(|_| checkout.join(".git").exists())?;
    let changes = output(checkout, &["status", "--porcelain", "--untracked-files=no"])?;
    Some(if changes.is_empty() { commit } else { commit + "-dirty" })
}
