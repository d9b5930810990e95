//! `cargo sim meta`: runs each seed in two processes and compares their traces. The second process differs in
//! all that a run must not depend on.

use std::io::Write;

use etched::mutants::Mutant;

use super::process::SeedProcess;
use super::progress::Progress;
use super::verdict::{DETERMINISM, GOOD};
use crate::scenario_files;

/// Runs seeds twice. Returns the exit code.
pub fn run(name: &str, seeds: impl Iterator<Item = u64>, mutant: Option<Mutant>) -> Result<i32, String> {
    scenario_files::load(name)?;
    let (mut pairs, mut differing) = (0, 0);
    let mut progress = Progress::start();
    for seed in seeds {
        progress.show(&format!("{pairs} pairs, {differing} differ"));
        let first = SeedProcess::start(name, seed, mutant, &[])?;
        let second = SeedProcess::start_disturbed(name, seed, mutant, &[])?;
        let (first, second) = (first.wait()?, second.wait()?);
        progress.clear();
        pairs += 1;
        if (&first.digest, first.trace_events, first.code)
            != (&second.digest, second.trace_events, second.code)
        {
            differing += 1;
            println!("seed {seed}: {} and {} differ", first.digest, second.digest);
            println!("  {}", first_difference(name, seed, mutant)?);
        }
        std::io::stdout().flush().map_err(|error| error.to_string())?;
    }
    println!("{name}: {pairs} pairs, {differing} differ");
    Ok(if differing == 0 { GOOD } else { DETERMINISM })
}

/// Runs a seed twice more with its trace as text and returns the first line that differs.
fn first_difference(name: &str, seed: u64, mutant: Option<Mutant>) -> Result<String, String> {
    let folder = std::env::temp_dir();
    let short = scenario_files::short_name(name);
    let paths = ["a", "b"].map(|side| folder.join(format!("etched-{short}-{seed}-{side}.trace")));
    let mut texts = Vec::new();
    let starts = [SeedProcess::start, SeedProcess::start_disturbed];
    for (path, start) in paths.iter().zip(starts) {
        let shown = path.display().to_string();
        start(name, seed, mutant, &["--trace-file", &shown])?.wait()?;
        texts.push(std::fs::read_to_string(path).map_err(|error| format!("{shown}: {error}"))?);
    }
    let mut lines = texts[0].lines().zip(texts[1].lines()).enumerate();
    Ok(match lines.find(|(_, (a, b))| a != b) {
        Some((number, (a, b))) => format!("first difference at event {number}:\n    {a}\n    {b}"),
        None => "no difference in two further runs: the cause is rare".to_string(),
    })
}
