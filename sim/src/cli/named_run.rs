//! The one run that the operands of `replay`, `explain` and `shrink` name.

use std::path::Path;

use super::arguments::Arguments;
use super::values::number;
use crate::build_info::shell_word;
use crate::runner::entry::Entry;
use crate::runner::failure;
use crate::scenario_files::ScenarioFile;

/// The run, with its own mutant unless the options choose another or none.
pub(super) fn entry(arguments: &Arguments) -> Result<Entry, String> {
    let entry = find(arguments)?;
    if !entry.plan.client_faults.is_empty() {
        eprintln!("warning: this plan has faults for a program, which only `chaos FILE -- COMMAND` runs");
    }
    let own = entry.mutant.clone().filter(|_| !arguments.no_mutant);
    Ok(Entry { mutant: arguments.mutant.map(|mutant| mutant.id().to_owned()).or(own), ..entry })
}

/// The words that name the same run in another command.
pub(super) fn words(arguments: &Arguments) -> String {
    let mut words: Vec<String> = arguments.operands.iter().map(shell_word).collect();
    words.extend(arguments.seeds.iter().map(|seeds| format!("--seeds {}", seeds.start())));
    words.extend(arguments.plan.iter().map(|path| format!("--plan {}", shell_word(path.display()))));
    words.extend(arguments.mutant.map(|mutant| format!("--mutant {}", mutant.id())));
    words.extend(arguments.no_mutant.then(|| "--no-mutant".to_owned()));
    words.join(" ")
}

/// A seed, a scenario or both, a plan's file, or a failure's folder.
fn find(arguments: &Arguments) -> Result<Entry, String> {
    let (first, second) = (&arguments.operands[0], arguments.operands.get(1).map(String::as_str));
    let path = Path::new(first);
    let file = failure::plans(path).into_iter().next().unwrap_or_else(|| path.to_owned());
    if file != path || ScenarioFile::open(&file).is_ok_and(|file| file.is_plan()) {
        let entry = Entry::read(&file)?;
        if second.is_some_and(|name| name != entry.scenario)
            || arguments.seeds.is_some()
            || arguments.plan.is_some()
        {
            return Err(format!("{first} has its own scenario, seed and plan; do not name others"));
        }
        entry.warn_of_other_build();
        return Ok(entry);
    }
    let (scenario, seed) = match (number(first), second) {
        (Ok(seed), _) => (second.unwrap_or("everything"), seed),
        (Err(_), Some(seed)) => (first.as_str(), number(seed)?),
        (Err(_), None) => (first.as_str(), arguments.seeds.as_ref().map_or(0, |seeds| *seeds.start())),
    };
    if arguments.seeds.as_ref().is_some_and(|seeds| *seeds != (seed..=seed)) {
        return Err(format!("only seed {seed} would run; name one seed, or use `run` for several"));
    }
    let mut entry = Entry::draw(scenario, seed, None)?;
    if let Some(path) = &arguments.plan {
        entry.plan = Entry::read(path).inspect(Entry::warn_of_other_build)?.plan;
    } else if let Some(recorded) = failure::recorded(scenario, seed) {
        recorded.warn_of_other_build();
    }
    Ok(entry)
}
