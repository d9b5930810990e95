//! A weighted random choice.

use sim_world::rng::RandomStream;

/// A position, with a chance in proportion to its weight.
pub fn weighted(weights: &[f64], random: &mut RandomStream) -> Option<usize> {
    let mut left = weights.iter().sum::<f64>() * random.word() as f64 / u64::MAX as f64;
    let last = weights.len().checked_sub(1)?;
    let found = weights.iter().position(|weight| {
        left -= weight;
        left < 0.0
    });
    Some(found.unwrap_or(last))
}
