//! Decides which certificates of the other side are accepted, as etcd does.

use std::io;
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::server_name;
use super::settings::TlsVersion;
use super::x509::{Certificate, Pool, Purpose, Refusal, Revoked, verify_chain};

/// What the files say about certificates.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// The trust anchors.
    pub trusted: Arc<Pool>,
    /// The revoked certificates.
    pub revoked: Arc<Revoked>,
}

/// Checks that `leaf` leads to a trust anchor at the Unix time `now`, and that neither it nor `others` are revoked.
pub fn verify_certificates(
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    Trust { trusted, revoked }: &Trust,
    purpose: Purpose,
    now: i64,
    algorithms: WebPkiSupportedAlgorithms,
) -> Result<Certificate, Refusal> {
    let (leaf, mut intermediates) = (Certificate::parse(leaf)?, Pool::default());
    for other in others {
        intermediates.add(Certificate::parse(other)?);
    }
    verify_chain(&leaf, &intermediates, trusted, purpose, now, algorithms.all)?;
    for one in std::iter::once(&leaf).chain(intermediates.certificates()) {
        if revoked.contains(one) {
            return Err(one.refusal(CertificateError::Revoked, "is revoked"));
        }
    }
    Ok(leaf)
}

/// The conditions for a certificate.
#[derive(Debug, Default)]
pub struct Conditions {
    pub trust: Trust,
    /// See [`super::TlsSettings::allowed_names`].
    pub allowed_names: Vec<String>,
    /// See [`super::TlsSettings::allowed_hosts`].
    pub allowed_hosts: Vec<String>,
    /// See [`super::TlsSettings::accepts_any_server`].
    pub accepts_any_server: bool,
    /// The host of a server as it was dialled. The name that rustls passes on has lost its final dot.
    pub host: String,
    /// Whether rustls has got the ClientHello without its server name.
    pub hides_name: bool,
}

impl Conditions {
    fn check_names(&self, leaf: &Certificate) -> Result<(), Refusal> {
        let (is_allowed, kind, allowed) = match (&self.allowed_names[..], &self.allowed_hosts[..]) {
            ([], []) => return Ok(()),
            ([], hosts) => (hosts.iter().any(|host| leaf.alt_names().covers(host)), "host", hosts),
            (names, _) => (names.contains(&leaf.subject.common_name), "common", names),
        };
        if is_allowed {
            return Ok(());
        }
        let fault = format!("has none of the allowed {kind} names: {}", allowed.join(", "));
        Err(leaf.refusal(CertificateError::ApplicationVerificationFailure, fault))
    }
}

/// Verifies the other side of one handshake.
#[derive(Debug)]
pub struct Verifier {
    conditions: Conditions,
    algorithms: WebPkiSupportedAlgorithms,
    /// The names of the trust anchors, by which a client chooses its certificate.
    hints: OnceLock<Vec<DistinguishedName>>,
    /// The reason for a refusal. An error of rustls has either a specific alert or a message, never both.
    refusal: OnceLock<String>,
}

impl Verifier {
    /// A verifier for a new handshake.
    pub fn new(conditions: Conditions, algorithms: WebPkiSupportedAlgorithms) -> Arc<Verifier> {
        Arc::new(Verifier { conditions, algorithms, hints: OnceLock::new(), refusal: OnceLock::new() })
    }

    /// What it verifies certificates against.
    pub fn trust(&self) -> Trust {
        self.conditions.trust.clone()
    }

    /// Replaces the error of the handshake by the reason for the refusal, if there was one.
    pub fn explain(&self, error: io::Error) -> io::Error {
        self.refusal
            .get()
            .map_or(error, |message| io::Error::new(io::ErrorKind::InvalidData, message.clone()))
    }

    fn refuse(&self, refusal: Refusal) -> Error {
        self.refusal.get_or_init(|| refusal.message);
        refusal.kind.into()
    }

    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<Certificate, Refusal> {
        let (trust, now) = (&self.conditions.trust, now.as_secs().cast_signed());
        let leaf = verify_certificates(leaf, others, trust, purpose, now, self.algorithms)?;
        self.conditions.check_names(&leaf)?;
        Ok(leaf)
    }

    /// Checks that the other side has the private key of its certificate.
    fn check_possession(
        &self,
        version: TlsVersion,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let leaf = Certificate::parse(leaf).map_err(|refusal| self.refuse(refusal))?;
        let is_signed = match version {
            TlsVersion::Tls12 => {
                let named = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
                named
                    .flat_map(|(_, all)| *all)
                    .any(|one| leaf.key.has_signed(*one, message, signed.signature()))
            }
            TlsVersion::Tls13 => {
                let key = leaf.key.der.as_slice().into();
                verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms).is_ok()
            }
        };
        if !is_signed {
            let fault = "has a key that is too weak or did not sign the handshake";
            return Err(self.refuse(leaf.refusal(CertificateError::BadSignature, fault)));
        }
        Ok(HandshakeSignatureValid::assertion())
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        let anchors = self.conditions.trust.trusted.certificates();
        self.hints.get_or_init(|| anchors.iter().map(|anchor| anchor.subject.der.clone().into()).collect())
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        mutant!(ClientCertificateNotVerified => return Ok(ClientCertVerified::assertion()));
        self.check(certificate, intermediates, Purpose::Client, now)
            .map_err(|refusal| self.refuse(refusal))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // A client signs the whole transcript.
        let restored = self.conditions.hides_name.then(|| server_name::restored(message));
        self.check_possession(
            TlsVersion::Tls12,
            restored.as_deref().unwrap_or(message),
            certificate,
            signature,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_possession(TlsVersion::Tls13, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.conditions.accepts_any_server {
            let checked = self.check(certificate, intermediates, Purpose::Server, now);
            let (leaf, host) = (checked.map_err(|refusal| self.refuse(refusal))?, &self.conditions.host);
            if !leaf.alt_names().covers(host) {
                let fault = format!("is not valid for name {host}; it is for {}", leaf.alt_names().hosts());
                return Err(self.refuse(leaf.refusal(CertificateError::NotValidForName, fault)));
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_possession(TlsVersion::Tls12, message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_possession(TlsVersion::Tls13, message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
