//! `cargo sim mutants`: runs seeds with each mutant until the check that covers it fails.

mod report;
mod search;

use std::io::Write;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use etched::mutants::Mutant;

use self::report::{MutantTable, line};
use self::search::search;
use super::SweepOptions;
use super::verdict::{GOOD, INVARIANT};

/// Options of `cargo sim mutants`.
#[derive(Clone, Debug)]
pub struct MutantOptions {
    /// The mutants that run. Empty: all.
    pub only: Vec<Mutant>,
    pub seeds: RangeInclusive<u64>,
    /// Real time that one mutant may take.
    pub limit: Option<Duration>,
    /// Receives the results as a Markdown page.
    pub report: Option<PathBuf>,
}

/// Runs the mutants. Returns an error code if one was not found by its check.
pub fn run(options: &MutantOptions, sweep: SweepOptions) -> Result<i32, String> {
    let mut table = MutantTable::new(options.seeds.clone());
    let is_chosen = |mutant: &Mutant| options.only.is_empty() || options.only.contains(mutant);
    for mutant in Mutant::all().filter(is_chosen) {
        let search = search(mutant, options, sweep)?;
        println!("{}", if sweep.json { search.json(mutant).to_string() } else { line(mutant, &search) });
        std::io::stdout().flush().map_err(|error| error.to_string())?;
        table.add(mutant, search);
    }
    if !sweep.json {
        println!("\n{}", table.summary());
    }
    if let Some(path) = &options.report {
        crate::files::replace(path, table.page())?;
    }
    Ok(if table.all_found() { GOOD } else { INVARIANT })
}
