//! The compression of `/metrics`, chosen as by Prometheus' library for Go.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use http::{HeaderMap, header};

/// Whether the client ranks gzip above plain text.
pub fn prefers_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    let (mut gzip, mut identity) = (0.0_f32, 0.0_f32);
    for coding in values.flat_map(|value| value.split(',')) {
        let (name, quality) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let quality = quality.trim().strip_prefix("q=").and_then(|it| it.parse().ok()).unwrap_or(0.0);
        for (offer, best) in [("gzip", &mut gzip), ("identity", &mut identity)] {
            if [offer, "*"].contains(&name.trim()) {
                *best = best.max(quality);
            }
        }
    }
    gzip > identity
}

pub fn gzip(page: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(2));
    encoder.write_all(page).and_then(|()| encoder.finish()).expect("a vector takes all bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_must_rank_first() {
        let prefers = |value: &str| {
            prefers_gzip(&HeaderMap::from_iter([(header::ACCEPT_ENCODING, value.parse().expect("a value"))]))
        };
        assert!(
            ["gzip", "deflate, gzip, br", "identity;q=0.5, gzip ; q=0.8", "gzip, *;q=0"]
                .into_iter()
                .all(prefers)
        );
        assert!(!["", "*", "br", "gzip;q=0", "gzip, identity", "gzip;q=x"].into_iter().any(prefers));
    }
}
