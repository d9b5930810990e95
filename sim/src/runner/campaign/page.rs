//! The page of a campaign, in Markdown.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use super::part::{Failure, Part, read_all};
use crate::build_info::shell_word;
use crate::files;
use crate::runner::coverage::Coverage;
use crate::runner::entry::Entry;
use crate::runner::summary::Summary;

/// Seeds listed for each check.
const MAX_SEEDS: usize = 20;

/// Writes the page of all parts in `folder`. Returns its path.
pub(super) fn write(folder: &Path) -> Result<PathBuf, String> {
    let parts = read_all(folder)?;
    if let Some((first, other)) =
        parts.first().and_then(|first| Some((first, parts.iter().find(|part| part.commit != first.commit)?)))
    {
        return Err(format!(
            "{} has parts of the commits {} and {}; give each campaign a folder of its own",
            folder.display(),
            first.commit,
            other.commit
        ));
    }
    let path = folder.join("summary.md");
    files::replace(&path, &text(folder, &parts)?)?;
    Ok(path)
}

fn text(folder: &Path, parts: &[Part]) -> Result<String, String> {
    let mut scenarios: BTreeMap<&str, Summary> = BTreeMap::new();
    let mut coverage = Coverage::default();
    for (name, summary) in parts.iter().flat_map(|part| &part.summaries) {
        scenarios.entry(name).or_default().merge(summary);
        coverage.merge(&summary.coverage);
    }
    let failures: Vec<&Failure> = parts.iter().flat_map(|part| &part.failures).collect();
    let (seeds, ms) =
        scenarios.values().fold((0, 0), |(seeds, ms), it| (seeds + it.seeds, ms + it.simulated_ms));
    let (commit, (_, count)) = parts.first().map_or(("?", (0, 1)), |part| (&part.commit, part.part));
    let mut text = format!(
        "# Campaign of commit {commit}\n\n{seeds} seeds, {} simulated, {} failed. Parts: {} of {count}.\n",
        time(ms),
        failures.len(),
        parts.len(),
    );
    for (checker, failures) in by_checker(&failures) {
        text += &failed_check(folder, checker, &failures, parts[0].mutant.as_deref())?;
    }
    text += "\n## Scenarios\n\n| scenario | seeds | simulated | failed |\n|---|---|---|---|\n";
    for (name, it) in &scenarios {
        // Writing into a string cannot fail.
        let _ = writeln!(text, "| {name} | {} | {} | {} |", it.seeds, time(it.simulated_ms), it.failures());
    }
    let _ = write!(text, "\n## Rare branches\n\n```text\n{}\n```\n", coverage.text());
    Ok(text)
}

fn by_checker<'a>(failures: &[&'a Failure]) -> BTreeMap<&'a str, Vec<&'a Failure>> {
    let mut groups: BTreeMap<&str, Vec<&Failure>> = BTreeMap::new();
    failures.iter().for_each(|failure| groups.entry(&failure.checker).or_default().push(failure));
    groups
}

/// The section of a check that has failed.
fn failed_check(
    folder: &Path,
    checker: &str,
    failures: &[&Failure],
    mutant: Option<&str>,
) -> Result<String, String> {
    let mut text = format!("\n## {checker}: {} seeds failed\n\n", failures.len());
    let first = failures.iter().find(|failure| failure.shrunk.is_some()).or(failures.first());
    let Some(Failure { scenario, seed, message, shrunk, .. }) = first else { return Ok(text) };
    let run = match (shrunk, mutant) {
        (Some(shrunk), _) => shell_word(folder.join(shrunk).display()),
        (None, Some(id)) => format!("{seed} {} --mutant {id}", shell_word(scenario)),
        (None, None) => format!("{seed} {}", shell_word(scenario)),
    };
    let _ = write!(
        text,
        "{message}\n\n```sh\n{} explain {run} --html failure.html\n```\n",
        crate::build_info::program()
    );
    if let Some(shrunk) = shrunk {
        let plan = Entry::read(&folder.join(shrunk))?.plan;
        let _ = writeln!(text, "\nThe smallest plan that fails has {} faults:\n", plan.faults.len());
        for timed in &plan.faults {
            let _ = writeln!(text, "- after {} ms for {} ms: {}", timed.at_ms, timed.for_ms, timed.fault);
        }
    }
    let seeds =
        failures.iter().take(MAX_SEEDS).map(|failure| format!("{} {}", failure.scenario, failure.seed));
    let _ = writeln!(text, "\nSeeds: {}", seeds.collect::<Vec<_>>().join(", "));
    Ok(text)
}

/// Simulated time in its largest unit.
fn time(ms: u64) -> String {
    let hours = ms as f64 / 3_600_000.0;
    match hours {
        ..48.0 => format!("{hours:.1} hours"),
        ..8760.0 => format!("{:.1} days", hours / 24.0),
        _ => format!("{:.2} years", hours / 8760.0),
    }
}
