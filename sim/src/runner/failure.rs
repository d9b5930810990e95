//! Reports of failed seeds: a message, and a folder with everything that is needed to look into it.
//!
//! A folder belongs to the failure in its plan's file. Another failure with the same name gets `NAME.2`, and so on.

use std::path::{Path, PathBuf};

use etched::mutants::Mutant;

use super::entry::Entry;
use super::process::PRINT_TRACE;
use super::verdict::{GOOD, VACUOUS, Verdict};
use crate::build_info::{Build, label, program, shell_word};
use crate::{files, scenario_files};

/// The file in a failure's folder that has all of its run.
pub const PLAN_FILE: &str = "plan.json";
pub(crate) const SHRUNK_FILE: &str = "shrunk.json";
pub(crate) const TRACE_FILE: &str = "trace.txt";

/// The name of the folders of one seed: `failures/SCENARIO-SEED`.
pub(crate) fn path(scenario: &str, seed: u64) -> PathBuf {
    Path::new("failures").join(format!("{}-{seed}", scenario_files::short_name(scenario)))
}

/// `NAME`, `NAME.2`, `NAME.3` and so on.
pub(crate) fn numbered(name: &Path) -> impl Iterator<Item = PathBuf> {
    let further = (2_u32..).map(|number| name.with_added_extension(number.to_string()));
    std::iter::once(name.to_owned()).chain(further)
}

/// The plans that a folder has, the original first.
pub(crate) fn plans(folder: &Path) -> Vec<PathBuf> {
    [PLAN_FILE, SHRUNK_FILE].iter().map(|name| folder.join(name)).filter(|path| path.exists()).collect()
}

/// Whether a file has this run. Another build may fail differently in it, so a known message must be the same too.
fn holds(file: &Path, entry: &Entry) -> bool {
    Entry::read(file)
        .is_ok_and(|saved| saved.is_same_run(entry) && (entry.about.is_empty() || entry.about == saved.about))
}

/// The first folder of this name that belongs to the run, or to none.
pub(crate) fn folder(name: &Path, entry: &Entry) -> Result<PathBuf, String> {
    let fits = |folder: &PathBuf| {
        let plans = plans(folder);
        plans.is_empty() || plans.iter().any(|file| holds(file, entry))
    };
    let folder = numbered(name).find(fits).expect("the numbers do not end");
    files::create_folder(&folder).map(|()| folder)
}

/// Saves a failed run in a folder of this name, which it returns.
pub(crate) fn save(name: &Path, entry: &Entry) -> Result<PathBuf, String> {
    loop {
        let folder = folder(name, entry)?;
        let file = folder.join(PLAN_FILE);
        if files::create(&file, entry.text())? {
            // A run that passed may have left its trace here.
            let _ = std::fs::remove_file(folder.join(TRACE_FILE));
        } else if holds(&file, entry) {
            // It names the last build that failed this way.
            entry.write(&file)?;
        } else if !holds(&folder.join(SHRUNK_FILE), entry) {
            // Another process has just taken the folder.
            continue;
        }
        return Ok(folder);
    }
}

/// The failure of this seed, if one has left its folder.
pub fn recorded(scenario: &str, seed: u64) -> Option<Entry> {
    Entry::read(&path(scenario, seed).join(PLAN_FILE)).ok()
}

/// A command line of the simulator.
pub fn command(words: &str, mutant: Option<Mutant>) -> String {
    let mutant = mutant.map_or(String::new(), |mutant| format!(" --mutant {}", mutant.id()));
    format!("{} {words}{mutant}", program())
}

/// The command that repeats a seed, and that says so if it is given to another build.
pub fn replay_command(scenario: &str, seed: u64, mutant: Option<Mutant>) -> String {
    command(&format!("replay {seed} {}", shell_word(scenario)), mutant) + " --build " + &label()
}

/// The command that repeats the run in a file, with its mutant.
pub fn replay_file_command(path: &Path) -> String {
    command(&format!("replay {}", shell_word(path.display())), None)
}

/// Prints a failure and writes its folder. With `with_trace` the seed runs again to write its trace.
pub fn report(verdict: &Verdict, mutant: Option<Mutant>, with_trace: bool) -> Result<(), String> {
    let Verdict { scenario, seed, checker, message, .. } = verdict;
    let replay = replay_command(scenario, *seed, mutant) + " --trace";
    let describe = command(&format!("describe {checker}"), None);
    // First, so that neither a full disk nor an interruption hides it.
    eprintln!("{scenario} seed {seed} failed: {checker}: {message}\n  {replay}\n  {describe}");
    let entry = Entry { about: message.clone(), ..Entry::draw(scenario, *seed, mutant)? };
    let folder = save(&path(scenario, *seed), &entry)?;
    eprintln!("  folder {}", folder.display());
    let contents = [
        ("scenario.toml", entry.scenario_text.clone().unwrap_or_default()),
        ("verdict.json", serde_json::to_string_pretty(verdict).unwrap_or_default()),
        ("commit", Build::current().commit),
        ("replay", replay_file_command(&folder) + " --trace"),
    ];
    for (name, content) in contents {
        files::replace(&folder.join(name), content + "\n")?;
    }
    if with_trace {
        let (_, trace) = entry.start(mutant, &PRINT_TRACE)?.wait_with_text()?;
        files::replace(&folder.join(TRACE_FILE), trace)?;
    }
    Ok(())
}

/// For commands that run seeds for another purpose: reports a failure that the scenario does not expect. Returns its
/// exit code.
pub(crate) fn report_unexpected(verdict: &Verdict, mutant: Option<Mutant>) -> Result<i32, String> {
    if verdict.is_good() {
        return Ok(GOOD);
    }
    match scenario_files::load(&verdict.scenario)?.expected_failure {
        Some(expected) if expected.invariants.contains(&verdict.checker) => Ok(GOOD),
        _ => report(verdict, mutant, false).map(|()| verdict.code),
    }
}

/// Says that a command has run no seed. Returns its exit code.
pub(crate) fn nothing_ran() -> i32 {
    eprintln!("no seed has run, so nothing was tested; allow more time or more seeds");
    VACUOUS
}
