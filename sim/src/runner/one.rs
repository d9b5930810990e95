//! The hidden command `one` runs a seed and prints its verdict as one JSON line. The other commands start it in
//! processes of its own.

use std::path::Path;
use std::sync::Arc;

use sim_workloads::timeline::Timeline;
use sim_world::watchdog;

use super::entry::Entry;
use super::futures::Futures;
use super::run_seed::{self, RunOptions};
use super::verdict::PANIC;
use crate::files;
use crate::scenario_files::{self, ScenarioFile};

/// `picture` receives what a page shows of the run, up to a time in ns.
pub(crate) fn run(
    name: &str,
    seed: u64,
    plan_file: Option<&Path>,
    has_futures: bool,
    picture: Option<(&Path, u64)>,
    options: RunOptions,
) -> Result<i32, String> {
    let futures = has_futures.then(read_futures).transpose()?.map(Arc::new);
    let (scenario, plan) = match plan_file.map(read_plan).transpose()? {
        Some(entry) => (entry.load_scenario()?, Some(entry.plan)),
        None => (scenario_files::load(name)?, None),
    };
    let timeline = picture.map_or_else(Timeline::default, |_| Timeline::recording_for_page());
    let options = RunOptions { plan, futures, timeline: timeline.clone(), ..options };
    watchdog::start(PANIC);
    let verdict = run_seed::run(name, &scenario, seed, options);
    if let Some((path, end_ns)) = picture {
        let picture = crate::report::picture(&mut timeline.take(), end_ns).to_string();
        files::replace(path, picture + "\n")?;
    }
    println!("{}", serde_json::to_string(&verdict).map_err(|error| error.to_string())?);
    Ok(verdict.code)
}

fn read_futures() -> Result<Futures, String> {
    let mut line = String::new();
    let read = std::io::stdin().read_line(&mut line).and_then(|_| Ok(serde_json::from_str(&line)?));
    read.map_err(|error| format!("cannot read the futures: {error}"))
}

/// `-` is the standard input.
fn read_plan(path: &Path) -> Result<Entry, String> {
    if path != Path::new("-") {
        return Entry::read(path);
    }
    let text = std::io::read_to_string(std::io::stdin())
        .map_err(|error| format!("cannot read the plan: {error}"))?;
    Entry::parse(&ScenarioFile::new(path, text))
}
