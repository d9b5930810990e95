//! The hash function of the state's digest.
//!
//! It is our own and not cryptographic: two lanes of multiply and mix. Members of different builds compare digests, so
//! it must never change.

use super::Digest;

const SEEDS: [u64; 2] = [0x9e37_79b9_7f4a_7c15, 0xc2b2_ae3d_27d4_eb4f];
const FACTORS: [u64; 2] = [0xff51_afd7_ed55_8ccd, 0xd6e8_feb8_6659_fd93];

/// The type of a hashed value. Part of the hash, so that equal bytes of different types differ.
#[derive(Clone, Copy)]
#[repr(u64)]
pub(crate) enum Subject {
    Record = 1,
    Lease = 2,
    Member = 3,
    Event = 4,
    Compaction = 5,
    State = 6,
    Retry = 7,
    User = 8,
    Role = 9,
    Auth = 10,
    RemovedMember = 11,
    Alarm = 12,
    Downgrade = 13,
    V2Node = 14,
    V2Event = 15,
    V2User = 16,
    V2Role = 17,
    V2Store = 18,
    Safeguards = 19,
    Write = 20,
    Membership = 21,
    Permission = 22,
    Quota = 23,
    UserLimits = 24,
    LeaseOwner = 25,
}

/// Hashes a sequence of numbers and byte strings.
pub(crate) struct Hasher([u64; 2]);

impl Hasher {
    pub fn new(subject: Subject) -> Self {
        let mut hasher = Hasher(SEEDS);
        hasher.word(subject as u64);
        hasher
    }

    pub fn word(&mut self, word: u64) {
        for (lane, factor) in self.0.iter_mut().zip(FACTORS) {
            let mixed = (*lane ^ word).wrapping_mul(factor);
            *lane = mixed ^ (mixed >> 29);
            *lane = lane.rotate_left(23);
        }
    }

    pub fn number(&mut self, number: i64) {
        self.word(number.cast_unsigned());
    }

    /// The length comes first, so that two sequences of strings never have the same words.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.word(bytes.len() as u64);
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.word(u64::from_le_bytes(*word));
        }
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        self.word(u64::from_le_bytes(last));
    }

    pub fn finish(mut self) -> Digest {
        self.word(SEEDS[1]);
        self.word(SEEDS[0]);
        u128::from(self.0[0]) << 64 | u128::from(self.0[1])
    }

    pub fn digest(&mut self, digest: Digest) {
        self.word((digest >> 64) as u64);
        self.word(digest as u64);
    }
}
