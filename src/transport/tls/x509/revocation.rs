//! Files of revocation lists. As in etcd, only serial numbers count: not the issuer, signature or dates of a list.

use std::collections::{BTreeMap, BTreeSet};

use x509_parser::num_bigint::{BigInt, BigUint};
use x509_parser::parse_x509_crl;

use super::certificate::Certificate;
use super::pem::{Piece, next_piece};

/// Ends of the labels of PEM blocks that hold no revocation list.
const OTHER_LABELS: [&[u8]; 4] = [b"CERTIFICATE", b"REQUEST", b"KEY", b"PARAMETERS"];
/// Length of a full line in a PEM block.
const PEM_LINE: usize = 64;

/// The serial numbers in all lists of a file.
#[derive(Debug, Default)]
pub struct Revoked {
    serials: BTreeSet<BigUint>,
    /// By issuer: the Unix times at which its newest list was issued and is due to be replaced.
    terms: BTreeMap<String, (i64, Option<i64>)>,
}

impl Revoked {
    /// Reads lists in PEM and DER, in any mix and between text. Errors: there is none, or a part of the file could be a
    /// list and is not readable.
    pub fn read(file: &[u8]) -> Result<Revoked, String> {
        let (mut revoked, mut rest, mut lists) = (Revoked::default(), file, 0);
        loop {
            lists += revoked.take_lists(&mut rest);
            let offset = file.len() - rest.len();
            let is_understood = match next_piece(&mut rest) {
                None if lists > 0 => return Ok(revoked),
                None => return Err("the file contains no DER or PEM CRL".to_owned()),
                Some(Piece::Line(line)) => is_commentary(line),
                Some(Piece::Block { der: None, .. }) => false,
                Some(Piece::Block { label, der: Some(der) }) => {
                    let mut content = der.as_slice();
                    let found = revoked.take_lists(&mut content);
                    lists += found;
                    if found > 0 {
                        content.is_empty()
                    } else {
                        OTHER_LABELS.iter().any(|end| label.ends_with(end))
                    }
                }
            };
            if !is_understood {
                return Err(format!("no DER or PEM CRL found at byte {offset}; repair or remove that part"));
            }
        }
    }

    /// Removes the lists at the start of `der`, and returns their number.
    fn take_lists(&mut self, der: &mut &[u8]) -> usize {
        let mut count = 0;
        while let Ok((rest, list)) = parse_x509_crl(der) {
            for entry in list.iter_revoked_certificates() {
                // A negative number counts both as unsigned bytes and, as in etcd, by its magnitude.
                let (_, magnitude) = BigInt::from_signed_bytes_be(entry.raw_serial()).into_parts();
                self.serials.extend([entry.serial().clone(), magnitude]);
            }
            let term = (list.last_update().timestamp(), list.next_update().map(|time| time.timestamp()));
            let newest = self.terms.entry(list.issuer().to_string()).or_insert(term);
            *newest = term.max(*newest);
            (*der, count) = (rest, count + 1);
        }
        count
    }

    /// Each issuer whose newest list names a time for the next one, with that list's first and last second.
    pub fn validities(&self) -> impl Iterator<Item = (&str, (i64, i64))> {
        self.terms.iter().filter_map(|(issuer, (first, last))| Some((issuer.as_str(), (*first, (*last)?))))
    }

    /// Whether a list has the certificate's serial number.
    pub fn contains(&self, certificate: &Certificate) -> bool {
        self.serials.contains(&certificate.serial)
    }
}

/// Whether a line is text, and not what is left of a list in DER or PEM.
fn is_commentary(line: &[u8]) -> bool {
    // DER begins with the byte of '0' and a length.
    let is_der = matches!(line, [b'0'] | [b'0', 0x81..=0x84, ..]);
    let line = String::from_utf8_lossy(line.trim_ascii());
    let is_binary = is_der || line.chars().any(|one| one.is_ascii_control() && one != '\t');
    let has_marker = ["--BEGIN", "--END"].iter().any(|marker| line.contains(marker));
    let is_cut_marker = !line.is_empty() && "-----BEGIN".starts_with(&*line) && !line.ends_with('-');
    // Every list begins with this letter in base64.
    let is_base64 = line.starts_with('M')
        && line.len() >= PEM_LINE
        && line.chars().all(|one| one.is_ascii_alphanumeric() || "+/=".contains(one));
    !is_binary && (line.starts_with('#') || !(has_marker || is_cut_marker || is_base64))
}
