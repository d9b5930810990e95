//! The certificate of a member must be valid for the address that it connects from, as in etcd. A certificate without
//! alternative names is valid for all.

use std::io;
use std::net::SocketAddr;

use super::x509::Certificate;
use crate::runtime::Net;

/// Checks the certificate of a client at `address` (`ip:port`). Errors: InvalidData.
pub async fn check<N: Net>(net: &N, certificate: &Certificate, address: &str) -> io::Result<()> {
    let names = certificate.alt_names();
    let (addresses, dns_names) = (&names.addresses, &names.dns_names);
    let denied = || {
        let reason = format!("{certificate} is for {}, not for {address}", names.hosts());
        io::Error::new(io::ErrorKind::InvalidData, reason)
    };
    if addresses.is_empty() && dns_names.is_empty() {
        return Ok(());
    }
    let ip = address.parse::<SocketAddr>().map_err(|_| denied())?.ip().to_canonical();
    if names.has_address(ip) {
        return Ok(());
    }
    let own_names = if dns_names.is_empty() { Vec::new() } else { net.names(ip).await.unwrap_or_default() };
    if own_names.iter().any(|own| dns_names.iter().any(|name| is_covered(own.trim_end_matches('.'), name))) {
        return Ok(());
    }
    for name in dns_names.iter().filter(|name| !name.starts_with("*.")) {
        if net.addresses(name).await.is_ok_and(|found| found.contains(&ip)) {
            return Ok(());
        }
    }
    Err(denied())
}

/// Whether the name in a certificate covers `host`. As in etcd, a wildcard covers several labels.
fn is_covered(host: &str, name: &str) -> bool {
    match name.strip_prefix('*') {
        Some(suffix) if suffix.starts_with('.') => host.ends_with(suffix),
        _ => host == name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards() {
        assert!(is_covered("a.example.com", "*.example.com") && is_covered("a", "a"));
        assert!(
            !is_covered("example.com", "*.example.com") && !is_covered("a", "*") && !is_covered("b", "a")
        );
    }
}
