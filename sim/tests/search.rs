//! Searches and faults that aim at code, and drills that must not pass untested.

use std::io::Write;
use std::process::Stdio;

use serde_json::{Value, json};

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
        &[
            torn,
            "not executed: src/store/wal/open.rs:",
            "never true: src/store/wal/open.rs:",
            "did not apply",
        ],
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

#[test]
fn a_forked_future_is_the_run_of_its_plan_from_the_start() {
    let sim = Installation::new("futures");
    sim.write("three.toml", "members = 3\nduration_ms = 3000\nvaried = false");
    let kill = json!({"at_ms": 700, "for_ms": 50, "fault": {"kill": {"member": 1}}});
    let entry = |salt: &Value, later: &[Value]| {
        let faults = [std::slice::from_ref(&kill), later].concat();
        let plan = json!({"without": [], "workload": {"put": 1}, "cluster": {"members": 3}, "faults": faults,
            "reseeds": [{"at_ms": 1500, "salt": salt}]});
        json!({"about": "", "scenario": "three.toml", "seed": 1, "plan": plan})
    };
    let ambush = json!({"at_ms": 1500, "for_ms": 100, "fault": {"ambush": {"strike": "power_cut"}}});
    let future = |salt, faults: &[&Value], recovers| json!({"continuation": {"salt": salt, "faults": faults}, "recovers": recovers});
    let list =
        [future(0, &[], true), future(7, &[], true), future(0, &[&ambush], true), future(7, &[], false)];
    let mut command = sim.command("one three.toml 1 --plan - --features --futures");
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let futures = json!({"list": list, "known": ""});
    write!(process.stdin.take().expect("piped"), "{futures}\n{}", entry(&json!(0), &[])).expect("written");
    let output = process.wait_with_output().expect("it ends");
    let lines = String::from_utf8(output.stdout).expect("text");
    let lines: Vec<Value> =
        lines.lines().skip(1).map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert!(lines[3]["Uneventful"].is_object(), "{}", lines[3]);
    for (future, forked) in list.iter().zip(&lines[..3]) {
        let continuation = &future["continuation"];
        let plan = entry(&continuation["salt"], continuation["faults"].as_array().expect("a list"));
        sim.write("plan.json", &plan.to_string());
        let replayed: Value =
            serde_json::from_str(&sim.expect("replay plan.json --json", 0, &[])).expect("JSON");
        assert_eq!(forked["digest"], replayed["digest"], "{future}");
    }
    assert!(lines[0]["digest"] != lines[1]["digest"] && lines[0]["digest"] != lines[2]["digest"]);
}
