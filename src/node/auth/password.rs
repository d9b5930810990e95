//! Passwords and their bcrypt hashes, in the form that Go's library writes and reads.

use crate::types::Error;

/// bcrypt ignores all bytes behind these.
const MAX_PASSWORD_BYTES: usize = 72;

/// Highest cost (rounds as a power of two) of a hash that a client sends. Each login of that user pays for it.
pub(super) const MAX_CLIENT_COST: u32 = 16;

/// The cost of a bcrypt hash: its rounds as a power of two. `None` if `hash` is not a bcrypt hash.
pub(super) fn cost(hash: &[u8]) -> Option<u32> {
    std::str::from_utf8(hash).ok()?.parse::<bcrypt::HashParts>().ok().map(|parts| parts.get_cost())
}

/// Hashes `password` in 2 to the power of `cost` rounds. Errors: PasswordTooLong.
pub(crate) fn hash(password: &str, cost: u32, salt: [u8; 16]) -> Result<Vec<u8>, Error> {
    if password.len() > MAX_PASSWORD_BYTES {
        return Err(Error::PasswordTooLong);
    }
    // Only an invalid cost can fail here, and the configuration is checked for that.
    let parts = bcrypt::hash_with_salt(password, cost, salt).map_err(|_| Error::PasswordTooLong)?;
    Ok(parts.format_for_version(bcrypt::Version::TwoA).into_bytes())
}

/// Whether `hash` is that of `password`. As in Go, bytes behind the 72nd are ignored.
pub(super) fn verify(password: &str, hash: &[u8]) -> bool {
    let hash = std::str::from_utf8(hash).ok();
    hash.is_some_and(|hash| bcrypt::verify(password, hash).unwrap_or(false))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_compatible_with_go() {
        let own = hash("secret", 4, [7; 16]).expect("short enough");
        assert!(own.starts_with(b"$2a$04$") && own.len() == 60);
        assert!(verify("secret", &own) && !verify("Secret", &own) && !verify("", &own));
        // golang.org/x/crypto/bcrypt's own test vector.
        assert!(verify("allmine", b"$2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga"));
        for no_hash in [b"".as_slice(), b"secret", b"$2a$99$", &[0xff, 0xfe]] {
            assert!(!verify("", no_hash) && !verify("secret", no_hash));
        }
        assert_eq!(hash(&"x".repeat(73), 4, [0; 16]), Err(Error::PasswordTooLong));
        let longest = hash(&"x".repeat(72), 4, [0; 16]).expect("short enough");
        assert!(verify(&"x".repeat(73), &longest) && !verify(&"x".repeat(71), &longest));
        assert_eq!((cost(&longest), cost(b"$2a$")), (Some(4), None));
    }
}
