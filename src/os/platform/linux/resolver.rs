//! The name servers and search domains in resolv.conf(5).

use std::io;

use hickory_resolver::config::{ResolverConfig, ResolverOpts};
use hickory_resolver::system_conf::parse_resolv_conf;

const FILE: &str = "/etc/resolv.conf";

/// The file's content. A missing file counts as empty.
pub fn resolver_file() -> io::Result<Vec<u8>> {
    match std::fs::read(FILE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|error| io::Error::new(error.kind(), format!("cannot read {FILE}: {error}"))),
    }
}

/// The settings in the result of [`resolver_file`].
pub fn resolver_settings(file: &[u8]) -> io::Result<(ResolverConfig, ResolverOpts)> {
    // Without a name server the system asks this machine.
    let with_local = || parse_resolv_conf([file, b"\nnameserver 127.0.0.1\n"].concat());
    let parsed = parse_resolv_conf(file).or_else(|_| with_local());
    parsed.map_err(|error| io::Error::other(format!("{FILE}: {error}")))
}
