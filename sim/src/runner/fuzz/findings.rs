//! The failures of a search, grouped by cause. The first of each cause gets a directory, and is shrunk and explained.
//!
//! The failures of earlier searches run again, and count until they pass. No directory is removed or reused.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use sim_world::rng::label_hash;

use crate::files;
use crate::runner::budget::Budget;
use crate::runner::child::{self, Child};
use crate::runner::entry::Entry;
use crate::runner::failure::{PLAN_FILE, SHRUNK_FILE};
use crate::runner::verdict::{GOOD, INVARIANT, VACUOUS, Verdict};
use crate::runner::{SweepOptions, component, failure, shrink};

/// Words of a message that tell causes apart. Later ones tend to list the members or the data.
const CAUSE_WORDS: usize = 8;
/// Written last, so a directory without it is unfinished.
const EXPLANATION_FILE: &str = "explanation.txt";
const PAGE_FILE: &str = "page.html";
/// The failure of a component needs no plan: its directory is called `component-NAME-SEED`.
const COMPONENT_PREFIX: &str = "component-";
/// Ends an explanation that the next search replaces.
const CUT_SHORT: &str =
    "The search ran out of time. Run it again to finish shrinking and explaining this failure.";

pub struct Findings {
    folder: PathBuf,
    shrink_limit: Duration,
    /// That of the whole search.
    budget: Budget,
    options: SweepOptions,
    /// By the name of their cause.
    failures: BTreeMap<String, Finding>,
    /// The directories of earlier searches.
    saved: BTreeSet<PathBuf>,
    /// Whether one of them could not be replayed.
    has_unknown: bool,
    worst: i32,
}

struct Finding {
    /// Repeats a run that fails in this build.
    command: String,
    runs: u64,
}

impl Findings {
    /// Replays the failures in `folder`, whatever the budget, and finishes those that an earlier search has not.
    pub(crate) fn open(
        folder: PathBuf,
        shrink_limit: Duration,
        budget: Budget,
        options: SweepOptions,
    ) -> Result<Findings, String> {
        let saved: BTreeSet<PathBuf> = match std::fs::read_dir(&folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(BTreeSet::new()),
            listed => listed.and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()),
        }
        .map_err(|error| format!("cannot read {}: {error}", folder.display()))?;
        let failures = BTreeMap::new();
        let mut findings = Findings {
            folder,
            shrink_limit,
            budget,
            options,
            failures,
            saved,
            has_unknown: false,
            worst: GOOD,
        };
        for folder in findings.saved.clone() {
            findings.resume(&folder);
        }
        Ok(findings)
    }

    /// Runs seeds of a component until one fails or `limit` has passed, unless the component has failed already.
    pub(super) fn try_component(
        &mut self,
        name: &str,
        seeds: RangeInclusive<u64>,
        limit: Duration,
    ) -> Result<(), String> {
        let (cause, mutant) = (format!("{COMPONENT_PREFIX}{name}"), self.options.mutant);
        if self.failures.contains_key(&cause) {
            return Ok(());
        }
        let (outcome, panic) = component::run_in_child(name, seeds, limit, mutant)?;
        let Some((seed, command)) = outcome.failed_seed.zip(outcome.replay_command(mutant)) else {
            println!("{}", outcome.describe(mutant));
            return Ok(());
        };
        let folder = self.folder.join(format!("{cause}-{seed}"));
        let saved = files::create_folder(&folder)
            .and_then(|()| files::replace(&folder.join(EXPLANATION_FILE), format!("{panic}\n\n{command}\n")));
        println!("{panic:.400}\n{}", outcome.describe(mutant));
        self.count(cause, command, INVARIANT);
        saved
    }

    /// A change of the code may turn either plan into another run, so both must pass.
    fn resume(&mut self, folder: &Path) {
        let mut errors = Vec::new();
        if let Some((name, seed)) = saved_component(folder) {
            errors.extend(self.try_component(name, seed..=seed, Duration::ZERO).err());
        }
        for file in failure::plans(folder).into_iter().rev() {
            match self.replay(&file) {
                Ok(None) => {}
                Ok(Some((entry, verdict))) => {
                    let Verdict { checker, message, .. } = &verdict;
                    println!("a saved run of {} still fails: {checker}: {message:.400}", entry.scenario);
                    let command = failure::replay_file_command(&file);
                    println!("  {command}");
                    // Shrinking may have changed the wording, but not the invariant.
                    let name = folder.file_stem().unwrap_or_default().to_string_lossy().into_owned();
                    let is_same =
                        name.rsplit_once('-').is_some_and(|(own, _)| own == checker.replace(':', "-"));
                    self.count(if is_same { name } else { cause(checker, message) }, command, verdict.code);
                    if is_same && (!errors.is_empty() || !is_finished(folder, checker)) {
                        self.finish(entry, verdict, &file);
                    }
                    return;
                }
                Err(error) => errors.push(error),
            }
        }
        for error in errors {
            eprintln!("cannot replay the failure in {}; repair or remove it: {error}", folder.display());
            self.has_unknown = true;
        }
    }

    /// Returns the run and its verdict if it still fails. To search without its mutant is to have fixed that bug.
    fn replay(&self, file: &Path) -> Result<Option<(Entry, Verdict)>, String> {
        let mut entry = Entry::read(file)?;
        let disabled = entry.mutant.take_if(|id| self.options.mutant.is_none_or(|mutant| mutant.id() != id));
        let verdict = entry.start(entry.mutant()?, &[])?.wait()?;
        if !verdict.is_good() {
            return Ok(Some((entry, verdict)));
        }
        match disabled {
            Some(id) => println!("{} passes without its mutant {id}", file.display()),
            None => println!(
                "{} passes now: its bug is fixed, or the run has changed with the code",
                file.display()
            ),
        }
        Ok(None)
    }

    pub fn is_empty(&self) -> bool {
        self.failures.is_empty()
    }

    /// The exit code of a search that has made `runs` runs: that of the worst failure.
    pub fn code(&self, runs: u64) -> i32 {
        match self.worst {
            GOOD if self.has_unknown => VACUOUS,
            GOOD if runs == 0 => failure::nothing_ran(),
            worst => worst,
        }
    }

    /// Adds run number `run` of the search, which has failed after the search has used `cpu_ms`.
    pub fn add(&mut self, entry: Entry, verdict: &Verdict, run: u64, cpu_ms: u64) -> Result<(), String> {
        let Verdict { scenario, checker, message, .. } = verdict;
        let cause = cause(checker, message);
        if let Some(known) = self.failures.get_mut(&cause) {
            known.runs += 1;
            return Ok(());
        }
        let (entry, name) = (Entry { about: message.clone(), ..entry }, self.folder.join(&cause));
        let shared = self.found_elsewhere(&name, &entry);
        // A closed pipe must not prevent the saving, nor a full disk the message.
        let folder = shared.clone().map_or_else(|| failure::save(&name, &entry), Ok);
        let seconds = cpu_ms as f64 / 1e3;
        println!("run {run}, after {seconds:.1} CPU seconds: {scenario} failed: {checker}: {message:.400}");
        let file = folder?.join(PLAN_FILE);
        let command = failure::replay_file_command(&file);
        println!("  {command}");
        self.count(cause, command, verdict.code);
        if shared.is_none() {
            self.finish(entry, verdict.clone(), &file);
        }
        Ok(())
    }

    fn count(&mut self, cause: String, command: String, code: i32) {
        self.failures.entry(cause).or_insert(Finding { command, runs: 0 }).runs += 1;
        self.worst = self.worst.max(code);
    }

    /// The directory of this name that a concurrent search with the same build has filled.
    fn found_elsewhere(&self, name: &Path, entry: &Entry) -> Option<PathBuf> {
        let is_alike = |known: Entry| known.is_of_this_build() && known.mutant == entry.mutant;
        let mut existing = failure::numbered(name).take_while(|folder| folder.exists());
        existing.find(|folder| {
            !self.saved.contains(folder) && Entry::read(&folder.join(PLAN_FILE)).is_ok_and(is_alike)
        })
    }

    /// Shrinks and explains the run in `file`.
    fn finish(&self, entry: Entry, verdict: Verdict, file: &Path) {
        if self.shrink_limit.is_zero() {
            return;
        }
        let explained = if shrink::is_possible(&verdict.checker) {
            let (shrunk, budget) = (file.with_file_name(SHRUNK_FILE), self.budget.at_most(self.shrink_limit));
            shrink::into_file(entry, verdict, &shrunk, budget, self.options.jobs)
                .and_then(|()| explain(&shrunk, self.budget))
        } else {
            explain(file, self.budget)
        };
        // The failure still replays, so the search goes on.
        explained.unwrap_or_else(|error| eprintln!("warning: {error}"));
    }

    /// For each cause, the number of failed runs and the command that repeats one.
    pub fn list(&self) -> String {
        let line = |Finding { command, runs }: &Finding| format!("{runs:6} like: {command}\n");
        self.failures.values().map(line).collect()
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs: u64 = self.failures.values().map(|finding| finding.runs).sum();
        write!(f, "{runs} failed, {} causes", self.failures.len())
    }
}

fn saved_component(folder: &Path) -> Option<(&str, u64)> {
    let (name, seed) = folder.file_name()?.to_str()?.strip_prefix(COMPONENT_PREFIX)?.rsplit_once('-')?;
    Some((name, seed.parse().ok()?))
}

fn is_finished(folder: &Path, invariant: &str) -> bool {
    let explanation = std::fs::read_to_string(folder.join(EXPLANATION_FILE));
    explanation.is_ok_and(|text| !text.is_empty() && !text.contains(CUT_SHORT))
        && folder.join(PAGE_FILE).exists()
        && (folder.join(SHRUNK_FILE).exists() || !shrink::is_possible(invariant))
}

/// Writes the explanation and the page beside a plan. In a process of its own, because the run may end it.
fn explain(plan: &Path, budget: Budget) -> Result<(), String> {
    let mut command = child::command()?;
    // The commands that it prints name the program as the user did.
    command.arg0(std::env::args_os().next().unwrap_or_default());
    command.arg("explain").arg(plan).arg("--html").arg(plan.with_file_name(PAGE_FILE));
    if let Some(left) = budget.left() {
        command.args(["--for", &format!("{}s", left.as_secs_f64().ceil())]);
    }
    let output = Child::start(command, String::new()).and_then(Child::wait);
    let output = output.map_err(|error| format!("cannot explain {}: {error}", plan.display()))?;
    let note = if budget.is_spent() { format!("\n{CUT_SHORT}") } else { String::new() };
    let path = plan.with_file_name(EXPLANATION_FILE);
    files::replace(&path, [&output.stdout, &output.stderr, note.as_bytes()].concat())?;
    println!("  explained in {}{note}", path.display());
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
