//! `cargo sim fresh`: runs seeds that follow from a commit's hash, so that every commit runs new ones.

use std::path::Path;
use std::time::Duration;

use super::{SweepOptions, sweep};
use crate::build_info::Build;
use crate::git;

/// Seeds of one commit. No other commit with another beginning of its hash has one of them.
const SEEDS_PER_COMMIT: u64 = 10_000;

/// Runs seeds of `revision`, or of this build, until `limit` has passed. Returns the code of the worst failure.
pub fn run(
    revision: Option<&str>,
    limit: Duration,
    stop: sweep::Stop,
    options: SweepOptions,
) -> Result<i32, String> {
    let commit = match (revision, Build::current()) {
        (Some(revision), _) => git::output(Path::new("."), &["rev-parse", "--verify", "--quiet", revision])
            .ok_or_else(|| format!("git knows no revision {revision:?}"))?,
        (None, build) if first_seed(&build.commit).is_ok() => build.commit,
        (None, build) => build.source_hash,
    };
    let first = first_seed(&commit)?;
    println!("commit {commit}: seeds from {first}, for {} seconds", limit.as_secs());
    let seeds = first..first + SEEDS_PER_COMMIT;
    sweep::run(&["everything".to_owned()], seeds, stop, Some(limit), options)
}

fn first_seed(commit: &str) -> Result<u64, String> {
    let prefix = commit.get(..8).and_then(|prefix| u64::from_str_radix(prefix, 16).ok());
    Ok(prefix.ok_or_else(|| format!("{commit:?} is no commit hash"))? * SEEDS_PER_COMMIT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commits_have_seeds_of_their_own() {
        assert_eq!(first_seed("0000000a11").expect("a hash"), 100_000);
        assert_eq!(first_seed("0000000b").expect("a hash"), 110_000);
        assert!(first_seed("HEAD").is_err());
    }
}
