//! Searches and faults that aim at code, and drills that must not pass untested.

use crate::installation::Installation;

const SMALL: &str = "members = 1\nduration_ms = 3000\nvaried = false\nsnapshot_count = 10\n";

#[test]
fn a_search_reports_what_it_has_missed_in_its_focus() {
    let sim = Installation::new("focus");
    sim.write("small.toml", SMALL);
    let search = |focus| format!("fuzz results small.toml --seeds 0 --jobs 1 --cpu-seconds 1 {focus}");
    let torn = "probe not hit: src/store/wal/open.rs: a start finds a torn batch";
    sim.expect(
        &search("--focus src/store/wal/open.rs"),
        0,
        &[torn, "not executed: src/store/wal/open.rs:", "did not apply"],
    );
    sim.expect(&search("--focus src/store/wal/open.rs --require-probes"), 14, &[torn]);
    sim.expect(&search("--focus src/embed/takeover/agreement.rs"), 14, &["executed 0 of"]);
    sim.expect(&search("--focus src/store/wal/opne.rs"), 2, &["src/store/wal/open.rs"]);
}

#[test]
fn an_ambush_strikes_each_time_that_its_code_runs() {
    let sim = Installation::new("code");
    let run = |code: &str, exit_code, parts: &[&str]| {
        let step = format!(
            "do = 'ambush', strike = 'power_cut', code = '{code}', after_operations = 0, times = 3, for_ms = 1"
        );
        sim.write("ambush.toml", &format!("{SMALL}step = [{{ {step} }}]"));
        sim.expect("run ambush.toml --seeds 0", exit_code, parts)
    };
    run("src/store/save.rs:save_state", 0, &["power_cut", " 3 times"]);
    assert!(!run("src/embed/takeover/agreement.rs:decide", 0, &[]).contains("power_cut"));
    run("src/store/wal/open.rs:nothing", 2, &["line 5", "there is no code"]);
}

#[test]
fn a_drill_that_runs_out_of_time_fails() {
    let sim = Installation::new("short-drill");
    sim.write("short.toml", "drill = 'limits'\nmembers = 1\nclients = 0\nduration_ms = 2000");
    sim.expect("run short.toml --seeds 0", 14, &["cluster:drill-completed"]);
}
