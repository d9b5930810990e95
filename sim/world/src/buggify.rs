//! Buggify: unusual but legal behaviour at marked sites of the product and the simulator.
//!
//! A site is active in a quarter of all runs. An active site fires at a quarter of its calls.

use std::collections::BTreeMap;

use super::rng::{RandomStream, label_hash};
use super::{WORLD, World, lock};

/// Chance that a site is active in a run.
const ACTIVE_PPM: u32 = 250_000;
/// Chance that a call of an active site fires.
const FIRE_PPM: u32 = 250_000;

pub(super) struct Buggify {
    /// How often each site has fired.
    fired: BTreeMap<&'static str, u64>,
    seed: u64,
    enabled: bool,
    /// Sites that are active in every run, even if the others are disabled.
    forced: Vec<String>,
    /// Whether each site is active in this run, and its random stream.
    sites: BTreeMap<&'static str, (bool, RandomStream)>,
}

impl Buggify {
    pub(super) fn new(seed: u64, enabled: bool) -> Buggify {
        Buggify { seed, enabled, forced: Vec::new(), sites: BTreeMap::new(), fired: BTreeMap::new() }
    }

    fn decide(&mut self, name: &'static str) -> bool {
        let seed = self.seed;
        let (is_active, stream) = self.sites.entry(name).or_insert_with(|| {
            let mut stream = RandomStream::new(seed, "buggify", 0, 0, label_hash(name));
            (stream.chance_ppm(ACTIVE_PPM), stream)
        });
        let is_forced = self.forced.iter().any(|site| site == name);
        (is_forced || self.enabled && *is_active) && stream.chance_ppm(FIRE_PPM)
    }
}

fn decide(name: &'static str) -> bool {
    WORLD.with_borrow(|world| {
        world.as_ref().is_some_and(|world| {
            let mut buggify = lock(&world.buggify);
            let fires = buggify.decide(name);
            if fires {
                *buggify.fired.entry(name).or_default() += 1;
            }
            fires
        })
    })
}

/// Connects the product's sites with the world of their thread.
pub(super) fn install() {
    etched::mutants::set_buggify(decide);
}

impl World {
    /// Allows or forbids sites to fire.
    pub fn set_buggify(&self, enabled: bool) {
        let mut buggify = lock(&self.state.buggify);
        buggify.enabled = enabled;
        buggify.forced.clear();
    }

    /// How often `site` has fired so far.
    pub fn times_fired(&self, site: &str) -> u64 {
        lock(&self.state.buggify).fired.get(site).copied().unwrap_or(0)
    }

    /// Activates these sites until the next call of [`World::set_buggify`].
    pub fn force_buggify(&self, sites: &[String]) {
        lock(&self.state.buggify).forced = sites.to_vec();
    }
}
