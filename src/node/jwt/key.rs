//! The keys that sign and verify tokens.

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ED25519, EcdsaKeyPair, Ed25519KeyPair, KeyPair, ParsedPublicKey, RsaKeyPair, RsaSignatureEncoding,
    VerificationAlgorithm,
};

use super::method::{Algorithm, SignMethod};
use crate::transport::tls::{first_block, public_key_of};

/// What signs and verifies tokens.
pub(super) enum Key {
    /// The same key for both.
    Shared(hmac::Key),
    /// Without a private key a member only verifies.
    Pair { private: Option<PrivateKey>, public: ParsedPublicKey },
}

/// The private half of a key pair.
pub(super) enum PrivateKey {
    Rsa(RsaKeyPair, &'static RsaSignatureEncoding),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

/// The reason why a file's content is not usable.
pub(super) enum KeyError {
    Public(String),
    Private(String),
}

impl Key {
    /// The key for `method` from the contents of the files.
    pub fn read(method: SignMethod, public: Option<&[u8]>, private: Option<&[u8]>) -> Result<Key, KeyError> {
        if let Algorithm::Hmac(algorithm) = method.algorithm {
            // The whole file, line breaks included, as in etcd.
            let secret = private.filter(|secret| !secret.is_empty());
            let secret = secret.ok_or_else(|| KeyError::Private("the file is empty".to_owned()))?;
            return Ok(Key::Shared(hmac::Key::new(algorithm, secret)));
        }
        let private = private.map(|pem| PrivateKey::read(method, pem)).transpose()?;
        let given = public.map(|pem| public_key(method, pem)).transpose()?;
        let derived = private.as_ref().map(|private| verifier(method, private.public_key()));
        let public = match (derived, given) {
            (None, None) => return Err(KeyError::Private("there is no key".to_owned())),
            (None, Some(given)) => given,
            (Some(derived), given) => {
                let derived = derived.ok_or_else(|| KeyError::Private(unsuitable(method)))?;
                let is_other = |given: ParsedPublicKey| match (given.as_der(), derived.as_der()) {
                    (Ok(given), Ok(derived)) => given.as_ref() != derived.as_ref(),
                    _ => true,
                };
                if given.is_some_and(is_other) {
                    return Err(KeyError::Public("this public key does not match priv-key".to_owned()));
                }
                derived
            }
        };
        Ok(Key::Pair { private, public })
    }

    /// The signature of `message`. `None` without a private key.
    pub fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        match self {
            Key::Shared(key) => Some(hmac::sign(key, message).as_ref().to_vec()),
            Key::Pair { private, .. } => private.as_ref()?.sign(message),
        }
    }

    /// Whether `signature` is one of `message`.
    pub fn is_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Key::Shared(key) => hmac::verify(key, message, signature).is_ok(),
            Key::Pair { public, .. } => public.verify_sig(message, signature).is_ok(),
        }
    }
}

impl PrivateKey {
    fn read(method: SignMethod, pem: &[u8]) -> Result<PrivateKey, KeyError> {
        let der =
            first_block(pem, |label| label.ends_with(b"PRIVATE KEY") && !label.starts_with(b"ENCRYPTED"));
        let der = der.ok_or_else(|| {
            KeyError::Private("the file contains no unencrypted PEM private key".to_owned())
        })?;
        let key = match method.algorithm {
            Algorithm::Rsa(encoding, _) => RsaKeyPair::from_pkcs8(&der)
                .or_else(|_| RsaKeyPair::from_der(&der))
                .map(|pair| PrivateKey::Rsa(pair, encoding)),
            Algorithm::Ecdsa(algorithm) => {
                EcdsaKeyPair::from_private_key_der(algorithm, &der).map(PrivateKey::Ecdsa)
            }
            Algorithm::EdDsa | Algorithm::Hmac(_) => {
                Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der).map(PrivateKey::Ed25519)
            }
        };
        key.map_err(|_| KeyError::Private(unsuitable(method)))
    }

    fn public_key(&self) -> &[u8] {
        match self {
            PrivateKey::Rsa(pair, _) => pair.public_key().as_ref(),
            PrivateKey::Ecdsa(pair) => pair.public_key().as_ref(),
            PrivateKey::Ed25519(pair) => pair.public_key().as_ref(),
        }
    }

    /// ECDSA and RSA-PSS sign with the library's own randomness.
    fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match self {
            PrivateKey::Rsa(pair, encoding) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(*encoding, &random, message, &mut signature).ok()?;
                Some(signature)
            }
            PrivateKey::Ecdsa(pair) => Some(pair.sign(&random, message).ok()?.as_ref().to_vec()),
            PrivateKey::Ed25519(pair) => Some(pair.sign(message).as_ref().to_vec()),
        }
    }
}

/// Reads a public key, or that of a certificate.
fn public_key(method: SignMethod, pem: &[u8]) -> Result<ParsedPublicKey, KeyError> {
    // As in Go, the content tells the format, and not the label.
    let der = first_block(pem, |label| label.ends_with(b"PUBLIC KEY") || label.ends_with(b"CERTIFICATE"));
    let der = der.map(|der| public_key_of(&der).unwrap_or(der));
    let der =
        der.ok_or_else(|| KeyError::Public("the file contains no PEM public key or certificate".to_owned()))?;
    verifier(method, &der).ok_or_else(|| KeyError::Public(unsuitable(method)))
}

fn verifier(method: SignMethod, public: &[u8]) -> Option<ParsedPublicKey> {
    let algorithm: &'static dyn VerificationAlgorithm = match method.algorithm {
        Algorithm::Rsa(_, parameters) => parameters,
        Algorithm::Ecdsa(algorithm) => algorithm.verification_algorithm(),
        Algorithm::EdDsa | Algorithm::Hmac(_) => &ED25519,
    };
    ParsedPublicKey::new(algorithm, public).ok()
}

fn unsuitable(method: SignMethod) -> String {
    let expected = match method.name {
        "ES256" => "a P-256 key",
        "ES384" => "a P-384 key",
        "ES512" => "a P-521 key",
        "EdDSA" => "an Ed25519 key",
        _ => "an RSA key of 2048 to 8192 bits",
    };
    format!("sign-method={} needs {expected}", method.name)
}
