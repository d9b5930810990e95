//! What clients, peers and buckets have in common above a socket: TLS and plain HTTP.

pub(crate) mod pages;
pub mod tls;
