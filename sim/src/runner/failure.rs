//! Reports of failed seeds: a message, and a folder with everything that is needed to look into it.

use std::path::{Path, PathBuf};

use etched::mutants::Mutant;

use super::entry::Entry;
use super::process::SeedProcess;
use super::verdict::Verdict;
use crate::build_info::{Build, program, shell_word};
use crate::scenario_files;

/// The file in a failure's folder that has all of its run.
pub const PLAN_FILE: &str = "plan.json";

fn path(scenario: &str, seed: u64) -> PathBuf {
    Path::new("failures").join(format!("{}-{seed}", scenario_files::short_name(scenario)))
}

/// The folder of one run: `failures/SCENARIO-SEED`.
pub fn folder(scenario: &str, seed: u64) -> Result<PathBuf, String> {
    let folder = path(scenario, seed);
    std::fs::create_dir_all(&folder)
        .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
    Ok(folder)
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

/// The command that repeats a seed.
pub fn replay_command(scenario: &str, seed: u64, mutant: Option<Mutant>) -> String {
    command(&format!("replay {seed} {}", shell_word(scenario)), mutant)
}

/// The command that repeats the run in a file, with its mutant.
pub fn replay_file_command(path: &Path) -> String {
    command(&format!("replay {}", shell_word(path.display())), None)
}

/// Prints a failure and writes its folder. With `with_trace` the seed runs again to write its trace.
pub fn report(verdict: &Verdict, mutant: Option<Mutant>, with_trace: bool) -> Result<(), String> {
    let Verdict { scenario, seed, checker, message, .. } = verdict;
    let folder = folder(scenario, *seed)?;
    let replay = replay_command(scenario, *seed, mutant) + " --trace";
    let entry = Entry { about: message.clone(), ..Entry::draw(scenario, *seed, mutant)? };
    entry.write(&folder.join(PLAN_FILE))?;
    let contents = [
        ("scenario.toml", entry.scenario_text.unwrap_or_default()),
        ("verdict.json", serde_json::to_string_pretty(verdict).unwrap_or_default()),
        ("commit", Build::current().commit),
        ("replay", replay_file_command(&folder) + " --trace"),
    ];
    for (name, content) in contents {
        let path = folder.join(name);
        std::fs::write(&path, content + "\n")
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    if with_trace {
        let trace = folder.join("trace.txt").display().to_string();
        SeedProcess::start(scenario, *seed, mutant, &["--trace-file", &trace])?.wait()?;
    }
    let describe = command(&format!("describe {checker}"), None);
    eprintln!(
        "{scenario} seed {seed} failed: {checker}: {message}\n  {replay}\n  {describe}\n  folder {}",
        folder.display()
    );
    Ok(())
}
