//! The one run that the operands of `replay`, `explain` and `shrink` name.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use clap_derive::Args;

use super::options::Bug;
use super::values::{self, number};
use crate::build_info::{Build, shell_word};
use crate::runner::entry::Entry;
use crate::runner::failure;
use crate::scenario_files::ScenarioFile;

#[derive(Args)]
pub(super) struct NamedRun {
    /// A seed, a scenario, a plan's JSON file, or a failure's directory.
    #[arg(value_name = "RUN")]
    first: String,
    /// After a seed, its scenario (default: everything).
    #[arg(value_name = "SCENARIO")]
    second: Option<String>,
    #[command(flatten)]
    bug: Bug,
    /// Disable the mutant with which a saved run failed.
    #[arg(long, conflicts_with = "mutant")]
    no_mutant: bool,
    /// A single seed, if RUN is a scenario (default: 0).
    #[arg(long, value_name = "N", value_parser = values::seeds)]
    seeds: Option<RangeInclusive<u64>>,
    /// Take only the plan from this file, and the scenario and seed from the operands.
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// The build that has reported the seed. Any other says that its run is a different one.
    #[arg(long, value_name = "BUILD", value_parser = Build::parse)]
    build: Option<Build>,
}

impl NamedRun {
    /// The run, with its own mutant unless the options choose another or none.
    pub fn entry(&self) -> Result<Entry, String> {
        let entry = self.find()?;
        if !entry.plan.client_faults.is_empty() {
            eprintln!("warning: this plan has faults for a program, which only `chaos FILE -- COMMAND` runs");
        }
        let own = entry.mutant.clone().filter(|_| !self.no_mutant);
        Ok(Entry { mutant: self.bug.mutant.map(|mutant| mutant.id().to_owned()).or(own), ..entry })
    }

    /// The words that name the same run in another command.
    pub fn words(&self) -> String {
        let mut words = vec![shell_word(&self.first)];
        words.extend(self.second.iter().map(shell_word));
        words.extend(self.seeds.iter().map(|seeds| format!("--seeds {}", seeds.start())));
        words.extend(self.plan.iter().map(|path| format!("--plan {}", shell_word(path.display()))));
        words.extend(self.bug.mutant.map(|mutant| format!("--mutant {}", mutant.id())));
        words.extend(self.no_mutant.then(|| "--no-mutant".to_owned()));
        words.join(" ")
    }

    /// A seed, a scenario or both, a plan's file, or a failure's folder.
    fn find(&self) -> Result<Entry, String> {
        let (first, second) = (&self.first, self.second.as_deref());
        let path = Path::new(first);
        let file = failure::plans(path).into_iter().next().unwrap_or_else(|| path.to_owned());
        if file != path || ScenarioFile::open(&file).is_ok_and(|file| file.is_plan()) {
            let entry = Entry::read(&file)?;
            if second.is_some_and(|name| name != entry.scenario)
                || self.seeds.is_some()
                || self.plan.is_some()
            {
                return Err(format!("{first} has its own scenario, seed and plan; do not name others"));
            }
            entry.warn_of_other_build();
            return Ok(entry);
        }
        let (scenario, seed) = match (number(first), second) {
            (Ok(seed), _) => (second.unwrap_or("everything"), seed),
            (Err(_), Some(seed)) => (first.as_str(), number(seed)?),
            (Err(_), None) => (first.as_str(), self.seeds.as_ref().map_or(0, |seeds| *seeds.start())),
        };
        if self.seeds.as_ref().is_some_and(|seeds| *seeds != (seed..=seed)) {
            return Err(format!("only seed {seed} would run; name one seed, or use `run` for several"));
        }
        let mut entry = Entry::draw(scenario, seed, None)?;
        if let Some(path) = &self.plan {
            entry.plan = Entry::read(path).inspect(Entry::warn_of_other_build)?.plan;
        } else if self.build.is_some() {
            entry.build.clone_from(&self.build);
            entry.warn_of_other_build();
        } else if let Some(recorded) = failure::recorded(scenario, seed) {
            recorded.warn_of_other_build();
        }
        Ok(entry)
    }
}
