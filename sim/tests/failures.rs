//! No command loses a failure, or passes without testing.

use std::fs;

use crate::installation::Installation;

const QUIET: &str = "members = 1\nduration_ms = 2500\nvaried = false\nbuggify = false\n";
/// With [`BUG`], every seed fails at the restart. The pause is there to be shrunk away.
const RESTART: &str =
    "[[step]]\non = 'leader'\ndo = 'pause'\nfor_ms = 1\n[[step]]\non = 'leader'\ndo = 'kill'\nfor_ms = 1\n";
const BUG: &str = "--mutant incarnation-reused";

fn install(name: &str) -> Installation {
    let sim = Installation::new(name);
    sim.write("quiet.toml", QUIET);
    sim.write("bug.toml", &format!("{QUIET}{RESTART}"));
    // It fails without a mutant.
    sim.write("never.toml", &format!("{QUIET}[[step]]\non = 'follower'\ndo = 'kill'\n"));
    sim
}

/// Leaves what a search leaves that is killed just after it has found a failure. Returns the directory.
fn find(sim: &Installation) -> String {
    sim.expect(&format!("fuzz out bug.toml --seeds 1 --jobs 1 --fail-fast --seconds 0 {BUG}"), 10, &[]);
    format!("out/failures/{}", sim.names("out/failures")[0])
}

#[test]
fn every_command_that_runs_a_failing_seed_exits_with_its_code() {
    let sim = install("codes");
    for command in ["run", "coverage", "meta", "replay", "explain"] {
        sim.expect(&format!("{command} bug.toml --seeds 1 {BUG}"), 10, &[]);
    }
    // The seeds differ with the commit, and so may the check that fails first.
    let mut fresh = sim.command("fresh --fail-fast --jobs 1 --for 10m --mutant txn-read-misses-own-writes");
    let output = fresh.output().expect("the simulator runs");
    assert!(matches!(output.status.code(), Some(10 | 11)), "{output:?}");
}

#[test]
fn a_saved_failure_counts_until_it_passes() {
    let sim = install("saved");
    let file = find(&sim) + "/plan.json";
    let (plan, resume) = (sim.read(&file), "fuzz out quiet.toml --jobs 1 --seconds 0");
    sim.expect(
        &format!("{resume} --for 0s {BUG}"),
        10,
        &["still fails", &format!("etched-sim replay {file}")],
    );
    sim.expect(&format!("{resume} --cpu-seconds 1"), 0, &[&format!("{file} passes without its mutant")]);
    assert_eq!(sim.read(&file), plan);
    sim.write(&file, &plan[..100]);
    sim.expect(&format!("{resume} --cpu-seconds 1"), 14, &["cannot replay the failure in out/failures/"]);
}

#[test]
fn a_search_keeps_an_earlier_failure_of_the_same_cause() {
    let sim = install("same-cause");
    let folder = find(&sim);
    let file = format!("{folder}/plan.json");
    let earlier = sim.read(&file).replace("incarnation-reused", "rename-trusted");
    sim.write(&file, &earlier);
    find(&sim);
    assert_eq!(sim.read(&file), earlier);
    sim.expect(&format!("replay {folder}.2"), 10, &[]);
}

#[test]
fn the_next_search_finishes_a_failure_and_prints_commands_that_reproduce_it() {
    let sim = install("finish");
    let (folder, resume) = (find(&sim), format!("fuzz out quiet.toml --jobs 1 --fail-fast {BUG}"));
    sim.write(&format!("{folder}/.0123.etched-partial"), "{");
    sim.expect(&format!("{resume} --for 0s"), 10, &["time limit after 1 trials", "Run it again"]);
    sim.expect(&resume, 10, &["2 steps -> 1", "explained in"]);
    assert_eq!(sim.names(&folder), ["explanation.txt", "page.html", "plan.json", "shrunk.json"]);
    assert!(!sim.expect(&resume, 10, &[]).contains("explained in"));

    let [explanation, page] =
        ["explanation.txt", "page.html"].map(|name| sim.read(&format!("{folder}/{name}")));
    let command = explanation.lines().find_map(|line| line.strip_prefix("  etched-sim ")).expect("a command");
    for text in [&sim.expect(command, 10, &[]), &explanation, &page] {
        assert!(!text.contains("bug.toml seed"), "{text:.500}");
    }
}

#[test]
fn shrinking_obeys_the_time_limit() {
    install("limit").expect(&format!("shrink bug.toml --for 0s {BUG}"), 0, &["time limit after 1 trials"]);
}

#[test]
fn another_run_of_a_seed_leaves_its_failure_alone() {
    let sim = install("overwrite");
    let run = format!("run bug.toml --seeds 0 {BUG}");
    sim.expect(&run, 10, &["folder failures/bug-0\n"]);
    sim.expect(&run, 10, &["folder failures/bug-0\n"]);
    sim.expect("shrink failures/bug-0 --seconds 0", 0, &["failures/bug-0/shrunk.json"]);
    let files = || -> Vec<String> {
        sim.names("failures/bug-0").iter().map(|name| sim.read(&format!("failures/bug-0/{name}"))).collect()
    };
    let before = files();
    sim.expect("replay failures/bug-0 --trace", 10, &["failures/bug-0/trace.txt"]);
    sim.expect("replay failures/bug-0 --trace --no-mutant", 0, &[]);
    sim.write("bug.toml", &format!("rate = 20\n{QUIET}{RESTART}"));
    sim.expect(&run, 10, &["folder failures/bug-0.2\n"]);
    sim.expect(&format!("shrink bug.toml --seconds 0 {BUG}"), 0, &["failures/bug-0.2/shrunk.json"]);
    assert!(files() == before);
}

#[test]
fn a_failure_is_printed_even_if_it_cannot_be_saved() {
    let sim = install("unwritable");
    sim.write("failures", "");
    sim.expect(
        &format!("run bug.toml --seeds 0 {BUG}"),
        2,
        &["replay 0 bug.toml", "cannot create failures/"],
    );
}

#[test]
fn commands_with_another_purpose_report_failed_seeds() {
    let sim = install("purpose");
    for command in ["coverage", "meta"] {
        sim.expect(&format!("{command} never.toml --seeds 0"), 14, &["replay 0 never.toml"]);
    }
}

#[test]
fn a_command_that_tested_nothing_fails() {
    let sim = install("nothing");
    for command in [
        "run quiet.toml --cpu-seconds 0",
        "run quiet.toml --for 0s",
        "fresh --seconds 0",
        "fuzz search quiet.toml --for 0s",
        "campaign short quiet.toml --for 0s",
        "campaign narrow quiet.toml --seeds 0..3 --part 1/2",
    ] {
        sim.expect(command, 14, &["nothing was tested"]);
    }
}

#[test]
fn a_check_of_nothing_fails() {
    let sim = install("empty");
    sim.write("empty.history", "");
    fs::create_dir_all(sim.0.join("report/client-1")).expect("created");
    sim.expect("check empty.history", 2, &["nothing to check"]);
    sim.expect("check report", 2, &["nothing to check"]);
    sim.expect("check empty.history report", 2, &["report has no *.trace"]);
}

#[test]
fn a_campaign_does_not_count_the_seeds_of_another_test() {
    let sim = install("changed");
    let campaign = "campaign out bug.toml --seeds 0";
    sim.expect(campaign, 0, &[]);
    sim.expect(&format!("{campaign} {BUG}"), 2, &["a campaign with no mutant"]);
    sim.write("bug.toml", QUIET);
    sim.expect(campaign, 2, &["have changed"]);
}

#[test]
fn a_campaign_keeps_a_failure_that_cannot_be_shrunk() {
    let sim = install("unshrinkable");
    sim.expect("campaign out never.toml --seeds 0", 14, &["replay 0 never.toml"]);
    assert!(sim.read("out/summary.md").contains("explain 0 never.toml"));
    sim.expect("campaign out quiet.toml --seeds 0 --part 0/2", 14, &["2 seeds, 1 failed"]);
}

#[test]
fn a_resumed_campaign_shrinks_what_is_left() {
    let sim = install("left");
    let (campaign, part) = (format!("campaign out bug.toml --seeds 0 {BUG}"), "out/part-0-of-1.json");
    sim.expect(&campaign, 10, &[]);
    sim.write(part, &sim.read(part).replace("\"bug-0.json\"", "null"));
    fs::remove_file(sim.0.join("out/bug-0.json")).expect("removed");
    sim.expect(&format!("{campaign} --for 0s"), 10, &[]);
    assert!(sim.read("out/summary.md").contains(&format!("explain 0 bug.toml {BUG}")));
    sim.expect(&campaign, 10, &["2 steps -> 1", "1 seeds, 1 failed"]);
    sim.expect("replay out/bug-0.json", 10, &[]);
}
