//! The results of all mutants: lines for the terminal and a Markdown page.

use std::fmt::Write;
use std::ops::RangeInclusive;

use etched::mutants::Mutant;

use super::search::{Outcome, Search};

/// Results in the order of the registry.
pub struct MutantTable {
    seeds: RangeInclusive<u64>,
    rows: Vec<(Mutant, Search)>,
}

/// One line of the terminal's output.
pub fn line(mutant: Mutant, search: &Search) -> String {
    let Search { reached, seeds, .. } = search;
    let seconds = search.cpu_ms as f64 / 1000.0;
    format!(
        "{:10} {:38} reached in {reached:3} of {seeds:3} seeds, {seconds:6.1} CPU s, {}",
        mutant.module(),
        mutant.id(),
        result(search)
    )
}

/// The outcome with the check and the number of seeds, or with the unexpected failures.
fn result(search: &Search) -> String {
    let unexpected = search.unexpected.iter().take(3).map(|(seed, check)| format!("{check} (seed {seed})"));
    let unexpected = unexpected.collect::<Vec<_>>().join(", ");
    match (&search.found, search.outcome()) {
        (Some((1, check)), _) => format!("found by {check} after 1 seed"),
        (Some((seeds, check)), _) => format!("found by {check} after {seeds} seeds"),
        (None, outcome @ (Outcome::OnlyPanics | Outcome::OtherCheck)) => format!("{outcome}: {unexpected}"),
        (None, outcome) => outcome.to_string(),
    }
}

impl MutantTable {
    pub fn new(seeds: RangeInclusive<u64>) -> MutantTable {
        MutantTable { seeds, rows: Vec::new() }
    }

    pub fn add(&mut self, mutant: Mutant, search: Search) {
        self.rows.push((mutant, search));
    }

    pub fn all_found(&self) -> bool {
        self.rows.iter().all(|(_, search)| search.outcome() == Outcome::Found)
    }

    /// A table by module, in Markdown that reads well in a terminal.
    pub fn summary(&self) -> String {
        let mut text = String::new();
        let header = ["module", "mutants", "found", "median seeds", "max seeds", "missed", "not triggered"];
        let [module, mutants, found, median, slowest, check, workload] = header;
        // Writing into a string cannot fail.
        let _ = writeln!(
            text,
            "| {module:10} | {mutants} | {found} | {median} | {slowest} | {check} | {workload} |"
        );
        let _ = writeln!(text, "|---|---|---|---|---|---|---|");
        let mut modules: Vec<&str> = self.rows.iter().map(|(mutant, _)| mutant.module()).collect();
        modules.dedup();
        for module in modules {
            let _ = writeln!(text, "{}", self.summary_row(module, |mutant| mutant.module() == module));
        }
        let _ = write!(text, "{}", self.summary_row("all", |_| true));
        text
    }

    fn summary_row(&self, name: &str, is_in: impl Fn(Mutant) -> bool) -> String {
        let rows: Vec<&Search> =
            self.rows.iter().filter(|(mutant, _)| is_in(*mutant)).map(|(_, search)| search).collect();
        let mut seeds: Vec<u64> =
            rows.iter().filter_map(|search| search.found.as_ref()).map(|(seeds, _)| *seeds).collect();
        seeds.sort_unstable();
        let median = seeds.get(seeds.len() / 2).map_or("–".to_owned(), u64::to_string);
        let slowest = seeds.last().map_or("–".to_owned(), u64::to_string);
        let without_workload =
            |search: &&&Search| matches!(search.outcome(), Outcome::NotReached | Outcome::NoEffect);
        let unreached = rows.iter().filter(without_workload).count();
        format!(
            "| {name:10} | {:7} | {:5} | {median:>12} | {slowest:>9} | {:6} | {unreached:13} |",
            rows.len(),
            seeds.len(),
            rows.len() - seeds.len() - unreached
        )
    }

    /// The Markdown page.
    pub fn page(&self) -> String {
        let (first, last) = (self.seeds.start(), self.seeds.end());
        let mut text = format!(
            "# Mutants\n\n\
             A mutant is a bug planted by a model to test the simulator. Only the simulator's build contains \
             mutants. The tables show which check finds each one, and after how many seeds. \
             A *missed* mutant took effect without failing its check, which indicates a gap in the checks. \
             A mutant that was *not triggered* was never reached or had no effect, which indicates a gap in \
             the workloads.\n\n\
             To regenerate this page:\n\n```\ncargo sim mutants --seeds {first}..{last} --report \
             FILE\n```\n\n{}\n",
            self.summary()
        );
        let mut module = "";
        for (mutant, search) in &self.rows {
            if module != mutant.module() {
                module = mutant.module();
                let _ = writeln!(text, "\n## `{module}`\n\n| Mutant | Bug | Scenario | Reached | Result |");
                let _ = writeln!(text, "|---|---|---|---|---|");
            }
            let Search { reached, seeds, .. } = search;
            let (id, about, scenario) = (mutant.id(), mutant.about(), mutant.scenario());
            let result = result(search);
            let _ =
                writeln!(text, "| `{id}` | {about} | `{scenario}` | {reached} of {seeds} seeds | {result} |");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_sums_up_modules_and_lists_mutants() {
        let mut table = MutantTable::new(0..=9);
        let found =
            Search { seeds: 4, reached: 2, found: Some((4, "kv:at-most-once".into())), ..Search::default() };
        let unreached = Search { seeds: 10, ..Search::default() };
        let mutants = || Mutant::all().filter(|mutant| mutant.module() == "mvcc");
        table.add(mutants().next().expect("a mutant"), found);
        assert!(table.all_found());
        table.add(mutants().nth(1).expect("a mutant"), unreached);
        assert!(!table.all_found());
        let page = table.page();
        assert!(
            page.contains(
                "| all        |       2 |     1 |            4 |         4 |      0 |             1 |"
            ),
            "{page}"
        );
        assert!(page.contains("| 2 of 4 seeds | found by kv:at-most-once after 4 seeds |"), "{page}");
        assert!(page.contains("| 0 of 10 seeds | not reached: a workload is missing |"), "{page}");
    }
}
