//! A decoded certificate, and the checks that need no other one.

use std::fmt;

use rustls::CertificateError;
use x509_parser::asn1_rs::{Any, Class};
use x509_parser::certificate::X509CertificateParser;
use x509_parser::nom::Parser;
use x509_parser::num_bigint::BigUint;
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Version;

use super::alt_names::AltNames;
use super::decode::{sequence, whole};
use super::extensions::{Extensions, Purpose};
use super::key::{PublicKey, Signature};
use super::name::Name;

/// Why a certificate is not accepted.
#[derive(Clone, Debug)]
pub struct Refusal {
    /// Selects the alert that the other side receives.
    pub kind: CertificateError,
    /// Names the certificate and the reason, for the log.
    pub message: String,
}

/// The fields of a certificate.
#[derive(Debug)]
pub struct Certificate {
    pub subject: Name,
    pub key: PublicKey,
    /// First and last second of its validity, since the Unix epoch.
    pub validity: (i64, i64),
    pub(super) der: Vec<u8>,
    pub(super) serial: BigUint,
    pub(super) issuer: Name,
    pub(super) signature: Signature,
    /// Whether it is of version 1 or 2, and has no extensions that keep it from being a CA.
    pub(super) predates_extensions: bool,
    pub(super) extensions: Extensions,
}

impl Certificate {
    /// Decodes DER. Errors: the certificate is malformed.
    pub fn parse(der: &[u8]) -> Result<Certificate, Refusal> {
        let kind = CertificateError::BadEncoding;
        let malformed = |part: &str| Refusal {
            kind: kind.clone(),
            message: format!("a certificate has a malformed {part}"),
        };
        let parsed = match X509CertificateParser::new().with_deep_parse_extensions(false).parse(der) {
            Ok(([], parsed)) => parsed,
            _ => return Err(malformed("encoding")),
        };
        let [_serial, algorithm, issuer, _validity, subject] =
            leading_fields(der).ok_or_else(|| malformed("encoding"))?;
        let mut certificate = Certificate {
            subject: Name::parse(&subject).ok_or_else(|| malformed("subject"))?,
            key: PublicKey::parse(&parsed.subject_pki).ok_or_else(|| malformed("public key"))?,
            validity: (parsed.validity.not_before.timestamp(), parsed.validity.not_after.timestamp()),
            der: der.to_vec(),
            serial: parsed.serial.clone(),
            issuer: Name::parse(&issuer).ok_or_else(|| malformed("issuer"))?,
            signature: Signature::parse(&parsed, &algorithm).ok_or_else(|| malformed("signature"))?,
            predates_extensions: parsed.version != X509Version::V3 && parsed.extensions().is_empty(),
            extensions: Extensions::default(),
        };
        if parsed.version.0 > X509Version::V3.0 {
            return Err(certificate.refusal(kind, "has the wrong X.509 version"));
        }
        if matches!(parsed.raw_serial(), [] | [0x80..=0xff, ..] | [0, 0..=0x7f, ..]) {
            return Err(certificate.refusal(kind, "has a negative or malformed serial number"));
        }
        certificate.extensions =
            Extensions::parse(parsed.extensions()).map_err(|fault| certificate.refusal(kind, fault))?;
        if parsed.version != X509Version::V3 {
            // Go ignores all extensions of such a certificate. Here they still restrict it, but grant nothing.
            certificate.extensions.alt_names = AltNames::default();
            certificate.predates_extensions |= std::mem::take(&mut certificate.extensions.is_ca);
        }
        Ok(certificate)
    }

    /// The subject alternative names.
    pub fn alt_names(&self) -> &AltNames {
        &self.extensions.alt_names
    }

    /// A refusal of this certificate. `fault` continues the sentence that begins with its name.
    pub fn refusal(&self, kind: CertificateError, fault: impl fmt::Display) -> Refusal {
        Refusal { kind, message: format!("{self} {fault}") }
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.subject.der == self.issuer.der
    }

    /// The checks for every certificate of a chain, at the Unix time `now`.
    pub(super) fn check(&self, purpose: Purpose, now: i64) -> Result<(), Refusal> {
        let date = |seconds| {
            ASN1Time::from_timestamp(seconds).map_or_else(|_| seconds.to_string(), |time| time.to_string())
        };
        let (first, last) = self.validity;
        let (kind, fault) = if let Some(id) = &self.extensions.unhandled_critical {
            (
                CertificateError::UnhandledCriticalExtension,
                format!("has the unsupported critical extension {id}"),
            )
        } else if now < first {
            (CertificateError::NotValidYet, format!("is not valid before {}", date(first)))
        } else if now > last {
            (CertificateError::Expired, format!("expired on {}", date(last)))
        } else if !self.extensions.allow(purpose) {
            (CertificateError::InvalidPurpose, format!("lacks the extended key usage {}", purpose.name()))
        } else {
            return Ok(());
        };
        Err(self.refusal(kind, fault))
    }
}

/// The first signed fields after the version, whole. The parser's own names end at an element that it cannot read.
fn leading_fields(der: &[u8]) -> Option<[Any<'_>; 5]> {
    let fields = sequence(sequence(&whole(der)?)?.first()?)?;
    let has_version = fields.first()?.class() == Class::ContextSpecific;
    fields[usize::from(has_version)..].first_chunk().cloned()
}

impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "certificate {} (serial 0x{:.64})", self.subject, self.serial.to_str_radix(16))
    }
}
