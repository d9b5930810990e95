//! Decides which certificates of the other side are accepted, as etcd does.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::certificate::Certificate;
use super::version_1::Version1;

/// The conditions for a certificate, beyond its chain to a trusted authority.
#[derive(Debug, Default)]
pub struct Conditions {
    /// The certificates of the trusted authorities.
    pub trusted: Vec<CertificateDer<'static>>,
    /// Serial numbers of revoked certificates.
    pub revoked: BTreeSet<Vec<u8>>,
    /// See [`super::TlsSettings::allowed_names`].
    pub allowed_names: Vec<String>,
    /// See [`super::TlsSettings::allowed_hosts`].
    pub allowed_hosts: Vec<String>,
}

impl Conditions {
    /// Checks a certificate whose chain has the result `chain`.
    fn check(
        &self,
        chain: Result<(), Error>,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        chain.or_else(|error| if self.is_trusted_itself(certificate, now) { Ok(()) } else { Err(error) })?;
        for one in std::iter::once(certificate).chain(intermediates).filter(|_| !self.revoked.is_empty()) {
            let parsed = Certificate::parse(one).ok_or(CertificateError::BadEncoding)?;
            if self.revoked.contains(&parsed.serial) && !mutant!(RevokedCertificateAccepted) {
                return Err(CertificateError::Revoked.into());
            }
        }
        let is_allowed = match (&self.allowed_names[..], &self.allowed_hosts[..]) {
            ([], []) => true,
            ([], hosts) => hosts.iter().any(|host| is_valid_for(certificate, host)),
            (names, _) => {
                Certificate::parse(certificate).is_some_and(|parsed| names.contains(&parsed.common_name))
            }
        };
        if is_allowed || mutant!(CertificateNameIgnored) {
            Ok(())
        } else {
            Err(CertificateError::ApplicationVerificationFailure.into())
        }
    }

    /// Whether the certificate is one of the trusted ones. rustls refuses it if it may also sign others, as etcd's
    /// automatic certificates may; Go does not.
    fn is_trusted_itself(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        self.trusted.iter().any(|trusted| trusted == certificate)
            && Certificate::parse(certificate)
                .is_some_and(|parsed| (parsed.validity.0..=parsed.validity.1).contains(&now))
    }
}

/// Whether the certificate is valid for `host`, a DNS name or an IP address.
pub fn is_valid_for(certificate: &CertificateDer<'_>, host: &str) -> bool {
    let parsed = ParsedCertificate::try_from(certificate);
    let name = ServerName::try_from(host);
    parsed.is_ok_and(|parsed| name.is_ok_and(|name| verify_server_name(&parsed, &name).is_ok()))
}

/// Verifies the certificates of clients, or of servers. `V` verifies the chain.
#[derive(Debug)]
pub struct Verifier<V: ?Sized> {
    /// `None` accepts every server.
    pub chain: Option<Arc<V>>,
    pub conditions: Conditions,
    pub provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for Verifier<dyn ClientCertVerifier> {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.as_ref().map_or(&[], |chain| chain.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        mutant!(ClientCertificateNotVerified => return Ok(ClientCertVerified::assertion()));
        let chain = self.chain.as_ref().ok_or(CertificateError::UnknownIssuer)?;
        let algorithms = &self.provider.signature_verification_algorithms;
        let verified = match Version1::parse(certificate) {
            Some(old) => old.verify(&self.conditions.trusted, now.as_secs().cast_signed(), algorithms),
            None => chain.verify_client_cert(certificate, intermediates, now).map(drop),
        };
        self.conditions.check(verified, certificate, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        match Version1::parse(certificate) {
            Some(old) => old.verify_tls12(message, signature, algorithms),
            None => verify_tls12_signature(message, certificate, signature, algorithms),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        match Version1::parse(certificate) {
            Some(old) => old.verify_tls13(message, signature, algorithms),
            None => verify_tls13_signature(message, certificate, signature, algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for Verifier<dyn ServerCertVerifier> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(chain) = &self.chain {
            let verified = chain.verify_server_cert(certificate, intermediates, host, ocsp_response, now);
            self.conditions.check(verified.map(drop), certificate, intermediates, now)?;
            verify_server_name(&ParsedCertificate::try_from(certificate)?, host)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
