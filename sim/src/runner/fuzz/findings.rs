//! The failures of a search, grouped by cause. The first of each cause gets a directory, and is shrunk and explained.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use sim_world::rng::label_hash;

use crate::runner::entry::Entry;
use crate::runner::verdict::{GOOD, Verdict};
use crate::runner::{SweepOptions, failure, shrink};

/// Words of a message that tell causes apart. Later ones tend to list the members or the data.
const CAUSE_WORDS: usize = 8;

pub struct Findings {
    folder: PathBuf,
    shrink_limit: Duration,
    options: SweepOptions,
    /// The number of failed runs by the name of their cause.
    counts: BTreeMap<String, u64>,
    worst: i32,
}

impl Findings {
    pub fn new(folder: PathBuf, shrink_limit: Duration, options: SweepOptions) -> Findings {
        Findings { folder, shrink_limit, options, counts: BTreeMap::new(), worst: GOOD }
    }

    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// The exit code of the worst failure.
    pub fn code(&self) -> i32 {
        self.worst
    }

    /// Adds run number `run` of the search, which has failed after the search has used `cpu_ms`.
    pub fn add(&mut self, entry: Entry, verdict: &Verdict, run: u64, cpu_ms: u64) -> Result<(), String> {
        let cause = cause(&verdict.checker, &verdict.message);
        let folder = self.folder.join(&cause);
        self.worst = self.worst.max(verdict.code);
        if *self.counts.entry(cause).and_modify(|count| *count += 1).or_insert(1) > 1 {
            return Ok(());
        }
        let Verdict { scenario, checker, message, .. } = verdict;
        println!(
            "run {run}, after {:.1} CPU seconds: {scenario} failed: {checker}: {message:.400}",
            cpu_ms as f64 / 1e3
        );
        let (entry, path) = (Entry { about: message.clone(), ..entry }, folder.join(failure::PLAN_FILE));
        let is_own = self.claim(&folder, &entry)?;
        if is_own {
            entry.write(&path)?;
        }
        println!("  {}", failure::replay_file_command(&path));
        if is_own && !self.shrink_limit.is_zero() {
            // A failure that cannot be shrunk still replays, so the search goes on.
            let explained = shrink::into_folder(entry, &folder, self.shrink_limit, self.options)
                .and_then(|shrunk| explain(&shrunk));
            explained.unwrap_or_else(|error| eprintln!("warning: {error}"));
        }
        Ok(())
    }

    /// Whether to fill the directory of a cause. Not if a search with this build has done so, here or elsewhere.
    fn claim(&self, folder: &Path, entry: &Entry) -> Result<bool, String> {
        let hash = |entry: &Entry| entry.build.as_ref().map(|build| build.source_hash.clone());
        let failed = |error| format!("cannot create {}: {error}", folder.display());
        match Entry::read(&folder.join(failure::PLAN_FILE)) {
            Ok(known) if hash(&known) == hash(entry) && known.mutant == entry.mutant => return Ok(false),
            Ok(_) => std::fs::remove_dir_all(folder).map_err(failed)?,
            Err(_) => {}
        }
        match std::fs::create_dir_all(folder) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(failed(error)),
            _ => Ok(true),
        }
    }

    /// One line for each cause.
    pub fn list(&self) -> String {
        let line =
            |(cause, count): (&String, &u64)| format!("{count:6} in {}\n", self.folder.join(cause).display());
        self.counts.iter().map(line).collect()
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} failed, {} causes", self.counts.values().sum::<u64>(), self.counts.len())
    }
}

/// Writes the explanation and the page beside a plan. In a process of its own, because the run may end it.
fn explain(plan: &Path) -> Result<(), String> {
    let (text, page) = (plan.with_file_name("explanation.txt"), plan.with_file_name("page.html"));
    let output = std::env::current_exe()
        .and_then(|program| Command::new(program).arg("explain").arg(plan).arg("--html").arg(page).output());
    let written = output.and_then(|output| std::fs::write(&text, [output.stdout, output.stderr].concat()));
    written.map_err(|error| format!("cannot write {}: {error}", text.display()))?;
    println!("  explained in {}", text.display());
    Ok(())
}

/// The invariant, and the wording of the message without the values that differ from run to run.
fn cause(invariant: &str, message: &str) -> String {
    let mut depth = 0;
    let outside = message.chars().filter(|letter| {
        let was_inside = depth > 0;
        depth += i32::from("([{".contains(*letter)) - i32::from(")]}".contains(*letter));
        !was_inside && depth == 0
    });
    let outside: String = outside.collect();
    let is_wording =
        |word: &&str| word.ends_with(".rs") || word.chars().all(|letter| letter.is_ascii_lowercase());
    let words = outside.split([' ', ',', ';', ':']).filter(|word| !word.is_empty()).filter(is_wording);
    let wording = words.take(CAUSE_WORDS).collect::<Vec<_>>().join(" ");
    format!("{}-{:04x}", invariant.replace(':', "-"), label_hash(&wording) as u16)
}

#[test]
fn a_cause_ignores_members_numbers_and_data() {
    let cause = |message| cause("kv:correct-response", message);
    let refusal = cause("7 (client 1) Put(PutRequest { key: a }) failed with `x`; the log has None");
    assert!(refusal.starts_with("kv-correct-response-"), "{refusal}");
    assert_eq!(
        cause("93 (client 2) Txn(TxnRequest { compare: [] }) failed with `x`; the log has Some(3)"),
        refusal
    );
    assert_ne!(cause("7 (client 1) Put(PutRequest { key: a }) has the response R; it is S"), refusal);
}
