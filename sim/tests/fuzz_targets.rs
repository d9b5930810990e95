//! Runs each fuzz target on its first inputs and on random changes of them, and the components on seeds.

use etched_sim::fuzz::{target, targets};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::installation::Installation;

/// The seeds, changed seeds and random bytes.
fn inputs(seeds: Vec<Vec<u8>>, count: usize) -> Vec<Vec<u8>> {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut draw = move |bound: usize| (rng.next_u64() % bound as u64) as usize;
    let mut inputs = seeds.clone();
    for number in 0..count {
        let mut bytes = match number % 3 {
            0 => (0..draw(300)).map(|_| draw(256) as u8).collect(),
            _ => seeds[draw(seeds.len())].clone(),
        };
        for _ in 0..draw(6) {
            let at = draw(bytes.len() + 1);
            match draw(4) {
                0 => bytes.insert(at, draw(256) as u8),
                1 => bytes.truncate(at),
                2 => bytes.extend_from_within(at..),
                _ => bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1 << draw(8)),
            }
        }
        inputs.push(bytes);
    }
    inputs
}

fn run(name: &str, input: &[u8]) {
    (target(name).expect("known").run)(input);
}

fn smoke(name: &str, count: usize) {
    let target = target(name).expect("known");
    for bytes in inputs((target.seeds)(), count) {
        (target.run)(&bytes);
    }
}

#[test]
fn codec() {
    smoke("codec", 3000);
}

#[test]
fn log() {
    smoke("log", 300);
}

/// Removed entries came back: the log was written anew, byte for byte, in front of an old batch.
#[test]
fn removed_log_entries_stay_removed() {
    let input = [0, 45, 0, 1, 20, 2, 0, 9, 6, 56, 8, 7, 1, 2, 0, 9, 6, 2, 0, 1, 20, 0, 0, 0, 2, 48, 3, 48];
    run("log", &input);
}

/// A log whose only segment was cut to half a sector counted as new.
#[test]
fn a_cut_log_is_not_a_new_one() {
    run("log", &[0, 0, 0, 0, 9, 1, 169, 0, 5, 20, 1, 0, 3, 1, 47, 8, 7, 2, 7, 1, 0, 9]);
}

#[test]
fn checkpoint() {
    smoke("checkpoint", 100);
}

#[test]
fn snapshot() {
    smoke("snapshot", 200);
}

#[test]
fn commands() {
    smoke("commands", 200);
}

#[test]
fn cluster() {
    let seeds = (target("cluster").expect("known").seeds)();
    run("cluster", &seeds[2]);
}

#[test]
fn cluster_with_every_fault() {
    smoke("cluster", 2);
}

#[test]
fn tables() {
    smoke("tables", 300);
}

#[test]
fn blocks() {
    smoke("blocks", 3000);
}

#[test]
fn manifest() {
    smoke("manifest", 300);
}

#[test]
fn flags() {
    smoke("flags", 500);
}

#[test]
fn authority() {
    smoke("authority", 1000);
}

#[test]
fn every_target_has_first_inputs() {
    assert!(targets().all(|target| !(target.seeds)().is_empty()));
}

#[test]
fn each_component_passes_its_seeds() {
    Installation::new("components").expect(
        "component --for 1.5s",
        0,
        &["component commands: ", " seeds passed"],
    );
}

const BUG: &str = "--mutant more-off-by-one";

#[test]
fn a_failed_component_prints_the_command_that_replays_it() {
    let sim = Installation::new("component");
    let output = sim.expect(&format!("component commands --seeds 0..999 {BUG}"), 10, &["panicked at"]);
    let replay = output.lines().find_map(|line| line.strip_prefix("  etched-sim ")).expect("a command");
    sim.expect(replay, 10, &["panicked at", replay]);
    sim.expect(replay.strip_suffix(BUG).expect("the mutant").trim_end(), 0, &["1 seeds passed"]);
}

#[test]
fn a_search_begins_with_the_components_in_focus_and_keeps_their_failures() {
    let sim = Installation::new("component-search");
    sim.write("tiny.toml", "members = 1\nduration_ms = 500\nvaried = false");
    let search = "fuzz out tiny.toml --seeds 0 --jobs 1 --fail-fast";
    let found = ["panicked at", "like: etched-sim component commands --seeds ", "0 runs"];
    sim.expect(&format!("{search} --focus src/state/mvcc {BUG}"), 10, &found);
    let saved = sim.names("out/failures");
    assert!(sim.read(&format!("out/failures/{}/explanation.txt", saved[0])).contains("panicked at"));
    sim.expect(&format!("{search} --for 0s {BUG}"), 10, &found);
    assert_eq!(sim.names("out/failures"), saved);
    sim.expect(&format!("{search} --cpu-seconds 1"), 0, &["component commands: 1 seeds passed"]);
    std::fs::create_dir(sim.0.join("out/failures/component-gone-1")).expect("created");
    sim.expect(&format!("{search} --for 0s"), 14, &["component-gone-1; repair or remove it"]);
    let elsewhere = sim.expect("fuzz other tiny.toml --for 0s --focus src/config", 14, &[]);
    assert!(!elsewhere.contains("component"), "{elsewhere}");
}
