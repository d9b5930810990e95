//! The options of all commands, and how the words of a command line become their values.

use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use etched::mutants::Mutant;
use sim_workloads::names;

use super::values::{mutant, mutants_named, number, part, seconds, seeds, time};
use crate::runner::sweep;

/// Each option with the name of its value, if it has one.
const OPTIONS: &[(&str, &str)] = &[
    ("--about", "TEXT"),
    ("--all", ""),
    ("--cold", ""),
    ("--cpu-seconds", "N"),
    ("--fail-fast", ""),
    ("--focus", "PATH"),
    ("--for", "TIME"),
    ("--histogram", ""),
    ("--history", "FILE"),
    ("--html", "FILE"),
    ("--jobs", "N"),
    ("--json", ""),
    ("--mutant", "ID"),
    ("--no-mutant", ""),
    ("--only", "LIST"),
    ("--part", "K/N"),
    ("--plan", "FILE"),
    ("--report", "FILE"),
    ("--require-probes", ""),
    ("--seconds", "N"),
    ("--seeds", "A..B"),
    ("--server", "FILE"),
    ("--since", "COMMIT"),
    ("--strict", ""),
    ("--trace", ""),
    ("--version", ""),
];
/// Those that the simulator passes to its own processes.
const HIDDEN_OPTIONS: &[(&str, &str)] = &[
    ("--disturbance", "N"),
    ("--features", ""),
    ("--parent", "PID"),
    ("--picture", "FILE"),
    ("--trace-file", "FILE"),
    ("--until-ns", "N"),
];
/// Options whose values add up.
const REPEATABLE: [&str; 2] = ["--focus", "--only"];

/// The name of an option's value, which is empty if it has none. `None` for an unknown option.
pub(super) fn value_name(option: &str) -> Option<&'static str> {
    OPTIONS.iter().chain(HIDDEN_OPTIONS).find(|(name, _)| *name == option).map(|(_, value)| *value)
}

/// A command line, sorted but not checked, so that `--help` works beside any mistake.
#[derive(Debug, Default)]
pub(super) struct Words {
    pub command: Option<String>,
    pub operands: Vec<String>,
    /// They may stand anywhere before `--`.
    pub options: Vec<(String, Option<String>)>,
    /// The words after `--`.
    pub program: Option<Vec<String>>,
    pub wants_help: bool,
    /// The first word that is not UTF-8.
    unreadable: Option<OsString>,
}

/// The values of a command line. `commands.rs` says what they mean to each command.
#[derive(Debug, Default)]
pub(super) struct Arguments {
    pub operands: Vec<String>,
    /// The words after `--`.
    pub program: Option<Vec<String>>,
    pub seeds: Option<RangeInclusive<u64>>,
    pub jobs: Option<usize>,
    pub seconds: Option<Duration>,
    /// `--for`.
    pub limit: Option<Duration>,
    pub part: Option<(u64, u64)>,
    pub all: bool,
    pub stop: sweep::Stop,
    pub json: bool,
    pub histogram: bool,
    pub trace: bool,
    pub html: Option<PathBuf>,
    pub server: Option<PathBuf>,
    pub history: Option<PathBuf>,
    pub mutant: Option<Mutant>,
    pub no_mutant: bool,
    pub only: Vec<Mutant>,
    pub report: Option<PathBuf>,
    pub about: Option<String>,
    pub plan: Option<PathBuf>,
    pub focus: Vec<String>,
    pub since: Option<String>,
    pub is_cold: bool,
    pub requires_probes: bool,
    pub parent: Option<u64>,
    pub trace_file: Option<PathBuf>,
    pub disturbance: Option<u64>,
    pub picture: Option<PathBuf>,
    pub until_ns: Option<u64>,
    pub with_features: bool,
}

impl Words {
    pub fn split(line: impl Iterator<Item = OsString>) -> Words {
        let line: Vec<OsString> = line.collect();
        let unreadable = line.iter().find(|word| word.to_str().is_none()).cloned();
        let mut words = Words { wants_help: line.is_empty(), unreadable, ..Words::default() };
        let mut line = line.iter().map(|word| word.to_string_lossy().into_owned()).peekable();
        while let Some(word) = line.next() {
            match word.as_str() {
                "--" => words.program = Some(line.by_ref().collect()),
                "--help" | "-h" | "help" => words.wants_help = true,
                option if option.starts_with('-') => {
                    let (name, value) = option.split_once('=').unzip();
                    let name = name.unwrap_or(option);
                    let takes_value = value_name(name).is_some_and(|value| !value.is_empty());
                    let is_value = |next: &String| {
                        takes_value && value_name(next).is_none() && !["--help", "-h"].contains(&&**next)
                    };
                    let value = value.map(str::to_owned).or_else(|| line.next_if(is_value));
                    words.options.push((name.to_owned(), value));
                }
                _ if words.command.is_none() => words.command = Some(word),
                _ => words.operands.push(word),
            }
        }
        words
    }

    pub fn has(&self, option: &str) -> bool {
        self.options.iter().any(|(name, _)| name == option)
    }

    pub fn parse(&self) -> Result<Arguments, String> {
        if let Some(word) = &self.unreadable {
            return Err(format!("the argument {word:?} is not UTF-8"));
        }
        let (operands, program) = (self.operands.clone(), self.program.clone());
        let mut arguments = Arguments { operands, program, ..Arguments::default() };
        for (position, (name, value)) in self.options.iter().enumerate() {
            let text = match (value_name(name), value.as_deref()) {
                (None, _) => {
                    return Err(names::unknown("option", name, OPTIONS.iter().map(|(name, _)| *name)));
                }
                (Some(""), None) => "",
                (Some(""), Some(_)) => return Err(format!("{name} takes no value")),
                (Some(what), None | Some("")) => return Err(format!("{name} needs a value: {name} {what}")),
                (Some(_), Some(text)) => text,
            };
            arguments.set(name, text).map_err(|error| format!("{name}: {error}"))?;
            let is_replaced =
                self.options[position..].iter().any(|later| later.0 == *name && later.1 != *value);
            if is_replaced && !REPEATABLE.contains(&name.as_str()) {
                eprintln!("warning: {name} {text} has no effect, because only the last {name} counts");
            }
        }
        if arguments.no_mutant && arguments.mutant.is_some() {
            return Err("--mutant and --no-mutant contradict each other; remove one".to_owned());
        }
        Ok(arguments)
    }
}

impl Arguments {
    fn set(&mut self, option: &str, value: &str) -> Result<(), String> {
        match option {
            "--about" => self.about = Some(value.into()),
            "--all" => self.all = true,
            "--cold" => self.is_cold = true,
            "--cpu-seconds" => self.stop.cpu_seconds = Some(seconds(value)?),
            "--disturbance" => self.disturbance = Some(number(value)?),
            "--fail-fast" => self.stop.at_failure = true,
            "--features" => self.with_features = true,
            "--focus" => self.focus.push(value.into()),
            "--for" => self.limit = Some(time(value)?),
            "--histogram" => self.histogram = true,
            "--history" => self.history = Some(value.into()),
            "--html" => self.html = Some(value.into()),
            "--jobs" => self.jobs = Some(number(value)?.max(1) as usize),
            "--json" => self.json = true,
            "--mutant" => self.mutant = Some(mutant(value)?),
            "--no-mutant" => self.no_mutant = true,
            "--only" => self.only.extend(mutants_named(value)?),
            "--parent" => self.parent = Some(number(value)?),
            "--part" => self.part = Some(part(value)?),
            "--picture" => self.picture = Some(value.into()),
            "--plan" => self.plan = Some(value.into()),
            "--report" => self.report = Some(value.into()),
            "--require-probes" => self.requires_probes = true,
            "--seconds" => self.seconds = Some(Duration::from_secs(seconds(value)?)),
            "--seeds" => self.seeds = Some(seeds(value)?),
            "--server" => self.server = Some(value.into()),
            "--since" => self.since = Some(value.into()),
            "--strict" => {}
            "--trace" => self.trace = true,
            "--trace-file" => self.trace_file = Some(value.into()),
            "--until-ns" => self.until_ns = Some(number(value)?),
            "--version" => {}
            _ => unreachable!("{option} is listed, but never read"),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Arguments, String> {
        Words::split(line.split(' ').map(OsString::from)).parse()
    }

    #[test]
    fn every_option_is_read() {
        OPTIONS.iter().chain(HIDDEN_OPTIONS).for_each(|(name, _)| _ = Arguments::default().set(name, "1"));
    }

    #[test]
    fn options_stand_anywhere_and_some_add_up() {
        let line =
            "--focus a fuzz --mutant rename-trusted dir --focus=b:1-2 --since HEAD --cold --require-probes";
        let parsed = parse(line).expect("valid");
        assert_eq!((parsed.focus.join(" "), parsed.operands.concat()), ("a b:1-2".into(), "dir".into()));
        assert!(
            parsed.mutant.is_some() && parsed.since.is_some() && parsed.is_cold && parsed.requires_probes
        );
        assert_eq!(
            parse("mutants --only rename-trusted --only more-off-by-one").expect("valid").only.len(),
            2
        );
    }

    #[test]
    fn a_mistake_names_its_option() {
        for (line, expected) in [
            ("run --sedes 1..2", "known are --seeds"),
            ("run --jobs x", "--jobs: \"x\" is not a number"),
            ("replay 1 --history --trace", "--history needs a value"),
            ("run --all=no", "--all takes no value"),
        ] {
            let error = parse(line).expect_err(line);
            assert!(error.contains(expected), "{error}");
        }
    }
}
