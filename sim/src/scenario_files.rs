//! Scenario files: a user's own, and the built-in ones of `scenarios/`, which has one folder a subject and unique
//! names. A binary reads these from its checkout, so that an edit needs no build, or else uses its compiled-in copies.

use std::path::{Path, PathBuf};

use sim_workloads::names;
use sim_workloads::scenario::{Scenario, parse};

use crate::build_info;

/// The subject of the regressions.
const CORPUS: &str = "corpus";
const LONG: &str = "long";

/// The file of a scenario or of a plan.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScenarioFile {
    /// Name of the subject's folder.
    pub subject: String,
    /// Name on the command line.
    pub name: String,
    pub path: PathBuf,
    pub text: String,
}

/// Files of a folder with this extension, sorted by name.
pub fn files_in(folder: &Path, extension: &str) -> Result<Vec<PathBuf>, String> {
    let failed = |error: std::io::Error| format!("cannot read {}: {error}", folder.display());
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.extension().is_some_and(|found| found == extension) {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

fn read_below(folder: &Path, files: &mut Vec<ScenarioFile>) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("cannot read {}: {error}", folder.display());
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_dir() {
            read_below(&path, files)?;
        } else if path.is_file() && path.extension().is_some_and(|found| found == "toml" || found == "json") {
            files.push(ScenarioFile::open(&path)?);
        }
    }
    Ok(())
}

/// All files of `scenarios/`, sorted by subject and name.
fn built_in() -> Result<Vec<ScenarioFile>, String> {
    let mut files = Vec::new();
    let compiled_in = |(path, text): &(&str, &str)| ScenarioFile::new(Path::new(path), text.to_string());
    match build_info::checkout() {
        Some(checkout) => read_below(&checkout.join("scenarios"), &mut files)?,
        None => files.extend(build_info::get().scenarios.iter().map(compiled_in)),
    }
    files.sort();
    Ok(files)
}

/// All built-in scenarios except the corpus and the long ones, of which one seed takes minutes.
pub fn all() -> Result<Vec<ScenarioFile>, String> {
    Ok(built_in()?
        .into_iter()
        .filter(|file| ![CORPUS, LONG].contains(&file.subject.as_str()) && !file.is_plan())
        .collect())
}

/// Those long ones.
pub(crate) fn long() -> Result<Vec<ScenarioFile>, String> {
    Ok(built_in()?.into_iter().filter(|file| file.subject == LONG).collect())
}

/// The scripts and plans of the corpus.
pub fn corpus() -> Result<Vec<ScenarioFile>, String> {
    Ok(built_in()?.into_iter().filter(|file| file.subject == CORPUS).collect())
}

/// Whether an operand is a path rather than the name of a built-in scenario.
pub fn is_path(operand: &str) -> bool {
    operand.contains(['/', '.'])
}

/// The name of a scenario without folder and extension.
pub fn short_name(scenario: impl AsRef<Path>) -> String {
    scenario.as_ref().file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// The file of the scenario with this name or path.
pub fn find(scenario: &str) -> Result<ScenarioFile, String> {
    if is_path(scenario) {
        return ScenarioFile::open(Path::new(scenario));
    }
    let files = built_in()?;
    let scenarios = files.iter().filter(|file| !file.is_plan());
    let found = scenarios.clone().find(|file| file.name == scenario).cloned();
    found.ok_or_else(|| names::unknown("scenario", scenario, scenarios.map(|file| file.name.as_str())))
}

/// Reads the scenario with this name or path.
pub fn load(scenario: &str) -> Result<Scenario, String> {
    find(scenario)?.read()
}

impl ScenarioFile {
    pub fn new(path: &Path, text: String) -> ScenarioFile {
        let folder =
            path.ancestors().find(|folder| folder.parent().is_some_and(|up| up.ends_with("scenarios")));
        let subject = folder.map(short_name).unwrap_or_default();
        ScenarioFile { subject, name: short_name(path), path: path.to_owned(), text }
    }

    pub fn open(path: &Path) -> Result<ScenarioFile, String> {
        let failed = |error| format!("cannot read {}: {error}", path.display());
        Ok(ScenarioFile::new(path, std::fs::read_to_string(path).map_err(failed)?))
    }

    /// Whether the file has a plan in JSON rather than a scenario in TOML.
    pub fn is_plan(&self) -> bool {
        self.text.trim_start().starts_with('{')
    }

    pub fn read(&self) -> Result<Scenario, String> {
        if self.is_plan() {
            return Err(format!("{} is a plan, not a scenario; use `replay FILE`", self.path.display()));
        }
        parse(&self.text).and_then(check_labels).map_err(|error| format!("{}: {error}", self.path.display()))
    }
}

/// Rejects a scenario that names a buggify site or a coverage probe that this build lacks.
fn check_labels(scenario: Scenario) -> Result<Scenario, String> {
    for site in &scenario.buggify_sites {
        names::check_label("buggify site", site, build_info::get().buggify_sites)?;
    }
    for planned in &scenario.script {
        if let Some(mark) = &planned.step.mark {
            names::check_label("coverage probe", mark, build_info::get().marks)
                .map_err(|error| format!("the step at line {}: {error}", planned.line))?;
        }
        if let Some(code) = planned.step.code().filter(|code| etched::mutants::blocks::find(code).is_none()) {
            return Err(format!(
                "the step at line {}: there is no code {code:?}; write it as \"src/FILE.rs:FUNCTION\"",
                planned.line
            ));
        }
    }
    Ok(scenario)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_committed_scenario_is_valid_and_has_a_name_of_its_own() {
        let mut files = built_in().expect("readable");
        files.retain(|file| !file.is_plan());
        assert!(files.len() >= 8);
        files.iter().for_each(|file| drop(file.read().expect("valid")));
        let names: BTreeSet<&str> = files.iter().map(|file| file.name.as_str()).collect();
        assert_eq!(names.len(), files.len());
    }

    #[test]
    fn a_scenario_says_why_it_varies_less() {
        let narrows = |line: &str| {
            ["varied = false", "buggify = false", "lasting_conditions = false", "excluded_variations"]
                .iter()
                .any(|key| line.starts_with(key))
        };
        for file in built_in().expect("readable") {
            let lines: Vec<&str> = file.text.lines().collect();
            for pair in lines.windows(2).filter(|pair| narrows(pair[1]) && !narrows(pair[0])) {
                assert!(
                    pair[0].starts_with('#'),
                    "{}: put the reason for `{}` in a comment above it",
                    file.name,
                    pair[1]
                );
            }
        }
    }
}
