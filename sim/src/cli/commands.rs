//! The commands, each with what it accepts. Both the help and the check of a command line come from this table.

use std::ops::RangeInclusive;

use sim_workloads::names;

use super::actions;
use super::arguments::{Arguments, Words};

pub(super) struct Command {
    pub name: &'static str,
    pub usage: &'static str,
    operands: RangeInclusive<usize>,
    pub summary: &'static str,
    pub details: &'static str,
    pub options: &'static [Help],
    pub example: &'static str,
    /// Returns the exit code.
    pub run: fn(&Arguments) -> Result<i32, String>,
}

/// An option, and what it means to a command.
type Help = (&'static str, &'static str);

/// Options that choose what is tested. A command that ignored one would pass without testing that, so it refuses.
/// Other options only earn a warning, because scripts pass the same `--jobs` to every command.
const SELECTING: [&str; 9] = [
    "--focus",
    "--mutant",
    "--only",
    "--part",
    "--plan",
    "--require-probes",
    "--seeds",
    "--server",
    "--since",
];

const MANY: usize = usize::MAX;
const ONE_RUN: &str = "SEED [SCENARIO] | SCENARIO | PLAN | DIR";

const ALL_SCENARIOS: Help = ("--all", "add all built-in scenarios except the corpus and the long ones");
const CPU_SECONDS: Help = ("--cpu-seconds", "start no run once the runs have used this much CPU time");
const FAIL_FAST: Help = ("--fail-fast", "stop at the first failure");
const FOR: Help = ("--for", "start no run after this time, such as 90s, 30m or 8h");
const HISTOGRAM: Help = ("--histogram", "show the outcomes of the clients' requests");
const HTML: Help = ("--html", "write a page with a timeline of the run");
const JOBS: Help = ("--jobs", "the number of parallel runs (default: 2)");
const JSON: Help = ("--json", "print each verdict as a JSON line");
const MUTANT: Help = ("--mutant", "enable a known bug; `cargo sim describe mutants` lists them");
const NO_MUTANT: Help = ("--no-mutant", "disable the mutant with which a saved run failed");
const PLAN: Help =
    ("--plan", "take only the plan from this file, and the scenario and seed from the operands");
const SECONDS: Help = ("--seconds", "the same as --for, in seconds");
const SEED: Help = ("--seeds", "a single seed, if the operand is a scenario (default: 0)");
const SEEDS: Help = ("--seeds", "one seed, or a range with both ends; decimal, or hexadecimal with 0x");

pub(super) const ALL: &[Command] = &[
    Command {
        name: "run",
        usage: "[SCENARIO]...",
        operands: 0..=MANY,
        summary: "Run seeds of scenarios, and summarize the results",
        details: "The defaults are `everything` and seeds 0..19, or as many seeds as a time limit allows. \
            A failed seed leaves a directory in failures/ with its scenario, plan, verdict and trace.",
        options: &[SEEDS, ALL_SCENARIOS, JOBS, MUTANT, FAIL_FAST, FOR, SECONDS, CPU_SECONDS, HISTOGRAM, JSON],
        example: "run partitions leases --seeds 1..20",
        run: actions::run,
    },
    Command {
        name: "replay",
        usage: ONE_RUN,
        operands: 1..=2,
        summary: "Repeat one run, and show its faults and its verdict",
        details: "Name a seed (of `everything` by default), a plan's JSON file, or a failure's directory.",
        options: &[
            MUTANT,
            NO_MUTANT,
            ("--trace", "write every event of the run to a file in failures/"),
            ("--history", "write the clients' requests and watches, as JSON lines"),
            ("--json", "print only the verdict, with all counters, as a JSON line"),
            SEED,
            PLAN,
        ],
        example: "replay 7 partitions --trace",
        run: actions::replay,
    },
    Command {
        name: "explain",
        usage: ONE_RUN,
        operands: 1..=2,
        summary: "Show the events that led to a run's violation",
        details: "The operands are those of `replay`. For a run that passes, it shows the faults.",
        options: &[
            MUTANT,
            NO_MUTANT,
            HTML,
            ("--for", "with --html, limit the search for the fault that the violation needs"),
            SEED,
            PLAN,
        ],
        example: "explain failover-read --mutant failed-read-index-counts-as-empty-log --html failure.html",
        run: actions::explain,
    },
    Command {
        name: "shrink",
        usage: ONE_RUN,
        operands: 1..=2,
        summary: "Remove faults and clients from a run for as long as it fails",
        details: "The operands are those of `replay`. It stops after a minute by default, and writes \
            shrunk.json into the run's directory in failures/.",
        options: &[MUTANT, NO_MUTANT, JOBS, FOR, SECONDS, CPU_SECONDS, SEED, PLAN],
        example: "shrink failover-read --mutant failed-read-index-counts-as-empty-log --for 30s",
        run: actions::shrink,
    },
    Command {
        name: "fuzz",
        usage: "DIR [SCENARIO]...",
        operands: 1..=MANY,
        summary: "Search for failures by mutating the runs that reach something new",
        details: "By default it searches all scenarios until it is interrupted. DIR holds the corpus and \
            the failures, each shrunk and explained. A later search in DIR resumes, and fails for as long \
            as a saved failure does. The time limits include shrinking.",
        options: &[
            FOR,
            CPU_SECONDS,
            FAIL_FAST,
            (
                "--focus",
                "spend the time on runs that execute this file or directory of src/, or PATH:LINE, or \
                PATH:FIRST-LAST; repeatable",
            ),
            ("--since", "the same for the lines changed since COMMIT, including uncommitted ones"),
            ("--cold", "ignore the built-in starting corpus"),
            ("--require-probes", "exit with 14 if a coverage probe is never hit"),
            ("--seconds", "the time to shrink each failure (default: 60); 0 also skips the explanation"),
            ("--seeds", "a single seed for the search's own choices (default: random)"),
            ("--jobs", "the number of parallel runs (default: all cores)"),
            ALL_SCENARIOS,
            MUTANT,
        ],
        example: "fuzz results --focus src/state/lease --for 5m",
        run: actions::fuzz,
    },
    Command {
        name: "fresh",
        usage: "[COMMIT]",
        operands: 0..=1,
        summary: "Run seeds of `everything` that are derived from a commit",
        details: "The defaults are this build's commit and one minute.",
        options: &[
            ("--strict", "exit with an error if a seed fails, which is the default"),
            FOR,
            SECONDS,
            CPU_SECONDS,
            FAIL_FAST,
            JOBS,
            MUTANT,
            HISTOGRAM,
            JSON,
        ],
        example: "fresh --for 5m",
        run: actions::fresh,
    },
    Command {
        name: "campaign",
        usage: "DIR [SCENARIO]...",
        operands: 1..=MANY,
        summary: "Run seeds for hours, on one machine or many",
        details: "By default it runs all scenarios until it is interrupted. It writes DIR/summary.md, \
            shrinks each invariant's first failure, and resumes where it stopped.",
        options: &[
            FOR,
            SECONDS,
            SEEDS,
            ("--part", "run part K of N, counted from 0; give each machine a different part"),
            ALL_SCENARIOS,
            JOBS,
            MUTANT,
        ],
        example: "campaign results --for 8h --part 0/4",
        run: actions::campaign,
    },
    Command {
        name: "corpus",
        usage: "",
        operands: 0..=0,
        summary: "Check that each regression test passes, and fails with its bug",
        details: "The tests are in scenarios/corpus/.",
        options: &[
            ("--mutant", "check only the tests for this bug"),
            ("--seeds", "the seeds to try until one fails with the bug (default: 0..7)"),
        ],
        example: "corpus --mutant rename-trusted",
        run: actions::corpus,
    },
    Command {
        name: "distill",
        usage: "DIR",
        operands: 1..=1,
        summary: "Regenerate the starting corpus of fuzz from a long search",
        details: "Run it in a checkout, with the build that has searched in DIR.",
        options: &[],
        example: "distill results",
        run: actions::distill,
    },
    Command {
        name: "promote",
        usage: "FILE",
        operands: 1..=1,
        summary: "Add a script or a plan to the regression tests",
        details: "It must fail with its mutant, and only with it. A script names that in [regression].",
        options: &[("--about", "for a plan, the bug in a sentence")],
        example: "promote bug.toml",
        run: actions::promote,
    },
    Command {
        name: "mutants",
        usage: "",
        operands: 0..=0,
        summary: "Enable known bugs one at a time, until a checker finds each",
        details: "It exits with 10 if one is missed, or if the seed that finds it also fails without it.",
        options: &[
            ("--only", "comma-separated IDs, or modules of src/; repeatable"),
            ("--mutant", "the same for one ID"),
            ("--seeds", "the seeds to try for each mutant (default: 0..299)"),
            ("--seconds", "the time limit for each mutant"),
            ("--report", "write the results to a Markdown file"),
            ("--json", "print one JSON line for each mutant"),
            JOBS,
        ],
        example: "mutants --only ack-before-sync,lease",
        run: actions::mutants,
    },
    Command {
        name: "coverage",
        usage: "[SCENARIO]... --seeds A..B",
        operands: 0..=MANY,
        summary: "Count the seeds that reach each coverage probe",
        details: "A probe marks a rare branch. The default scenarios are `everything` and `users`.",
        options: &[SEEDS, ALL_SCENARIOS, JOBS, MUTANT],
        example: "coverage leases --seeds 0..19",
        run: actions::coverage,
    },
    Command {
        name: "meta",
        usage: "[SCENARIO]... --seeds A..B",
        operands: 0..=MANY,
        summary: "Run each seed twice, and compare the runs event by event",
        details: "It exits with 13 if they differ. The default scenario is `everything`.",
        options: &[SEEDS, ALL_SCENARIOS, MUTANT],
        example: "meta everything --seeds 1..5",
        run: actions::meta,
    },
    Command {
        name: "list",
        usage: "",
        operands: 0..=0,
        summary: "List the built-in scenarios by subject",
        details: "",
        options: &[],
        example: "list",
        run: actions::list,
    },
    Command {
        name: "describe",
        usage: "[TOPIC | NAME]",
        operands: 0..=1,
        summary: "Explain faults, scenario keys, requests, invariants and mutants",
        details: "The topics are keys, steps, requests, faults, events, variations, invariants and mutants. \
            NAME is any entry of a topic. Without an operand, it lists all names.",
        options: &[],
        example: "describe bad_block",
        run: actions::describe,
    },
    Command {
        name: "check",
        usage: "FILE|DIR...",
        operands: 1..=MANY,
        summary: "Check the member traces and client histories of a real run",
        details: "Members write traces with --trace-file. A directory holds *.trace and *.history files, or \
            one report of etcd's robustness tests. It exits with 1 after a violation.",
        options: &[HTML],
        example: "check n1.trace n2.trace n3.trace",
        run: actions::check,
    },
    Command {
        name: "chaos",
        usage: "SCENARIO|PLAN [-- COMMAND]",
        operands: 1..=MANY,
        summary: "Inject faults into real processes on this machine",
        details: "With COMMAND, your program is the client, and finds the members in ETCDCTL_ENDPOINTS. If \
            it fails, chaos shrinks the faults and exits with 1.",
        options: &[
            ("--seeds", "the seeds whose faults are injected (default: 0)"),
            ("--server", "the server binary (default: target/release/etched)"),
            ("--seconds", "the time to shrink a failure (default: 120), or 0 to skip that"),
            HTML,
        ],
        example: "chaos bad-day --seeds 1..5 -- python3 sim/examples/python/counter.py",
        run: actions::chaos,
    },
];

/// The commands that only the simulator itself and the test suites use.
const HIDDEN: &[Command] = &[
    Command {
        name: "one",
        usage: "SCENARIO SEED",
        operands: 2..=2,
        summary: "Run one seed, and print its verdict as a JSON line",
        details: "",
        options: &[
            MUTANT,
            ("--plan", "run this plan; - is the standard input"),
            ("--features", "add what the run reached to the verdict"),
            ("--trace-file", "write every event of the run"),
            ("--disturbance", "change addresses and hash keys"),
            ("--picture", "write what a page shows of the run"),
            ("--until-ns", "the end of that picture"),
        ],
        example: "one calm 0",
        run: actions::one,
    },
    Command {
        name: "links",
        usage: "",
        operands: 0..=0,
        summary: "Lend the proxies of `chaos` to another program",
        details: "",
        options: &[],
        example: "links",
        run: actions::links,
    },
];

pub(super) fn find(name: &str) -> Result<&'static Command, String> {
    let found = ALL.iter().chain(HIDDEN).find(|command| command.name == name);
    found.ok_or_else(|| names::unknown("command", name, ALL.iter().map(|command| command.name)))
}

impl Command {
    fn takes(&self, option: &str) -> bool {
        option == "--parent" || self.options.iter().any(|(name, _)| *name == option)
    }

    /// Makes sure that no word is silently ignored.
    pub fn check(&self, words: &Words) -> Result<(), String> {
        let Command { name, usage, operands, .. } = self;
        if words.program.is_some() && *name != "chaos" {
            return Err("only chaos takes a command after --".to_owned());
        }
        if words.operands.len() < *operands.start() {
            return Err(format!("{name} needs an operand: {name} {usage}"));
        }
        if let Some(extra) = words.operands.get(*operands.end()) {
            return Err(format!("{name} has no use for the operand {extra:?}; remove it"));
        }
        for (option, _) in words.options.iter().filter(|(option, _)| !self.takes(option)) {
            let others = ALL.iter().filter(|other| other.takes(option)).map(|other| other.name.to_owned());
            let others = others.reduce(|list, other| list + ", " + &other);
            let problem = format!(
                "{option} has no effect on {name}; it is for {}",
                others.as_deref().unwrap_or("internal use")
            );
            if SELECTING.contains(&option.as_str()) {
                return Err(problem);
            }
            eprintln!("warning: {problem}");
        }
        Ok(())
    }
}

#[test]
fn every_example_is_valid() {
    for command in ALL.iter().chain(HIDDEN) {
        let words = Words::split(command.example.split(' ').map(Into::into));
        assert_eq!(words.command.as_deref(), Some(command.name));
        assert_eq!(words.parse().and_then(|_| command.check(&words)), Ok(()));
        assert!(words.options.iter().all(|(option, _)| command.takes(option)), "{}", command.example);
    }
}
