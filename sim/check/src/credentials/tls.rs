//! The other end of a member's TLS connections. It presents whatever it is given, and accepts anything.

use std::io;
use std::sync::Arc;

use aws_lc_rs::agreement::{self, PrivateKey, PublicKey, UnparsedPublicKey, X25519};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, GetRandomFailed, SecureRandom, SharedSecret, SupportedKxGroup,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{
    CipherSuite, ClientConfig, ClientConnection, DigitallySignedStruct, DistinguishedName, Error, NamedGroup,
    ServerConfig, SignatureScheme,
};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::certificate::{Identity, Usage};
use super::port_in_name::{self, Renaming, STAND_IN, renamed};

/// A suite of TLS 1.3, and those of TLS 1.2 that work with Ed25519.
pub const SUITES: [CipherSuite; 4] = [
    CipherSuite::TLS13_AES_128_GCM_SHA256,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
];

/// Runs a handshake with only this suite, and so with only its version. A server needs an identity. With
/// `names_port`, the server name that a client sends has a port.
pub async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    usage: Usage,
    suite: CipherSuite,
    names_port: bool,
    identity: Option<Identity>,
) -> io::Result<TlsStream<S>> {
    let standard = rustls::crypto::aws_lc_rs::default_provider();
    let mut provider = CryptoProvider { kx_groups: vec![&Constant], secure_random: &Constant, ..standard };
    provider.cipher_suites = port_in_name::SUITES.iter().copied().filter(|it| it.suite() == suite).collect();
    let versions = [provider.cipher_suites[0].version()];
    let resolver = identity.map(|Identity { chain, key }| {
        let key = provider.key_provider.load_private_key(PrivateKeyDer::Pkcs8(key.into())).expect("a key");
        let chain = chain.into_iter().map(Into::into).collect();
        Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, Arc::new(Renaming(key)))))
    });
    if usage == Usage::Server {
        let builder = ServerConfig::builder_with_provider(provider.into()).with_protocol_versions(&versions);
        let builder = builder.expect("a suite").with_client_cert_verifier(Arc::new(AcceptAll));
        let config = builder.with_cert_resolver(resolver.expect("a certificate"));
        return Ok(TlsAcceptor::from(Arc::new(config)).accept(stream).await?.into());
    }
    let builder = ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(&versions);
    let builder = builder.expect("a suite").dangerous().with_custom_certificate_verifier(Arc::new(AcceptAll));
    let mut config = match resolver {
        Some(resolver) => builder.with_client_cert_resolver(resolver),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"http/1.1".to_vec(), b"h2".to_vec()];
    let name = ServerName::try_from(if names_port { STAND_IN } else { "member" }).expect("a name");
    let (config, mut hello) = (Arc::new(config), Vec::new());
    let mut session = ClientConnection::new(config.clone(), name.clone()).expect("a client");
    session.write_tls(&mut hello)?;
    // The first record arrives in pieces, the first of which ends inside its head.
    for piece in [&hello[..3], &renamed(&hello)[3..]] {
        stream.write_all(piece).await?;
    }
    Ok(TlsConnector::from(config).connect_with(name, stream, |new| *new = session).await?.into())
}

/// Whether the error is a failed handshake, and not a broken connection.
pub fn is_rejection(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<Error>())
}

/// Randomness and a key exchange that are always the same.
#[derive(Debug)]
struct Constant;

impl SecureRandom for Constant {
    fn fill(&self, buffer: &mut [u8]) -> Result<(), GetRandomFailed> {
        buffer.fill(7);
        Ok(())
    }
}

impl SupportedKxGroup for Constant {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let key = PrivateKey::from_private_key(&X25519, &[7; 32]).expect("a key");
        Ok(Box::new(KeyExchange(key.compute_public_key().expect("a key"), key)))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

struct KeyExchange(PublicKey, PrivateKey);

impl ActiveKeyExchange for KeyExchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let peer = UnparsedPublicKey::new(&X25519, peer);
        agreement::agree(&self.1, peer, Error::DecryptError, |secret| Ok(SharedSecret::from(secret)))
    }

    fn pub_key(&self) -> &[u8] {
        self.0.as_ref()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

#[derive(Debug)]
struct AcceptAll;

/// The methods that the verifiers of both ends share.
macro_rules! accept_signatures {
    ($($method:ident),*) => {
        $(fn $method(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Ok(HandshakeSignatureValid::assertion())
        })*

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }
    };
}

impl ServerCertVerifier for AcceptAll {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    accept_signatures!(verify_tls12_signature, verify_tls13_signature);
}

impl ClientCertVerifier for AcceptAll {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    accept_signatures!(verify_tls12_signature, verify_tls13_signature);
}
