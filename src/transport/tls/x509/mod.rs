//! Certificates, accepted and refused as by Go's `crypto/x509`, and so by etcd. `x509-parser` decodes them and rustls'
//! algorithms verify signatures. The verifier of rustls does not fit: it reduces a trust anchor to a name and a key.
//!
//! - `pem`, `pool`, `revocation`: files of trusted certificates and of revocation lists.
//! - `decode`, `name`, `key`, `extensions`, `certificate`: the fields of a certificate.
//! - `chain`, `constraints`, `policy`: the path to a trust anchor and the limits that CAs put on it.
//! - `alt_names`: the hosts that a certificate is valid for.

mod alt_names;
mod certificate;
mod chain;
mod constraints;
mod decode;
mod extensions;
mod key;
mod name;
mod pem;
mod policy;
mod pool;
mod revocation;

pub use certificate::{Certificate, Refusal};
pub use chain::verify_chain;
pub use extensions::Purpose;
pub use pem::{blocks, first_block};
pub use pool::Pool;
pub use revocation::Revoked;

/// The SubjectPublicKeyInfo of a certificate.
pub fn public_key_of(certificate: &[u8]) -> Option<Vec<u8>> {
    Certificate::parse(certificate).ok().map(|certificate| certificate.key.der)
}
