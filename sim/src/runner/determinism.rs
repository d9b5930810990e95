//! `cargo sim meta`: runs each seed in two processes and compares their traces. The second process differs in
//! all that a run must not depend on.

use std::io::Write;

use etched::mutants::Mutant;

use super::failure;
use super::process::{PRINT_TRACE, SeedProcess};
use super::progress::Progress;
use super::verdict::{DETERMINISM, GOOD};
use crate::scenario_files;

/// Runs seeds twice. Returns the exit code.
pub fn run(name: &str, seeds: impl Iterator<Item = u64>, mutant: Option<Mutant>) -> Result<i32, String> {
    scenario_files::load(name)?;
    let (mut pairs, mut differing, mut worst) = (0, 0, GOOD);
    let mut progress = Progress::start();
    for seed in seeds {
        progress.show(&format!("{pairs} pairs, {differing} differ"));
        let first = SeedProcess::start(name, seed, mutant, &[])?;
        let second = SeedProcess::start_disturbed(name, seed, mutant, &[])?;
        let (first, second) = (first.wait()?, second.wait()?);
        progress.clear();
        pairs += 1;
        worst = worst.max(failure::report_unexpected(&first, mutant)?);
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
    Ok(if differing == 0 { worst } else { DETERMINISM })
}

/// Runs a seed twice more with its trace as text and returns the first line that differs.
fn first_difference(name: &str, seed: u64, mutant: Option<Mutant>) -> Result<String, String> {
    let (_, first) = SeedProcess::start(name, seed, mutant, &PRINT_TRACE)?.wait_with_text()?;
    let (_, second) = SeedProcess::start_disturbed(name, seed, mutant, &PRINT_TRACE)?.wait_with_text()?;
    let mut lines = first.lines().zip(second.lines()).enumerate();
    Ok(match lines.find(|(_, (a, b))| a != b) {
        Some((number, (a, b))) => format!("first difference at event {number}:\n    {a}\n    {b}"),
        None => "no difference in two further runs: the cause is rare".to_string(),
    })
}
