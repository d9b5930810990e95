//! Labelled random streams. Every kind of random choice has a stream of its own, so that a new draw of one
//! kind does not change the choices of another.
//!
//! A label is part of the meaning of a seed: renaming it changes every run that uses it.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// FNV-1a over the label. Must not change, so that seeds keep their meaning.
pub fn label_hash(label: &str) -> u64 {
    label.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// The generator keyed by seed, label, node, incarnation and counter.
pub fn chacha(seed: u64, label: &str, node: u32, incarnation: u32, counter: u64) -> ChaCha8Rng {
    let mut key = [0u8; 32];
    key[0..8].copy_from_slice(&seed.to_le_bytes());
    key[8..16].copy_from_slice(&label_hash(label).to_le_bytes());
    key[16..20].copy_from_slice(&node.to_le_bytes());
    key[20..24].copy_from_slice(&incarnation.to_le_bytes());
    key[24..32].copy_from_slice(&counter.to_le_bytes());
    ChaCha8Rng::from_seed(key)
}

/// One stream of random choices.
#[derive(Clone, Debug)]
pub struct RandomStream(ChaCha8Rng);

impl RandomStream {
    /// The stream with this key; see [`chacha`].
    pub fn new(seed: u64, label: &str, node: u32, incarnation: u32, counter: u64) -> RandomStream {
        RandomStream(chacha(seed, label, node, incarnation, counter))
    }

    /// Continues with choices that depend on `salt` too.
    pub(crate) fn reseed(&mut self, salt: u64) {
        *self = RandomStream::new(self.word(), "reseed", 0, 0, salt);
    }

    /// The next 64 bits.
    pub fn word(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Uniform in `0..bound`; 0 when `bound` is 0. The bias is below 2^-32 for bounds below 2^32.
    pub fn below(&mut self, bound: u64) -> u64 {
        let wide = u128::from(self.word()) * u128::from(bound);
        (wide >> 64) as u64
    }

    /// Uniform in `low..=high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below((high.saturating_sub(low)).saturating_add(1))
    }

    /// A duration from `low` to `high` milliseconds. Each power of two is as likely as the next.
    pub fn log_uniform_ms(&mut self, low: u64, high: u64) -> Duration {
        Duration::from_millis(self.log_uniform(low, high))
    }

    /// A number from `low` to `high`. Each power of two is as likely as the next.
    pub fn log_uniform(&mut self, low: u64, high: u64) -> u64 {
        let (low, high) = (low.max(1), high.max(1));
        let power = self.between(u64::from(low.ilog2()), u64::from(high.ilog2()));
        self.between(1 << power, (2 << power) - 1).clamp(low, high)
    }

    /// True with a probability in parts per million. Draws nothing when it is 0.
    pub fn chance_ppm(&mut self, ppm: u32) -> bool {
        ppm > 0 && self.below(1_000_000) < u64::from(ppm)
    }

    /// True or false, evenly.
    pub fn coin(&mut self) -> bool {
        self.word() & 1 == 1
    }

    /// One element of a slice; `None` if the slice is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.below(items.len() as u64) as usize)
    }
}

/// A distribution of durations, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Latency {
    /// Uniform between both ends, inclusive.
    Uniform {
        /// Lowest.
        min_ns: u64,
        /// Highest.
        max_ns: u64,
    },
    /// `min_ns` plus an exponential part with mean `mean_ns`, cut at twenty times the mean.
    Exponential {
        /// Lowest.
        min_ns: u64,
        /// Mean of the exponential part.
        mean_ns: u64,
    },
}

impl Latency {
    /// Uniform, in microseconds.
    pub const fn uniform_us(min_us: u64, max_us: u64) -> Latency {
        Latency::Uniform { min_ns: min_us * 1000, max_ns: max_us * 1000 }
    }

    /// Draws one value.
    pub fn draw(&self, stream: &mut RandomStream) -> u64 {
        match *self {
            Latency::Uniform { min_ns, max_ns } => stream.between(min_ns, max_ns),
            Latency::Exponential { min_ns, mean_ns } => {
                // Integer arithmetic, because std's `ln` may differ between machines.
                let scaled = exponential_milli(stream.word());
                min_ns + mean_ns.saturating_mul(scaled) / 1000
            }
        }
    }
}

/// An exponential variable with mean 1000, at most 20,000, without floating point: the sum of a
/// geometric count of halvings and a linear interpolation inside the last one.
fn exponential_milli(word: u64) -> u64 {
    const LN2_MILLI: u64 = 693;
    let halvings = u64::from((word | 1 << 34).leading_zeros());
    // The 32 low bits are independent of the leading zeros as long as those are at most 29.
    let fraction = word & 0xffff_ffff;
    (halvings.min(28) * LN2_MILLI + ((LN2_MILLI * fraction) >> 32)).min(20_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_are_independent_and_repeatable() {
        let word = |label, node, inc, counter| RandomStream::new(7, label, node, inc, counter).word();
        assert_eq!(word("a", 1, 1, 0), word("a", 1, 1, 0));
        let others = [word("b", 1, 1, 0), word("a", 2, 1, 0), word("a", 1, 2, 0), word("a", 1, 1, 1)];
        assert!(others.iter().all(|other| *other != word("a", 1, 1, 0)));
    }

    #[test]
    fn the_exponential_has_its_mean() {
        let mut stream = RandomStream::new(1, "test", 0, 0, 0);
        let latency = Latency::Exponential { min_ns: 0, mean_ns: 1000 };
        let mean = (0..20_000).map(|_| latency.draw(&mut stream)).sum::<u64>() / 20_000;
        assert!((900..1150).contains(&mean), "mean {mean}");
    }
}
