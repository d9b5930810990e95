//! Client certificates of X.509 version 1, which have no extensions. `openssl x509 -req` before OpenSSL 3.2 issues them
//! by default. etcd accepts them, and rustls cannot read them.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm};
use rustls::{CertificateError, DigitallySignedStruct, Error};

use super::certificate::VERSION;
use super::der::{BIT_STRING, INTEGER, Reader, SEQUENCE};

/// A certificate of version 1.
pub struct Version1<'a>(Fields<'a>);

/// The fields that certificates of all versions have.
struct Fields<'a> {
    /// Whether it has neither a version nor anything behind its key.
    is_version_1: bool,
    /// The bytes that the issuer has signed.
    signed: &'a [u8],
    algorithm: &'a [u8],
    signature: &'a [u8],
    issuer: &'a [u8],
    subject: &'a [u8],
    validity: (i64, i64),
    /// The key with its algorithm, in DER.
    key_info: &'a [u8],
}

impl<'a> Fields<'a> {
    fn parse(der: &'a [u8]) -> Option<Self> {
        let mut parts = Reader::new(der).enter(SEQUENCE)?;
        let (signed, algorithm, signature) = (parts.whole()?, parts.expect(SEQUENCE)?, bits(&mut parts)?);
        let mut fields = Reader::new(signed).enter(SEQUENCE)?;
        let (version, _serial) = (fields.optional(VERSION), fields.expect(INTEGER)?);
        fields.expect(SEQUENCE).filter(|signed_algorithm| *signed_algorithm == algorithm)?;
        let (issuer, mut times) = (fields.expect(SEQUENCE)?, fields.enter(SEQUENCE)?);
        let validity = (times.time()?, times.time()?);
        let (subject, key_info) = (fields.expect(SEQUENCE)?, fields.whole()?);
        let is_version_1 = version.is_none() && fields.tag().is_none();
        Some(Fields { is_version_1, signed, algorithm, signature, issuer, subject, validity, key_info })
    }

    /// Whether the key of this certificate has made `signature`.
    fn has_signed(
        &self,
        algorithm: &dyn SignatureVerificationAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        let Some(mut info) = Reader::new(self.key_info).enter(SEQUENCE) else { return false };
        info.expect(SEQUENCE) == Some(algorithm.public_key_alg_id().as_ref())
            && bits(&mut info).is_some_and(|key| algorithm.verify_signature(key, message, signature).is_ok())
    }
}

/// The next element, a string of whole bytes.
fn bits<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    reader.expect(BIT_STRING)?.strip_prefix(&[0])
}

impl<'a> Version1<'a> {
    /// `None` if the certificate is malformed or has another version.
    pub fn parse(der: &'a [u8]) -> Option<Self> {
        Fields::parse(der).filter(|fields| fields.is_version_1).map(Version1)
    }

    /// Errors: the certificate is not valid at the Unix time `now`, or none of `trusted` has issued it.
    pub fn verify(
        &self,
        trusted: &[CertificateDer<'_>],
        now: i64,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), Error> {
        let Fields { signed, algorithm, signature, issuer, validity, .. } = self.0;
        let is_issuer = |authority: Fields<'_>| {
            let mut named = algorithms.all.iter().filter(|one| one.signature_alg_id().as_ref() == algorithm);
            authority.subject == issuer && named.any(|one| authority.has_signed(*one, signed, signature))
        };
        if !trusted.iter().filter_map(|authority| Fields::parse(authority)).any(is_issuer) {
            Err(CertificateError::UnknownIssuer.into())
        } else if now < validity.0 {
            Err(CertificateError::NotValidYet.into())
        } else if now > validity.1 {
            Err(CertificateError::Expired.into())
        } else {
            Ok(())
        }
    }

    /// Verifies that the client of a TLS 1.2 handshake has the key.
    pub fn verify_tls12(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<HandshakeSignatureValid, Error> {
        let named = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        match named.flat_map(|(_, all)| *all).any(|one| self.0.has_signed(*one, message, signed.signature()))
        {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    /// The same for TLS 1.3.
    pub fn verify_tls13(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &self.0.key_info.into(), signed, algorithms)
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject;

    use super::*;

    #[test]
    fn only_an_unchanged_certificate_of_a_trusted_authority_is_valid() {
        let pem = CertificateDer::pem_slice_iter(include_bytes!("../../tests/data/version-1.pem"));
        let all: Vec<_> = pem.map(|one| one.expect("a certificate")).collect();
        let (client, authorities, namesake) = (&all[0], &all[1..], &all[2..]);
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        let is_valid = |der: &[u8], trusted, now| {
            Version1::parse(der).is_some_and(|parsed| parsed.verify(trusted, now, &algorithms).is_ok())
        };
        let (first, last) = Version1::parse(client).expect("version 1").0.validity;
        let at_times = [first - 1, first, last, last + 1].map(|now| is_valid(client, authorities, now));
        assert_eq!(at_times, [false, true, true, false]);
        assert!(!is_valid(client, namesake, first));
        assert!(Version1::parse(&authorities[0]).is_none(), "rustls verifies version 3");
        for at in 0..client.len() {
            let mut changed = client.to_vec();
            changed[at] ^= 1;
            assert!(!is_valid(&changed, authorities, first), "byte {at}");
        }
    }
}
