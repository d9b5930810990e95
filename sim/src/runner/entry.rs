//! One run as a file: `plan.json` in a failure's folder, and what `shrink` and `promote` make of it.

use std::path::Path;

use etched::mutants::Mutant;
use serde::{Deserialize, Serialize};
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::environment::draw_plan;
use sim_workloads::scenario::plan::Plan;

use super::process::SeedProcess;
use crate::build_info::Build;
use crate::scenario_files::{self, ScenarioFile};

/// A plan with everything else that its run needs.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    /// The bug in a sentence.
    pub about: String,
    /// The scenario's name or path.
    pub scenario: String,
    /// The scenario as it was. Files of earlier releases only name it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario_text: Option<String>,
    /// Seed of all choices that the plan leaves open.
    pub seed: u64,
    /// The mutant that has the same bug.
    #[serde(default)]
    pub mutant: Option<String>,
    /// The build in which the run failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
    pub plan: Plan,
}

impl Entry {
    /// The run that a seed draws from the scenario with this name or path.
    pub fn draw(scenario: &str, seed: u64, mutant: Option<Mutant>) -> Result<Entry, String> {
        let file = scenario_files::find(scenario)?;
        Ok(Entry {
            about: String::new(),
            scenario: scenario.to_owned(),
            plan: draw_plan(&file.read()?, seed),
            scenario_text: Some(file.text),
            seed,
            mutant: mutant.map(|mutant| mutant.id().to_owned()),
            build: Some(Build::current()),
        })
    }

    pub fn read(path: &Path) -> Result<Entry, String> {
        Entry::parse(&ScenarioFile::open(path)?)
    }

    pub fn parse(file: &ScenarioFile) -> Result<Entry, String> {
        serde_json::from_str(&file.text).map_err(|error| format!("{}: {error}", file.path.display()))
    }

    pub fn write(&self, path: &Path) -> Result<(), String> {
        let text = serde_json::to_string_pretty(self).map_err(|error| error.to_string())?;
        std::fs::write(path, text + "\n").map_err(|error| format!("cannot write {}: {error}", path.display()))
    }

    pub fn load_scenario(&self) -> Result<Scenario, String> {
        match &self.scenario_text {
            Some(text) => ScenarioFile::new(Path::new(&self.scenario), text.clone()).read(),
            None => scenario_files::load(&self.scenario),
        }
    }

    /// The mutant that the entry names.
    pub fn mutant(&self) -> Result<Option<Mutant>, String> {
        let Some(id) = &self.mutant else { return Ok(None) };
        Mutant::find(id).map(Some).ok_or_else(|| format!("Etched has no mutant {id:?} any more"))
    }

    /// Says so if the entry was recorded by a build of other code.
    pub fn warn_of_other_build(&self) {
        let current = Build::current();
        if let Some(recorded) = self.build.as_ref().filter(|build| build.source_hash != current.source_hash) {
            eprintln!(
                "warning: this failure was recorded by another build, so the run may differ\n  \
                 recorded: {recorded}\n  running:  {current}"
            );
        }
    }

    /// Starts a process that runs the entry, which is in the file `path`.
    pub(super) fn start(&self, path: &Path, mutant: Option<Mutant>) -> Result<SeedProcess, String> {
        SeedProcess::start(&self.scenario, self.seed, mutant, &["--plan", &path.display().to_string()])
    }
}
