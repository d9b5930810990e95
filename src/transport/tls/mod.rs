//! TLS under any [`Net`](crate::runtime::Net): [`SecureNet`] opens plain and encrypted connections, and the scheme
//! of the address decides which.
//!
//! Handshakes take their randomness and time from the runtime, so a simulated handshake with Ed25519 certificates is
//! the same in each run of a seed. The files with certificates are read again for each handshake, as in etcd.
//!
//! - `settings`: what the flags say.
//! - `x509`: certificates, their chains, and revocation lists.
//! - `provider`: cipher suites, key exchange, randomness and time.
//! - `verify`, `any_host`, `address`, `revocations`: who is accepted.
//! - `files`, `endpoint`: files become configurations of rustls.
//! - `handshake`, `client_hello`, `server_name`, `stream`, `net`: connections.
//! - `self_signed`, `expiry`: automatic certificates, and warnings before certificates expire.
//!
//! rustls runs on aws-lc-rs, because ring lacks P-521, the curve of etcd's generated certificates.

mod address;
mod any_host;
mod client_hello;
mod endpoint;
mod expiry;
mod files;
mod handshake;
mod net;
mod provider;
mod revocations;
mod self_signed;
mod server_name;
mod settings;
mod stream;
#[cfg(test)]
mod tests;
mod verify;
mod x509;

#[cfg(mutants)]
pub use expiry::expiry_of;
pub use expiry::report_expiry;
pub(crate) use expiry::{expiries, file_conditions};
pub(crate) use net::server_name;
pub use net::{SecureListener, SecureNet};
pub use provider::{check_cipher_suite, is_insecure_suite, version_of_suite};
pub use self_signed::self_signed;
pub use settings::{CertificateFiles, FileFlag, TlsSettings, TlsVersion};
pub use stream::SecureStream;
pub(crate) use x509::{first_block, public_key_of};
