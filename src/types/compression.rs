//! Compression with zstd, which tables, snapshots between members and the continuous backup share.

use std::io;

/// The most that is compressed in one piece, and so the most that a file or a peer can make a decompression allocate.
pub(crate) const MAX_PLAIN_BYTES: usize = 8 << 20;

/// A level of zstd. On Kubernetes' data the higher one takes up to 1.5 times as long. It saves only 3 % of a pack, but up
/// to 15 % of a piece of the log, whose repetitions lie further apart.
#[derive(Clone, Copy)]
pub(crate) enum Effort {
    Fast = 1,
    Thorough = 3,
}

/// Compressed bytes that are not what they should be.
#[derive(Debug, thiserror::Error)]
#[error("the compressed data is corrupt: {0}")]
pub(crate) struct Corrupt(pub String);

impl From<Corrupt> for io::Error {
    fn from(corrupt: Corrupt) -> Self {
        io::Error::new(io::ErrorKind::InvalidData, corrupt)
    }
}

impl Corrupt {
    pub fn is_cause_of(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|cause| cause.is::<Corrupt>())
    }
}

/// Whether to compress `bytes`. Not if a sample looks encrypted, since an attempt would cost more than storing them.
pub(crate) fn is_compressible(bytes: &[u8]) -> bool {
    const SAMPLES: usize = 128;
    /// The number of different values among that many random bytes is 101 on average, with a standard deviation of 4.
    /// Text and protobuf have about 50.
    const RANDOM: std::ops::RangeInclusive<u32> = 86..=116;
    let mut seen = [0_u64; 4];
    for byte in bytes.iter().step_by((bytes.len() / SAMPLES).max(1)).take(SAMPLES) {
        seen[usize::from(byte / 64)] |= 1 << (byte % 64);
    }
    bytes.len() <= MAX_PLAIN_BYTES && !RANDOM.contains(&seen.iter().map(|bits| bits.count_ones()).sum())
}

pub(crate) fn compress(plain: &[u8], effort: Effort) -> Vec<u8> {
    assert!(plain.len() <= MAX_PLAIN_BYTES, "all that is compressed can be decompressed");
    zstd::bulk::compress(plain, effort as i32)
        .expect("the level is valid, and the output has room for any input")
}

/// Errors: also if the result would not have exactly `plain_bytes`, or those exceed [`MAX_PLAIN_BYTES`].
pub(crate) fn decompress(stored: &[u8], plain_bytes: usize) -> Result<Vec<u8>, Corrupt> {
    if plain_bytes > MAX_PLAIN_BYTES {
        return Err(Corrupt(format!("it claims {plain_bytes} bytes, but the limit is {MAX_PLAIN_BYTES}")));
    }
    match zstd::bulk::decompress(stored, plain_bytes) {
        Ok(plain) if plain.len() == plain_bytes => Ok(plain),
        Ok(plain) => Err(Corrupt(format!("it has {} bytes instead of {plain_bytes}", plain.len()))),
        Err(error) => Err(Corrupt(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn only_random_bytes_are_left_alone() {
        for length in [512, 4096, 100_000] {
            let mut random = vec![0; length];
            ChaCha8Rng::seed_from_u64(length as u64).fill_bytes(&mut random);
            assert!(!is_compressible(&random), "{length}");
            let letters: Vec<u8> = random.iter().map(|byte| b'0' + byte % 64).collect();
            assert!(is_compressible(&letters) && is_compressible(&vec![0; length]), "{length}");
        }
        assert!(is_compressible(&(0..=255).collect::<Vec<u8>>()), "more even than chance");
        assert!(!is_compressible(&vec![0; MAX_PLAIN_BYTES + 1]));
    }

    #[test]
    fn decompression_yields_the_claimed_length_or_nothing() {
        let stored = compress(&[7; 1000], Effort::Fast);
        assert_eq!(decompress(&stored, 1000).expect("intact"), [7; 1000]);
        for claimed in [0, 999, 1001, usize::MAX] {
            assert!(decompress(&stored, claimed).is_err(), "{claimed}");
        }
        let bomb = zstd::bulk::compress(&vec![0; MAX_PLAIN_BYTES + 1], 1).expect("it compresses");
        assert!(decompress(&bomb, MAX_PLAIN_BYTES + 1).is_err());
    }
}
