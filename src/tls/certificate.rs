//! The fields of X.509 certificates and revocation lists that decide about users and members.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::der::{INTEGER, OCTET_STRING, OID, Reader, SEQUENCE, SET};

const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 29, 17];
/// Tags of fields of the certificate.
pub const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
/// Tags of alternative names.
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;

/// The fields of a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Certificate {
    /// Without leading zeros.
    pub serial: Vec<u8>,
    /// Empty without one.
    pub common_name: String,
    /// First and last second of its validity, since the Unix epoch.
    pub validity: (i64, i64),
    /// Alternative names that are DNS names.
    pub dns_names: Vec<String>,
    /// Alternative names that are IP addresses.
    pub addresses: Vec<IpAddr>,
}

fn serial(content: &[u8]) -> Vec<u8> {
    let zeros = content.iter().take_while(|byte| **byte == 0).count();
    content[zeros..].to_vec()
}

impl Certificate {
    /// Reads a certificate in DER. `None` if it is malformed.
    pub fn parse(der: &[u8]) -> Option<Certificate> {
        let mut fields = Reader::new(der).enter(SEQUENCE)?.enter(SEQUENCE)?;
        fields.optional(VERSION);
        let mut certificate = Certificate { serial: serial(fields.expect(INTEGER)?), ..Self::default() };
        let (_algorithm, _issuer) = (fields.expect(SEQUENCE)?, fields.expect(SEQUENCE)?);
        let mut validity = fields.enter(SEQUENCE)?;
        certificate.validity = (validity.time()?, validity.time()?);
        certificate.read_subject(fields.enter(SEQUENCE)?)?;
        let _public_key = fields.expect(SEQUENCE)?;
        while let Some((tag, content)) = fields.next() {
            if tag == EXTENSIONS {
                certificate.read_extensions(Reader::new(content).enter(SEQUENCE)?)?;
            }
        }
        Some(certificate)
    }

    /// As in Go, the last common name counts.
    fn read_subject(&mut self, mut subject: Reader<'_>) -> Option<()> {
        while let Some((SET, content)) = subject.next() {
            let mut attributes = Reader::new(content);
            while let Some((SEQUENCE, content)) = attributes.next() {
                let mut attribute = Reader::new(content);
                if attribute.expect(OID)? == COMMON_NAME {
                    let (_, value) = attribute.next()?;
                    self.common_name = std::str::from_utf8(value).ok()?.to_owned();
                }
            }
        }
        Some(())
    }

    fn read_extensions(&mut self, mut extensions: Reader<'_>) -> Option<()> {
        while let Some((SEQUENCE, content)) = extensions.next() {
            let mut extension = Reader::new(content);
            if extension.expect(OID)? != SUBJECT_ALT_NAME {
                continue;
            }
            // A boolean before the value tells whether the extension is critical.
            let value = std::iter::from_fn(|| extension.next()).find(|(tag, _)| *tag == OCTET_STRING)?.1;
            let mut names = Reader::new(value).enter(SEQUENCE)?;
            while let Some((tag, name)) = names.next() {
                match tag {
                    DNS_NAME => self.dns_names.push(String::from_utf8_lossy(name).into_owned()),
                    IP_ADDRESS => self.addresses.push(address(name)?),
                    _ => {}
                }
            }
        }
        Some(())
    }
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from),
        _ => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
    }
}

/// Reads the serial numbers in a revocation list in DER. `None` if it is malformed.
pub fn revoked_serials(der: &[u8]) -> Option<BTreeSet<Vec<u8>>> {
    let mut fields = Reader::new(der).enter(SEQUENCE)?.enter(SEQUENCE)?;
    fields.optional(INTEGER);
    let (_algorithm, _issuer) = (fields.expect(SEQUENCE)?, fields.expect(SEQUENCE)?);
    let _this_update = fields.time()?;
    if fields.tag().is_some_and(|tag| tag != SEQUENCE) {
        // The next update, or extensions of a list without entries.
        fields.next()?;
    }
    let mut revoked = BTreeSet::new();
    let mut entries = Reader::new(fields.optional(SEQUENCE).unwrap_or_default());
    while let Some((_, entry)) = entries.next() {
        revoked.insert(serial(Reader::new(entry).expect(INTEGER)?));
    }
    Some(revoked)
}
