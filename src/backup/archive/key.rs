//! The key that encrypts a backup.
//!
//! Each object has a key of its own, derived from the backup's key and random bytes in the object. So the number of
//! objects has no bound. The name is authenticated, so that no object can take another one's place.
//!
//! An encrypted object is a frame of kind 20 with 32 random bytes, followed by the AES-256-GCM ciphertext. The key is
//! derived with HKDF-SHA256, using those bytes as salt and `etched backup` as info. The nonce is zero.

use std::fmt;
use std::io;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Prk, Salt};
use aws_lc_rs::hmac;
use data_encoding::HEXLOWER_PERMISSIVE;

use crate::store::codec::frame::{self, Kind};
use crate::types::KeyId;

/// Random bytes in each object.
pub const SALT_BYTES: usize = 32;

/// A key of 256 bits.
#[derive(Clone, PartialEq, Eq)]
pub struct BackupKey([u8; 32]);

impl fmt::Debug for BackupKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackupKey")
    }
}

fn error(text: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text.to_owned())
}

impl BackupKey {
    /// Reads a key file: 64 hexadecimal digits.
    pub fn parse(text: &str) -> Option<BackupKey> {
        let key = HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).ok()?;
        key.try_into().ok().map(BackupKey)
    }

    /// What members and messages know the key by: the first bytes of an HMAC with it.
    pub fn id(&self) -> KeyId {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), b"etched backup key id");
        KeyId(u64::from_be_bytes(*tag.as_ref().first_chunk().expect("a tag has 32 bytes")))
    }

    fn object_key(&self, salt: &[u8]) -> io::Result<LessSafeKey> {
        let secret: Prk = Salt::new(HKDF_SHA256, salt).extract(&self.0);
        let purpose: [&[u8]; 1] = [b"etched backup"];
        let key = secret.expand(&purpose, &AES_256_GCM).map_err(|_| error("cannot derive a key"))?;
        Ok(LessSafeKey::new(UnboundKey::from(key)))
    }

    /// Encrypts the object `name`. `salt` is random.
    pub fn encrypt(&self, name: &str, salt: [u8; SALT_BYTES], content: &[u8]) -> io::Result<Vec<u8>> {
        let mut buffer = frame::begin(Kind::ArchivedSecret);
        buffer.reserve(SALT_BYTES + content.len() + AES_256_GCM.tag_len());
        buffer.extend_from_slice(&salt);
        let start = buffer.len();
        buffer.extend_from_slice(content);
        // No key is used twice, so the nonce may be the same.
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        let sealed = self.object_key(&salt)?.seal_in_place_separate_tag(
            nonce,
            Aad::from(name.as_bytes()),
            &mut buffer[start..],
        );
        let tag = sealed.map_err(|_| error("it cannot be encrypted"))?;
        buffer.extend_from_slice(tag.as_ref());
        Ok(frame::finish(buffer))
    }

    /// Decrypts the object `name`.
    pub fn decrypt(&self, name: &str, object: &[u8]) -> io::Result<Vec<u8>> {
        let sealed = frame::expect("encrypted object", Kind::ArchivedSecret, object);
        let sealed = sealed.map_err(|reason| error(&reason.to_string()))?;
        let (salt, sealed) = sealed.split_at_checked(SALT_BYTES).ok_or_else(|| error("it is truncated"))?;
        let mut content = sealed.to_vec();
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        let opened = self.object_key(salt)?.open_in_place(nonce, Aad::from(name.as_bytes()), &mut content);
        let length = opened.map_err(|_| error("it is encrypted with a different key"))?.len();
        content.truncate(length);
        Ok(content)
    }
}

/// Whether an object is encrypted.
pub fn is_encrypted(object: &[u8]) -> bool {
    frame::head(object).is_ok_and(|head| head.kind == Kind::ArchivedSecret)
}

/// Whether an object is encrypted and has a valid checksum, so that the right key would open it.
pub fn is_sealed(object: &[u8]) -> bool {
    frame::expect("encrypted object", Kind::ArchivedSecret, object).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_encrypted() {
        let key = BackupKey::parse(&format!(" {}\n", "0f".repeat(32))).expect("a key");
        assert_eq!(key, BackupKey([15; 32]));
        let object = key.encrypt("a", [1; SALT_BYTES], b"secret text").expect("encrypted");
        assert!(is_encrypted(&object) && !object.windows(6).any(|bytes| bytes == b"secret"));
        assert_eq!(key.decrypt("a", &object).expect("decrypted"), b"secret text");
        assert!(key.decrypt("b", &object).is_err(), "another name");
        assert!(BackupKey([0; 32]).decrypt("a", &object).is_err(), "another key");
        for bit in (0..object.len() * 8).step_by(5) {
            let mut damaged = object.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(key.decrypt("a", &damaged).is_err(), "bit {bit}");
        }
        assert_eq!(BackupKey::parse("0f"), None);
        assert_eq!(BackupKey::parse(&"0g".repeat(32)), None);
    }
}
