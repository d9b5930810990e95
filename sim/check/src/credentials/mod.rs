//! Certificates, TLS connections and signed tokens, made without the product's code. Whatever reaches the simulated
//! network is the same in each run of a seed.

pub mod certificate;
pub mod jwt;
mod port_in_name;
pub mod tls;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// A PEM block.
pub fn pem(label: &str, der: &[u8]) -> String {
    let lines: String = der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// The Ed25519 key with this name, in PKCS #8.
fn ed25519_key(name: &str) -> Vec<u8> {
    const HEAD: [u8; 16] = [0x30, 46, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 34, 4, 32];
    [&HEAD[..], digest(&SHA256, name.as_bytes()).as_ref()].concat()
}
