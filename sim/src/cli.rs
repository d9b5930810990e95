//! The command line of `cargo sim`.

use std::hash::{BuildHasher, RandomState};
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use etched::mutants::Mutant;
use sim_workloads::names;

use crate::build_info::{Build, program, shell_word};
use crate::chaos::ChaosCommand;
use crate::runner::campaign::{self, CampaignOptions};
use crate::runner::entry::Entry;
use crate::runner::fuzz::{self, FuzzOptions};
use crate::runner::mutants::MutantOptions;
use crate::runner::run_seed::RunOptions;
use crate::runner::verdict::{COMMAND_ERROR, GOOD};
use crate::runner::{
    SweepOptions, corpus, coverage, describe, determinism, explain, failure, fresh, mutants, replay, shrink,
    sweep,
};
use crate::scenario_files::{self, ScenarioFile};
use crate::{chaos, recorded, stdout};

/// Exit code of `check` and `chaos` if something is violated.
const VIOLATED: i32 = 1;
/// What a shell reports for SIGPIPE. It is not 0, because the remaining seeds have not run.
const CLOSED_PIPE: u8 = 141;

const USAGE: &str = "\
cargo sim runs an Etched cluster and its clients in a simulation, and injects faults: partitions, crashes,
power cuts, slow disks and clock skew. The seed determines everything, so the same seed always gives the same run.

Start with:
  cargo sim run --seeds 1..20          run 20 seeds; each failure prints the command that replays it
  cargo sim list                       list the scenarios

Commands:
  run [SCENARIO]... [--seeds A..B]     run seeds A to B, inclusive (0..19), of each scenario in turn
  replay SEED [SCENARIO]               run one seed and show its faults and its verdict
  replay FILE                          run a failure's directory, a plan (JSON), or seed 0 of a scenario (TOML)
  explain SEED [SCENARIO]              run one seed and show the events that led to its violation, or its faults
  explain FILE                         the same for a directory, a plan or a scenario
  shrink SEED|FILE [SCENARIO]          minimize a failing plan, for at most --seconds N (60)
  promote FILE [--about TEXT]          add a failing script or plan to scenarios/corpus/
  fresh [COMMIT]                       run seeds derived from a commit (this build's) for a minute
  fuzz DIR [SCENARIO]...               search for failures by mutating runs that reach new states; resumable
  campaign DIR [SCENARIO]...           run all scenarios for hours and summarize the results; resumable
  corpus                               check that each regression test passes, and fails with its bug
  mutants [--seeds A..B]               enable known bugs one at a time, until a checker finds each
  coverage [SCENARIO]... --seeds A..B  list the coverage probes (rare branches) that the seeds reach
  meta [SCENARIO] --seeds A..B         run each seed twice and compare the runs event by event
  list                                 list the scenarios by subject
  describe [NAME]                      print an invariant or a mutant, or list all of them
  check FILE|DIR...                    check real runs: member traces (--trace-file) and client histories
  chaos SCENARIO|FILE [--seeds A..B]   run the seeds' plans against real processes on this machine
  chaos SCENARIO|FILE -- COMMAND       the same with your program as the client; shrinks the faults if it fails

Options:
  --seeds A..B     a range, or one seed; decimal, or hexadecimal with 0x; fuzz: the seed of the search (random)
  --jobs N         number of seeds to run in parallel (2; fuzz: all cores)
  --mutant ID      enable a known bug; `cargo sim describe` lists the IDs
  --no-mutant      replay, explain, shrink: disable the mutant with which a saved run failed
  --all            run, coverage: all built-in scenarios except the corpus and long/
  --fail-fast      run, fuzz: stop at the first failure
  --cpu-seconds N  run, fuzz: stop once the seeds have used this much CPU time
  --version        print the commit of this build
  --trace          replay: write every event of the run to a file
  --history FILE   replay: write the clients' requests and watches, as JSON lines
  --html FILE      explain, check, chaos: write an HTML page with a timeline of the run
  --server FILE    chaos: the server binary (target/release/etched)
  --only LIST      mutants: comma-separated IDs, or modules of src/
  --report FILE    mutants: write the results to a Markdown file
  --seconds N      fresh: time limit (60); mutants: time limit per mutant (none);
                   fuzz, chaos: time limit for shrinking a failure (60, 120), or 0 to skip it
  --for TIME       campaign, fuzz: time limit, such as 90s, 30m or 8h (none)
  --part K/N       campaign: run part K of N, counted from 0; give each machine a different part
  --strict         fresh: exit with an error if a seed fails
  --histogram      run: show the outcomes of the clients' requests
  --json           run, mutants: print one JSON line per seed or mutant

SCENARIO is a built-in name (default: `everything`) or the path of a scenario file; see docs/simulate/scenarios.md.
A failed seed leaves a directory in failures/ with its scenario, plan, commit, verdict and trace.
Exit codes: 10 a member broke an invariant, 11 a wrong response, 12 no recovery after the faults,
13 two runs of one seed differed, 14 too few events to prove much, 101 a panic, 141 a closed pipe.";

const COMMANDS: [&str; 16] = [
    "run", "replay", "explain", "shrink", "promote", "fresh", "campaign", "corpus", "mutants", "coverage",
    "meta", "list", "describe", "check", "chaos", "fuzz",
];
const OPTIONS: &[&str] = &[
    "--all",
    "--fail-fast",
    "--cpu-seconds",
    "--version",
    "--seeds",
    "--jobs",
    "--seconds",
    "--mutant",
    "--only",
    "--for",
    "--part",
    "--report",
    "--trace",
    "--html",
    "--server",
    "--strict",
    "--json",
    "--histogram",
    "--about",
    "--no-mutant",
    "--history",
];

#[derive(Debug, Default)]
struct Arguments {
    /// The command and its operands.
    words: Vec<String>,
    seeds: Option<RangeInclusive<u64>>,
    jobs: Option<usize>,
    seconds: Option<u64>,
    /// For `campaign`: the time limit, and which part of how many runs.
    limit: Option<Duration>,
    part: Option<(u64, u64)>,
    /// For `run` and `coverage`: all built-in scenarios.
    all: bool,
    stop: sweep::Stop,
    json: bool,
    histogram: bool,
    strict: bool,
    trace: bool,
    /// For `explain`, `check` and `chaos`: the file of the page.
    html: Option<PathBuf>,
    /// For `chaos`: the program of the members.
    server: Option<PathBuf>,
    /// For `chaos`: the words after `--`.
    program: Option<Vec<String>>,
    /// For `replay`: the file of the clients' history.
    history: Option<PathBuf>,
    mutant: Option<Mutant>,
    no_mutant: bool,
    /// For `mutants`: which of them. Empty: all.
    only: Vec<Mutant>,
    /// For `mutants`: the file of the report.
    report: Option<PathBuf>,
    /// For `promote`: the bug in a sentence.
    about: Option<String>,
    /// For `replay` and `one`: a plan instead of the one that the seed draws.
    plan: Option<PathBuf>,
    /// For the hidden command `one`.
    trace_file: Option<PathBuf>,
    disturbance: Option<u64>,
    picture: Option<PathBuf>,
    until_ns: Option<u64>,
    with_features: bool,
}

/// The program. Its exit code is that of the worst failure.
pub fn main() -> ExitCode {
    stdout::until_write_fails(|| run(std::env::args().skip(1).collect())).unwrap_or_else(|error| {
        if error.kind() == ErrorKind::BrokenPipe {
            return ExitCode::from(CLOSED_PIPE);
        }
        eprintln!("{}: cannot write the output: {error}", program());
        ExitCode::from(COMMAND_ERROR as u8)
    })
}

fn run(words: Vec<String>) -> ExitCode {
    // What follows `--` belongs to another program.
    let own = words.split(|word| word == "--").next().unwrap_or_default();
    if words.is_empty() || own.iter().any(|word| matches!(word.as_str(), "--help" | "-h" | "help")) {
        println!("{}", USAGE.replace("cargo sim", &program()));
        return ExitCode::SUCCESS;
    }
    if own.iter().any(|word| word == "--version") {
        println!("etched-sim, {}", Build::current());
        return ExitCode::SUCCESS;
    }
    match parse(words).and_then(|arguments| dispatch(&arguments)) {
        Ok(code) => ExitCode::from(u8::try_from(code).unwrap_or(1)),
        Err(error) => {
            eprintln!("{0}: {error}\n`{0} --help` shows the commands.", program());
            ExitCode::from(COMMAND_ERROR as u8)
        }
    }
}

fn parse(words: Vec<String>) -> Result<Arguments, String> {
    let mut arguments = Arguments::default();
    let mut words = words.into_iter();
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
        match word.as_str() {
            "--seeds" => arguments.seeds = Some(seeds(&value()?)?),
            "--jobs" => arguments.jobs = Some(number(&value()?)?.max(1) as usize),
            "--seconds" => arguments.seconds = Some(number(&value()?)?),
            "--for" => arguments.limit = Some(time(&value()?)?),
            "--part" => arguments.part = Some(part(&value()?)?),
            "--all" => arguments.all = true,
            "--fail-fast" => arguments.stop.at_failure = true,
            "--cpu-seconds" => arguments.stop.cpu_seconds = Some(number(&value()?)?),
            "--json" => arguments.json = true,
            "--histogram" => arguments.histogram = true,
            "--strict" => arguments.strict = true,
            "--trace" => arguments.trace = true,
            "--html" => arguments.html = Some(PathBuf::from(value()?)),
            "--server" => arguments.server = Some(PathBuf::from(value()?)),
            "--about" => arguments.about = Some(value()?),
            "--plan" => arguments.plan = Some(PathBuf::from(value()?)),
            "--disturbance" => arguments.disturbance = Some(number(&value()?)?),
            "--trace-file" => arguments.trace_file = Some(PathBuf::from(value()?)),
            "--picture" => arguments.picture = Some(PathBuf::from(value()?)),
            "--until-ns" => arguments.until_ns = Some(number(&value()?)?),
            "--mutant" | "--plant" => arguments.mutant = Some(mutant(&value()?)?),
            "--only" => arguments.only = mutants_named(&value()?)?,
            "--report" => arguments.report = Some(PathBuf::from(value()?)),
            "--no-mutant" => arguments.no_mutant = true,
            "--history" => arguments.history = Some(PathBuf::from(value()?)),
            "--features" => arguments.with_features = true,
            "--" => arguments.program = Some(words.by_ref().collect()),
            flag if flag.starts_with('-') => {
                return Err(names::unknown("option", flag, OPTIONS.iter().copied()));
            }
            _ => arguments.words.push(word),
        }
    }
    Ok(arguments)
}

fn number(text: &str) -> Result<u64, String> {
    let parsed = match text.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16),
        None => text.parse(),
    };
    parsed.map_err(|_| format!("{text:?} is not a number; use decimal, or hexadecimal with 0x"))
}

/// A number with its unit.
fn time(text: &str) -> Result<Duration, String> {
    let units = [("s", 1), ("m", 60), ("h", 3600), ("d", 86_400)];
    let found = units.iter().find_map(|(unit, seconds)| Some((text.strip_suffix(unit)?, *seconds)));
    let seconds = found.and_then(|(count, unit)| count.parse::<u64>().ok()?.checked_mul(unit));
    seconds.map(Duration::from_secs).ok_or_else(|| format!("{text:?} is not a time such as 90s, 30m or 8h"))
}

/// `K/N`, with K from 0.
fn part(text: &str) -> Result<(u64, u64), String> {
    let parts =
        text.split_once('/').and_then(|(part, parts)| Some((part.parse().ok()?, parts.parse().ok()?)));
    let part = parts.filter(|(part, parts): &(u64, u64)| part < parts);
    part.ok_or_else(|| format!("--part {text} is not K/N with K from 0 to N - 1, such as 0/4"))
}

/// A range that includes its end: `1..100` are a hundred seeds, and so are `1..=100`.
fn seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (from, to) = text.split_once("..").unwrap_or((text, text));
    let range = number(from)?..=number(to.strip_prefix('=').unwrap_or(to))?;
    if range.is_empty() { Err(format!("--seeds {text} ends before it begins")) } else { Ok(range) }
}

fn mutant(id: &str) -> Result<Mutant, String> {
    let found = Mutant::find(id);
    found.ok_or_else(|| names::unknown("mutant", id, Mutant::all().map(|mutant| mutant.id())))
}

/// The mutants of a list of ids and modules.
fn mutants_named(list: &str) -> Result<Vec<Mutant>, String> {
    let mut found = Vec::new();
    for name in list.split(',') {
        let of_module = Mutant::all().filter(|mutant| mutant.module() == name);
        let before = found.len();
        found.extend(of_module);
        if found.len() == before {
            found.push(mutant(name)?);
        }
    }
    Ok(found)
}

fn dispatch(arguments: &Arguments) -> Result<i32, String> {
    let word = |at: usize| arguments.words.get(at).map(String::as_str);
    let command = word(0).ok_or("a command is missing")?;
    let scenario = word(1).unwrap_or("everything");
    let seeds =
        || arguments.seeds.clone().ok_or(format!("{command} needs --seeds, for example --seeds 1..20"));
    let Arguments { json, histogram, mutant, .. } = *arguments;
    let options = SweepOptions { jobs: arguments.jobs.unwrap_or(2), json, histogram, mutant };
    match command {
        _ if arguments.program.is_some() && command != "chaos" => {
            Err("only chaos takes a command after --".to_owned())
        }
        "list" => list(),
        "describe" => describe::run(&arguments.words[1..]),
        "run" => {
            let last = if arguments.stop.cpu_seconds.is_some() { u64::MAX } else { 19 };
            sweep::run(
                &scenarios(arguments, &["everything"])?,
                seeds().unwrap_or(0..=last),
                arguments.stop,
                options,
            )
        }
        "meta" => determinism::run(scenario, seeds()?, mutant),
        "mutants" => mutants::run(&mutant_options(arguments), options),
        "coverage" => coverage::run(&scenarios(arguments, &["everything", "users"])?, &seeds()?, options),
        "campaign" => {
            let folder = word(1).ok_or("campaign needs a folder for its results")?;
            campaign::run(Path::new(folder), &campaign_options(arguments), options)
        }
        "fuzz" => run_fuzz(arguments, options),
        "corpus" => corpus::run(mutant, arguments.seeds.clone()),
        "fresh" => {
            let limit = Duration::from_secs(arguments.seconds.unwrap_or(60));
            fresh::run(word(1), limit, arguments.strict, options)
        }
        "replay" => replay::run(named_run(arguments)?, arguments.trace, arguments.history.as_deref()),
        "explain" => {
            let operands: Vec<String> = arguments.words[1..].iter().map(shell_word).collect();
            explain::run(&named_run(arguments)?, &operands.join(" "), arguments.html.as_deref())
        }
        "shrink" => {
            shrink::run(named_run(arguments)?, Duration::from_secs(arguments.seconds.unwrap_or(60)), options)
        }
        "promote" => {
            corpus::promote(Path::new(word(1).ok_or("promote needs a file")?), arguments.about.clone())
        }
        "check" | "chaos" | "links" => real_run(command, arguments),
        "one" => {
            let seed = number(word(2).ok_or("one needs a scenario and a seed")?)?;
            let Arguments { disturbance, with_features, .. } = *arguments;
            let trace_file = arguments.trace_file.clone();
            let options =
                RunOptions { mutant, trace_file, disturbance, with_features, ..RunOptions::default() };
            let picture = arguments.picture.as_deref().zip(arguments.until_ns);
            replay::one(scenario, seed, arguments.plan.as_deref(), picture, options)
        }
        other => Err(names::unknown("command", other, COMMANDS)),
    }
}

/// The scenarios that the operands and `--all` name, or else `default`.
fn scenarios(arguments: &Arguments, default: &[&str]) -> Result<Vec<String>, String> {
    let mut names = arguments.words[1..].to_vec();
    if arguments.all {
        names.extend(scenario_files::all()?.into_iter().map(|file| file.name));
    }
    Ok(if names.is_empty() { default.iter().map(|name| name.to_string()).collect() } else { names })
}

/// The run that the operands name, with its own mutant unless the options choose another or none.
fn named_run(arguments: &Arguments) -> Result<Entry, String> {
    let entry = find_run(arguments)?;
    let own = entry.mutant.clone().filter(|_| !arguments.no_mutant);
    Ok(Entry { mutant: arguments.mutant.map(|mutant| mutant.id().to_owned()).or(own), ..entry })
}

/// A seed, a scenario or both, a plan's file, or a failure's folder.
fn find_run(arguments: &Arguments) -> Result<Entry, String> {
    let first = arguments.words.get(1).ok_or(format!("{} needs a seed or a file", arguments.words[0]))?;
    let (path, second) = (Path::new(first), arguments.words.get(2).map(String::as_str));
    let file = if path.is_dir() { path.join(failure::PLAN_FILE) } else { path.to_owned() };
    if ScenarioFile::open(&file).is_ok_and(|file| file.is_plan()) {
        return Entry::read(&file).inspect(Entry::warn_of_other_build);
    }
    let (scenario, seed) = match (number(first), second) {
        (Ok(seed), _) => (second.unwrap_or("everything"), seed),
        (Err(_), Some(seed)) => (first.as_str(), number(seed)?),
        (Err(_), None) => (first.as_str(), arguments.seeds.as_ref().map_or(0, |seeds| *seeds.start())),
    };
    let mut entry = Entry::draw(scenario, seed, None)?;
    if let Some(path) = &arguments.plan {
        entry.plan = Entry::read(path).inspect(Entry::warn_of_other_build)?.plan;
    } else if let Some(recorded) = failure::recorded(scenario, seed) {
        recorded.warn_of_other_build();
    }
    Ok(entry)
}

/// A command for runs of real processes.
fn real_run(command: &str, arguments: &Arguments) -> Result<i32, String> {
    if command == "links" {
        return chaos::lend_links().map(|()| GOOD);
    }
    let (operands, html) = (&arguments.words[1..], arguments.html.as_deref());
    let first = operands.first().ok_or(format!("{command} needs an operand"))?;
    if command == "check" {
        let is_good = recorded::check(&operands.iter().map(PathBuf::from).collect::<Vec<_>>(), html)?;
        Ok(if is_good { GOOD } else { VIOLATED })
    } else {
        if let Some(extra) = operands.get(1) {
            return Err(format!("chaos takes one scenario; put -- before a command such as {extra:?}"));
        }
        let (server, program) = (arguments.server.as_deref(), arguments.program.as_deref());
        let shrink_limit = Duration::from_secs(arguments.seconds.unwrap_or(120));
        chaos::chaos(
            first,
            arguments.seeds.clone().unwrap_or(0..=0),
            &ChaosCommand { server, html, program, shrink_limit },
        )
    }
}

fn run_fuzz(arguments: &Arguments, sweep: SweepOptions) -> Result<i32, String> {
    let folder = arguments.words.get(1).ok_or("fuzz needs a directory for its corpus and failures")?;
    if !Path::new(folder).is_dir() && scenario_files::load(folder).is_ok() {
        return Err(format!("{folder} is a scenario; name a directory for the results before it"));
    }
    let options = FuzzOptions {
        scenarios: arguments.words[2..].to_vec(),
        // Searches that share a directory must differ.
        seed: arguments
            .seeds
            .as_ref()
            .map_or_else(|| RandomState::new().hash_one(0) >> 32, |seeds| *seeds.start()),
        stop: arguments.stop,
        limit: arguments.limit,
        shrink_limit: Duration::from_secs(arguments.seconds.unwrap_or(60)),
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    fuzz::run(Path::new(folder), &options, SweepOptions { jobs: arguments.jobs.unwrap_or(cores), ..sweep })
}

fn campaign_options(arguments: &Arguments) -> CampaignOptions {
    CampaignOptions {
        scenarios: arguments.words[2..].to_vec(),
        seeds: arguments.seeds.clone().unwrap_or(0..=u64::MAX),
        part: arguments.part.unwrap_or((0, 1)),
        limit: arguments.limit,
    }
}

fn mutant_options(arguments: &Arguments) -> MutantOptions {
    MutantOptions {
        only: arguments.only.iter().copied().chain(arguments.mutant).collect(),
        seeds: arguments.seeds.clone().unwrap_or(0..=299),
        limit: arguments.seconds.map(Duration::from_secs),
        report: arguments.report.clone(),
    }
}

fn list() -> Result<i32, String> {
    let mut subject = String::new();
    for file in scenario_files::all()?
        .into_iter()
        .chain(scenario_files::long()?)
        .chain(scenario_files::corpus()?)
        .filter(|file| !file.is_plan())
    {
        if file.subject != subject {
            println!("{}{}", if subject.is_empty() { "" } else { "\n" }, file.subject);
            subject.clone_from(&file.subject);
        }
        println!("  {:30} {}", file.name, file.read()?.about);
    }
    Ok(GOOD)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_include_both_ends() {
        assert_eq!(seeds("1..100").expect("a range").count(), 100);
        assert_eq!(seeds("1..=0x10").expect("a range"), 1..=16);
        assert_eq!(seeds("7").expect("one seed"), 7..=7);
        assert_eq!((time("8h").expect("a time").as_secs(), part("3/4").expect("a part")), (28_800, (3, 4)));
        assert!(time("8").is_err() && time("h").is_err() && part("4/4").is_err() && part("0").is_err());
        assert!(seeds("5..4").is_err() && seeds("1..").is_err() && seeds("x").is_err());
    }

    #[test]
    fn mutants_are_chosen_by_id_or_module() {
        let chosen = mutants_named("auth,more-off-by-one").expect("registered");
        let (last, of_module) = chosen.split_last().expect("not empty");
        assert_eq!(last.id(), "more-off-by-one");
        assert!(!of_module.is_empty() && of_module.iter().all(|mutant| mutant.module() == "auth"));
        assert!(mutants_named("auth,").is_err());
    }

    #[test]
    fn unknown_words_are_answered_with_the_known_ones() {
        let parsed = |words: &[&str]| parse(words.iter().map(|word| word.to_string()).collect());
        let error = parsed(&["run", "--sedes", "1..2"]).expect_err("unknown");
        assert!(error.contains("known are --seeds"), "{error}");
    }
}
