//! TLS under any [`Net`](crate::runtime::Net): [`SecureNet`] opens plain and encrypted connections, and the scheme
//! of the address decides which.
//!
//! Handshakes take their randomness and time from the runtime, so a simulated handshake with Ed25519 certificates is
//! the same in each run of a seed. The files with certificates are read again for each handshake, as in etcd.
//!
//! - `settings`: what the flags say.
//! - `der`, `certificate`: the fields of certificates and revocation lists that rustls does not show.
//! - `provider`: cipher suites, key exchange, randomness and time.
//! - `verify`, `address`: who is accepted.
//! - `endpoint`: files become configurations of rustls.
//! - `handshake`, `stream`, `net`: connections.
//! - `self_signed`, `expiry`: automatic certificates, and warnings before certificates expire.

mod address;
mod certificate;
mod der;
mod endpoint;
mod expiry;
mod handshake;
mod net;
mod provider;
mod self_signed;
mod settings;
mod stream;
#[cfg(test)]
mod tests;
mod verify;
mod version_1;

pub use expiry::{expiry_of, report_expiry};
pub use net::{SecureListener, SecureNet};
pub use provider::{check_cipher_suite, is_insecure_suite};
pub use self_signed::self_signed;
pub use settings::{CertificateFiles, FileFlag, TlsError, TlsSettings, TlsVersion};
pub use stream::SecureStream;
