//! The example of docs/simulate/embedding.md: a service that trusts a lock of etcd. In both simulators a seed is found with which two
//! workers write at the same time.
#![expect(clippy::disallowed_methods, reason = "the simulation replaces tokio's clock")]

mod on_madsim;
mod on_turmoil;
mod service;

/// Tries seeds until one fails, and then that seed once more.
fn expect_lost_update(failure: impl Fn(u64) -> Option<String>) {
    let (seed, error) = (0..20).find_map(|seed| Some((seed, failure(seed)?))).expect("a seed shows the bug");
    println!("seed {seed}: {error}");
    assert!(error.contains("increments succeeded"), "{error}");
    assert_eq!(failure(seed), Some(error), "the seed repeats its failure");
}
