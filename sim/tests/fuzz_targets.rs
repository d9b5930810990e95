//! Runs each fuzz target on its first inputs and on random changes of them.

use etched_sim::fuzz::{target, targets};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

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
