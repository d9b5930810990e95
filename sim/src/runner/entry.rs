//! One run as a file: `plan.json` in a failure's folder, and what `shrink` and `promote` make of it.

use std::path::Path;

use etched::mutants::Mutant;
use serde::{Deserialize, Serialize};
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::environment::draw_plan;
use sim_workloads::scenario::plan::Plan;

use super::futures::Futures;
use super::process::SeedProcess;
use crate::build_info::Build;
use crate::files;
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
        files::replace(path, self.text())
    }

    /// The content of its file.
    pub(crate) fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("plain data") + "\n"
    }

    /// Whether the seed alone gives this run. It does not once the plan was fuzzed, shrunk or edited.
    pub(crate) fn is_drawn(&self) -> bool {
        self.load_scenario().is_ok_and(|scenario| draw_plan(&scenario, self.seed) == self.plan)
    }

    /// The run in a message. It names the seed only if that reproduces the run.
    pub(crate) fn title(&self) -> String {
        match self.is_drawn() {
            true => format!("{} seed {}", self.scenario, self.seed),
            false => format!("a plan of {}", self.scenario),
        }
    }

    /// Whether one build would do the same for both.
    pub(crate) fn is_same_run(&self, other: &Entry) -> bool {
        (&self.scenario_text, self.seed, &self.mutant, &self.plan)
            == (&other.scenario_text, other.seed, &other.mutant, &other.plan)
    }

    pub(crate) fn is_of_this_build(&self) -> bool {
        self.build.as_ref().is_some_and(Build::has_this_code)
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

    /// The build that has reported the run, if its code differs from this one's.
    pub fn other_build(&self) -> Option<&Build> {
        self.build.as_ref().filter(|_| !self.is_of_this_build())
    }

    /// Says so if the entry was recorded by a build of other code.
    pub fn warn_of_other_build(&self) {
        if let Some(recorded) = self.other_build() {
            eprintln!(
                "warning: this run comes from another build, and a seed is a different run in different code\n  \
                 recorded: {recorded}\n  running:  {}\n  \
                 To repeat it, use etched-sim from the files of that release, or build that commit.",
                Build::current()
            );
        }
    }

    /// Starts a process that runs the entry until its last reseed, and then each of the `futures`.
    pub(super) fn start_futures(
        &self,
        mutant: Option<Mutant>,
        futures: &Futures,
    ) -> Result<SeedProcess, String> {
        let input = serde_json::to_string(futures).expect("plain data") + "\n" + &self.text();
        SeedProcess::start_plan(&self.scenario, self.seed, input, mutant, &["--features", "--futures"])
    }

    /// Starts a process that runs the entry. `arguments` are further arguments of `one`.
    pub(super) fn start(&self, mutant: Option<Mutant>, arguments: &[&str]) -> Result<SeedProcess, String> {
        SeedProcess::start_plan(&self.scenario, self.seed, self.text(), mutant, arguments)
    }
}
