//! `cargo sim component`: runs the fuzz targets of components on bytes that are drawn from seeds.

use std::ops::RangeInclusive;
use std::panic::catch_unwind;
use std::path::Path;
use std::time::Duration;

use etched::mutants::{self, Mutant};
use serde::{Deserialize, Serialize};
use sim_world::rng::RandomStream;
use sim_world::watchdog;

use super::budget::Budget;
use super::child::{self, Child};
use super::failure;
use super::verdict::{GOOD, INVARIANT, PANIC};

/// The fuzz target of a component.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Component {
    pub name: &'static str,
    /// The files and directories of the component.
    pub paths: &'static [&'static str],
    /// Panics if it finds a bug.
    pub run: fn(&[u8]),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub component: String,
    pub passed: u64,
    pub failed_seed: Option<u64>,
}

/// What the command prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Text,
    Json,
    /// Also a line before each seed, which is the outcome if that seed ends the process.
    JsonForEachSeed,
}

/// Runs the seeds on each component until one fails, or `limit` has passed. Returns the exit code.
pub(crate) fn run(
    components: &[Component],
    seeds: &RangeInclusive<u64>,
    limit: Option<Duration>,
    mutant: Option<Mutant>,
    format: Format,
) -> i32 {
    mutants::activate(mutant);
    watchdog::start(PANIC);
    let mut code = GOOD;
    for component in components {
        let outcome = component.try_seeds(seeds.clone(), Budget::new(limit, None), format);
        match format {
            Format::Text => println!("{}", outcome.describe(mutant)),
            Format::Json | Format::JsonForEachSeed => println!("{}", serde_json::json!(outcome)),
        }
        if outcome.failed_seed.is_some() {
            code = INVARIANT;
        }
    }
    code
}

impl Component {
    pub(crate) fn covers(&self, file: &str) -> bool {
        self.paths.iter().any(|path| Path::new(file).starts_with(path))
    }

    /// Runs at least one seed.
    fn try_seeds(&self, seeds: RangeInclusive<u64>, budget: Budget, format: Format) -> Outcome {
        let mut outcome = Outcome { component: self.name.to_owned(), passed: 0, failed_seed: None };
        for seed in seeds {
            let failed = Outcome { failed_seed: Some(seed), ..outcome.clone() };
            if format == Format::JsonForEachSeed {
                println!("{}", serde_json::to_string(&failed).expect("plain data"));
            }
            if catch_unwind(|| (self.run)(&input(seed))).is_err() {
                return failed;
            }
            watchdog::note_progress();
            outcome.passed += 1;
            if budget.is_spent() {
                break;
            }
        }
        outcome
    }
}

/// Half of the inputs use few different bytes, so that they leave some kinds of steps out and repeat others.
fn input(seed: u64) -> Vec<u8> {
    let mut random = RandomStream::new(seed, "component", 0, 0, 0);
    let alphabet: Vec<u8> = match random.coin() {
        true => (0..=u8::MAX).collect(),
        false => (0..random.log_uniform(4, 63)).map(|_| random.word() as u8).collect(),
    };
    (0..random.log_uniform(256, 4095)).map(|_| *random.pick(&alphabet).expect("not empty")).collect()
}

/// Runs the command in a process of its own. Also returns the message of the panic, if there is one.
pub(crate) fn run_in_child(
    name: &str,
    seeds: RangeInclusive<u64>,
    limit: Duration,
    mutant: Option<Mutant>,
) -> Result<(Outcome, String), String> {
    let words = format!("component {name} --seeds {}..{}", seeds.start(), seeds.end());
    let mut command = child::command()?;
    command.args(words.split(' ')).args(["--each-seed", "--for", &format!("{}s", limit.as_secs_f64())]);
    command.args(mutant.iter().flat_map(|mutant| ["--mutant", mutant.id()]));
    let output = Child::start(command, String::new()).and_then(Child::wait);
    let output = output.map_err(|error| format!("cannot fuzz the component {name}: {error}"))?;
    let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    match serde_json::from_str(String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or_default()) {
        Ok(outcome) => Ok((outcome, message)),
        Err(_) => {
            Err(format!("`{}` ended with {}: {message}", failure::command(&words, mutant), output.status))
        }
    }
}

impl Outcome {
    /// The command that repeats the seed that failed.
    pub(crate) fn replay_command(&self, mutant: Option<Mutant>) -> Option<String> {
        Some(failure::command(&format!("component {} --seeds {}", self.component, self.failed_seed?), mutant))
    }

    pub(crate) fn describe(&self, mutant: Option<Mutant>) -> String {
        let Outcome { component, passed, .. } = self;
        match self.failed_seed.zip(self.replay_command(mutant)) {
            Some((seed, replay)) => format!("component {component}: seed {seed} failed\n  {replay}"),
            None => format!("component {component}: {passed} seeds passed"),
        }
    }
}
