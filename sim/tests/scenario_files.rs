//! An installed simulator runs a user's scenario files, outside the checkout.

use std::fs;

use crate::installation::Installation;

const SMALL: &str = "members = 1\nduration_ms = 3000\nvaried = false\nsnapshot_count = 10\n";

#[test]
fn the_examples_of_the_manual_work() {
    let sim = Installation::new("manual");
    let blocks = include_str!("../../docs/simulate/scenarios.md").split("```toml\n").skip(1);
    for (file, block) in ["incident.toml", "random.toml"].into_iter().zip(blocks) {
        sim.write(file, block.split("```").next().expect("a block"));
    }
    sim.expect(
        "replay incident.toml",
        0,
        &["put k = \"v\" at n", "pause {", "1 keys, k = \"v\"", "power_cut {"],
    );
    sim.expect("run random.toml --cpu-seconds 0", 14, &["0 seeds"]);
}

#[test]
fn scenarios_regressions_and_marks_are_compiled_in() {
    let sim = Installation::new("built-in");
    sim.write("small.toml", SMALL);
    sim.expect("list", 0, &["everything", "stale-read-after-pause"]);
    sim.expect("describe", 0, &["raft:crash-recovery", "rename-trusted"]);
    sim.expect("describe rename-trusted", 0, &["etched-sim mutants --only rename-trusted"]);
    sim.expect("describe crash-recovery", 2, &["the closest are raft:crash-recovery"]);
    sim.expect("corpus --mutant rename-trusted", 0, &["1 as expected, 0 not"]);
    sim.expect("coverage small.toml --seeds 0", 0, &["a read arrives during a quorum round"]);
    assert!(!sim.expect("--help", 0, &["etched-sim list"]).contains("cargo sim"));
}

#[test]
fn a_failure_needs_only_its_folder_and_knows_its_build() {
    let sim = Installation::new("failure");
    let steps = "[[step]]\ndo = 'pause'\non = 'leader'\nfor_ms = 1\n\
                 [[step]]\nwhen = 'renamed_file'\nfile = 'manifest'\ndo = 'kill'\nfor_ms = 1\n";
    sim.write("bug.toml", &format!("{SMALL}{steps}"));
    sim.write("small.toml", SMALL);
    let told = [
        "etched-sim replay 0 bug.toml --mutant rename-trusted",
        "etched-sim describe raft:crash-recovery",
        "total: 2 seeds, 1 failed",
    ];
    let reported = sim.expect("run small.toml bug.toml --fail-fast --mutant rename-trusted", 10, &told);
    sim.expect("shrink bug.toml --mutant rename-trusted", 0, &["2 steps -> 1", "line 9:"]);

    fs::remove_file(sim.0.join("bug.toml")).expect("removed");
    fs::rename(sim.0.join("failures/bug-0"), sim.0.join("moved")).expect("moved");
    assert!(!sim.expect("explain moved", 10, &["raft:crash-recovery"]).contains("another build"));
    sim.expect("replay moved", 10, &["seed 0 failed with mutant rename-trusted: raft:crash-recovery"]);
    sim.expect("replay moved --no-mutant", 0, &["seed 0 passed"]);
    let plan = fs::read_to_string(sim.0.join("moved/shrunk.json")).expect("written");
    sim.write("older.json", &plan.replace("\"source_hash\": \"", "\"source_hash\": \"0"));
    sim.expect("replay older.json --mutant rename-trusted", 10, &["another build", "recorded: version "]);
    let other = "replay 0 small.toml --build 0.1.4+0123456789abcdef";
    sim.expect(
        other,
        0,
        &["another build", "recorded: version 0.1.4", "seed 0 passed", "not the run that was reported"],
    );
    let own = reported.split_whitespace().skip_while(|word| *word != "--build").nth(1).expect("a build");
    assert!(!sim.expect(&format!("replay 0 small.toml --build {own}"), 0, &[]).contains("another build"));
    sim.expect("replay 0 small.toml --build 0.1.4", 2, &[own]);

    sim.expect("promote moved/plan.json", 2, &["in a checkout"]);
    fs::create_dir_all(sim.0.join("scenarios/corpus")).expect("created");
    sim.expect("promote moved/plan.json", 0, &["scenarios/corpus/rename-trusted.json"]);
}

#[test]
fn a_regression_that_misses_its_bug_is_refused() {
    let sim = Installation::new("harmless");
    fs::create_dir_all(sim.0.join("scenarios/corpus")).expect("created");
    let regression = "[regression]\nmutant = 'rename-trusted'\nviolates = ['raft:pre-vote']\n";
    sim.write("harmless.toml", &format!("members = 1\nvaried = false\nduration_ms = 100\n{regression}"));
    sim.expect("promote harmless.toml", 2, &["does not violate raft:pre-vote"]);
}

#[test]
fn a_plan_of_a_release_still_runs() {
    let sim = Installation::new("released");
    let plan = r#"{"about": "old", "scenario": "calm", "seed": 1, "plan": {"without": [], "end_ms": 2000,
        "workload": {"put": 1, "range": 0, "delete_range": 0, "txn": 0, "compact": 0},
        "faults": [{"at_ms": 1500, "for_ms": 100, "fault": {"kill": {"member": 2}}}]}}"#;
    sim.write("plan.json", plan);
    sim.expect("replay plan.json", 0, &["1500 ms  kill"]);
}

#[test]
fn a_step_that_never_runs_fails_the_run() {
    let sim = Installation::new("unfinished");
    for wait in ["when = 'installed_snapshot'", "on = 'follower'", "member = 'follower'"] {
        sim.write("never.toml", &format!("{SMALL}[[step]]\n{wait}\ndo = 'kill'\n"));
        sim.expect("replay never.toml", 14, &["cluster:script-completed", "line 5"]);
    }
}

#[test]
fn a_mistake_is_reported_with_file_and_line() {
    let sim = Installation::new("mistakes");
    for (step, line, advice) in [
        ("when = 'sent'", "line 3", "sent_append"),
        ("do = 'freeze'", "line 3", "pause"),
        ("repeat = 0", "line 3", "nonzero"),
        ("wen = 'elected'", "line 2", "known are when"),
        ("on = 'laeder'", "line 2", "known are leader"),
        ("on = 'n4'", "line 2", "unknown member"),
        ("on = 'any'\nas = 'leader'", "line 2", "another name"),
        ("do = 'kill'", "line 2", "needs `on` or `member`"),
        ("do = 'clock_rate'\non = 'n1'\nppm = 'slow'", "line 2", "`ppm`: invalid type"),
        ("do = 'clock_rate'\non = 'n1'\nppm = -1000000", "line 2", "is not between"),
        ("mark = 'a link has a callback'", "line 2", "a link uses a callback"),
        ("request = 'fetch k'", "line 2", "`fetch` is no request"),
        ("request = 'get k'\ndo = 'kill'", "line 2", "not both"),
        ("after_ms = 5000\nrepeat = 4", "line 2", "raise `duration_ms`"),
    ] {
        sim.write("bad.toml", &format!("members = 3\n[[step]]\n{step}\n"));
        sim.expect("run bad.toml", 2, &["bad.toml", line, advice]);
    }
    sim.expect("replay missing.toml", 2, &["cannot read missing.toml"]);
}

#[test]
fn a_wrong_flag_or_mutant_gets_a_short_error() {
    let sim = Installation::new("typos");
    sim.write("typo.toml", &format!("{SMALL}[flags]\nmax-walz = '2'\n"));
    for command in ["run typo.toml", "replay typo.toml", "explain typo.toml"] {
        assert!(sim.expect(command, 2, &["typo.toml: [flags] has a mistake", "max-walz"]).len() < 400);
    }
    assert!(sim.expect("run --mutant rename-trustd", 2, &["known are rename-trusted"]).len() < 400);
}

#[test]
fn a_passing_run_tells_of_the_faults_that_struck_and_of_no_others() {
    let sim = Installation::new("passing");
    let steps = "clients = 0\n[[step]]\non = 'leader'\nrequest = 'put k v'\n\
                 [[step]]\non = 'n1'\ndo = 'wipe'\n[[step]]\non = 'n1'\ndo = 'short_memory'\nfor_ms = 9000\n";
    sim.write("story.toml", &format!("{SMALL}{steps}"));
    // The only member is no minority, so nothing may wipe it.
    assert!(!sim.expect("run story.toml --seeds 0", 0, &["short_memory"]).contains("wipe"));
    let told = ["has no violation", "calls n1: put k = \"v\"", "Active faults: short memory n1"];
    assert!(!sim.expect("explain story.toml --html story.html", 0, &told).contains("wipe"));
    assert!(fs::read_to_string(sim.0.join("story.html")).expect("a page").contains("short memory n1"));
}

#[test]
fn the_fuzzer_finds_shrinks_and_explains_a_bug_and_resumes() {
    let sim = Installation::new("fuzz");
    sim.write("crashes.toml", &format!("{SMALL}[faults]\nkill = 1500\n"));
    let search = "fuzz results crashes.toml --seeds 1 --jobs 1";
    let first = sim.expect(&format!("{search} --cpu-seconds 1"), 0, &["corpus of 0 ", "0 failed"]);
    // The result comes first. Lines of progress follow it if the machine is busy.
    let result = first.lines().find(|line| line.contains(" CPU seconds; ")).expect("a result");
    let corpus =
        result.split("; ").nth(1).filter(|corpus| !corpus.starts_with("corpus of 0 ")).expect("runs");
    sim.expect(&format!("{search} --cpu-seconds 0"), 14, &[&format!("in results: {corpus}")]);

    let told = ["failed: raft:monotonic-state", "explained in", "1 failed, 1 causes"];
    let found =
        sim.expect(&format!("{search} --fail-fast --seconds 1 --mutant incarnation-reused"), 10, &told);
    let folder = found.split_whitespace().find_map(|word| word.strip_suffix("/plan.json")).expect("a plan");
    fs::remove_file(sim.0.join("crashes.toml")).expect("removed");
    sim.expect(&format!("replay {folder}/shrunk.json"), 10, &["raft:monotonic-state"]);
    assert!(sim.0.join(folder).join("page.html").is_file());
}

#[test]
fn a_reseeded_run_keeps_its_beginning() {
    let sim = Installation::new("reseed");
    sim.write("small.toml", SMALL);
    let history = |reseeds: &str| {
        let plan = format!(
            r#"{{"about": "", "scenario": "small.toml", "seed": 1, "plan": {{"without": [], "workload": {{"put": 1}},
            "cluster": {{"members": 1}}, "faults": [], "reseeds": [{reseeds}]}}}}"#
        );
        sim.write("plan.json", &plan);
        sim.expect("replay plan.json --history history", 0, &["passed"]);
        fs::read_to_string(sim.0.join("history")).expect("written")
    };
    let (plain, reseeded) = (history(""), history(r#"{"at_ms": 2000, "salt": 7}"#));
    let (first_other, _) = plain.lines().zip(reseeded.lines()).find(|(a, b)| a != b).expect("another end");
    let time_ns: u64 = first_other[1..].split(',').next().and_then(|ns| ns.parse().ok()).expect("a time");
    assert!((2_000_000_000..2_500_000_000).contains(&time_ns), "{first_other}");
}
