//! The passwords that have matched their hashes. Every v2 request has a password, and after a restart all v3 clients log
//! in at once, so most would otherwise wait for bcrypt to repeat itself. Wrong passwords always cost a hash.

use std::collections::BTreeMap;
use std::sync::Mutex;

use aws_lc_rs::hmac;
use rand_chacha::rand_core::Rng;

use super::password;
use crate::runtime::lock;

/// Beyond this, all are forgotten.
const MAX_PASSWORDS: usize = 1024;

pub(super) struct Verified {
    /// Exists only in this process.
    key: hmac::Key,
    /// By the bcrypt hash, which changes with the password.
    tags: Mutex<BTreeMap<Vec<u8>, hmac::Tag>>,
}

impl Verified {
    pub fn new(mut random: impl Rng) -> Verified {
        let mut secret = [0; 32];
        random.fill_bytes(&mut secret);
        Verified { key: hmac::Key::new(hmac::HMAC_SHA256, &secret), tags: Mutex::default() }
    }

    /// Whether `hash` is that of `password`. Blocks.
    pub fn verify(&self, password: &str, hash: Vec<u8>) -> bool {
        let (salted, known) = ([&hash, password.as_bytes()].concat(), lock(&self.tags).get(&hash).copied());
        if known.is_some_and(|tag| hmac::verify(&self.key, &salted, tag.as_ref()).is_ok()) {
            return true;
        }
        let is_right = password::verify(password, &hash);
        if is_right {
            let mut tags = lock(&self.tags);
            if tags.len() >= knob!(MAX_PASSWORDS, 2) {
                tags.clear();
            }
            tags.insert(hash, hmac::sign(&self.key, &salted));
        }
        is_right
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::SeedableRng;

    use super::*;

    #[test]
    fn a_known_password_matches_only_its_own_hash() {
        let verified = Verified::new(ChaCha8Rng::seed_from_u64(1));
        let [old, new] = ["old", "new"].map(|it| password::hash(it, 4, [7; 16]).unwrap());
        for _ in 0..2 {
            assert!(verified.verify("old", old.clone()));
            assert!(!verified.verify("new", old.clone()) && !verified.verify("old", new.clone()));
            assert_eq!(lock(&verified.tags).len(), 1);
        }
    }
}
