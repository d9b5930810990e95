//! What this binary was built from, and how it was started.

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::git;

/// The data that `build.rs` collects. Files are named by their paths in the repository.
pub struct BuildInfo {
    checkout: &'static str,
    /// The folder into which cargo puts the binary.
    target: &'static str,
    commit: Option<&'static str>,
    source_hash: u64,
    /// Each file of `scenarios/` with its text.
    pub scenarios: &'static [(&'static str, &'static str)],
    /// File and text of each mark.
    pub marks: &'static [(&'static str, &'static str)],
    /// File and name of each buggify site.
    pub buggify_sites: &'static [(&'static str, &'static str)],
}

/// Not inlined, so that an incremental build recompiles nothing else when the data changes.
#[inline(never)]
pub fn get() -> BuildInfo {
    include!(concat!(env!("OUT_DIR"), "/build_info.rs"))
}

/// The checkout, if the binary runs where cargo built it. A copied or installed binary has none.
pub fn checkout() -> Option<&'static Path> {
    let BuildInfo { checkout, target, .. } = get();
    let is_in_place = std::env::current_exe().is_ok_and(|binary| binary.starts_with(target));
    Some(Path::new(checkout)).filter(|checkout| is_in_place && checkout.join("scenarios").is_dir())
}

fn is_run_by_cargo() -> bool {
    std::env::var("CARGO_PKG_NAME").is_ok_and(|name| name == "etched-sim") && checkout().is_some()
}

/// The command that started the simulator, for the commands that it prints.
pub fn program() -> String {
    match is_run_by_cargo() {
        true => "cargo sim".to_owned(),
        false => shell_word(std::env::args().next().unwrap_or_else(|| "etched-sim".to_owned())),
    }
}

/// Quotes a word if a shell would split or expand it.
pub fn shell_word(word: impl fmt::Display) -> String {
    let word = word.to_string();
    let is_plain = word.chars().all(|letter| letter.is_alphanumeric() || "/._-+".contains(letter));
    if is_plain { word } else { format!("'{}'", word.replace('\'', "'\\''")) }
}

/// Identifies a build. A seed is the same run only in builds of the same code.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Build {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// `unknown` if there was no git.
    pub commit: String,
    /// Covers the code and the locked dependencies, committed or not.
    pub source_hash: String,
}

const VERSION: &str = env!("CARGO_PKG_VERSION");
const UNKNOWN: &str = "unknown";

fn source_hash() -> String {
    format!("{:016x}", get().source_hash)
}

/// This build in one word, for `--build`.
pub fn label() -> String {
    format!("{VERSION}+{}", source_hash())
}

impl Build {
    pub fn current() -> Build {
        // Cargo has just found the binary up to date, so it also stands for commits made since the build.
        let newest = checkout().filter(|_| is_run_by_cargo()).and_then(git::describe);
        let commit = newest.unwrap_or_else(|| get().commit.unwrap_or(UNKNOWN).to_owned());
        Build { version: Some(VERSION.to_owned()), commit, source_hash: source_hash() }
    }

    /// The build that has this [`label`].
    pub fn parse(text: &str) -> Result<Build, String> {
        let parts = text
            .split_once('+')
            .filter(|(_, hash)| hash.len() == 16 && u64::from_str_radix(hash, 16).is_ok());
        let (version, hash) = parts
            .ok_or_else(|| format!("copy it from the report of the failure; this build is {}", label()))?;
        Ok(Build {
            version: Some(version.to_owned()),
            commit: UNKNOWN.to_owned(),
            source_hash: hash.to_lowercase(),
        })
    }

    pub fn has_this_code(&self) -> bool {
        self.source_hash == source_hash()
    }
}

impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.version.iter().try_for_each(|version| write!(f, "version {version}, "))?;
        write!(f, "commit {} (source hash {})", self.commit, self.source_hash)
    }
}

#[test]
fn the_marks_of_events_repairs_and_exercises_exist() {
    let events = sim_workloads::faults::EVENT_MARKS.map(|(mark, _)| mark);
    let repairs = sim_workloads::causes::REPAIRS.map(|(mark, _)| mark);
    let subjects = sim_drills::drill::subjects::ALL.iter().map(|(_, mark)| *mark);
    for mark in subjects.chain(events).chain(repairs) {
        assert!(get().marks.iter().any(|(_, text)| *text == mark), "{mark}");
    }
}
