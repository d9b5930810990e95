//! Options and names of earlier releases still work.

#![expect(deprecated)]

use std::process::Command;
use std::time::Duration;

use etched_sim::world::{World, WorldConfig, isolated};

/// The exit code, and all output.
fn sim(arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_etched-sim")).args(arguments).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn plant_activates_a_mutant() {
    let with = |option| sim(&["replay", "1", "calm", option, "request-mistranslated"]).0;
    let code = with("--plant");
    assert!(matches!(code, Some(10 | 11)), "{code:?}");
    assert_eq!(code, with("--mutant"));
    assert!(etched_sim::fuzz::plant("no-such-bug").is_err_and(|error| error.contains("no-such-bug")));
}

#[test]
fn replay_reads_the_given_plan() {
    let (code, output) = sim(&["replay", "1", "calm", "--plan", "missing.json"]);
    assert!(code != Some(0) && output.contains("cannot read missing.json"), "{output}");
}

#[test]
fn a_program_can_run_a_world() {
    let now_ns = isolated(|| {
        let world = World::new(1, WorldConfig::default());
        world.run(async {
            world.sleep(Duration::from_secs(60)).await;
            world.now_ns()
        })
    });
    assert_eq!(Duration::from_nanos(now_ns).as_secs(), 60);
}
