//! rustls on the runtime's randomness and clock, with the cipher suites and versions of the flags.

use std::marker::PhantomData;
use std::time::Duration;

use ::aws_lc_rs::agreement::{self, PrivateKey, UnparsedPublicKey};
use rand_chacha::rand_core::Rng;
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, GetRandomFailed, SecureRandom, SharedSecret, SupportedKxGroup,
    aws_lc_rs,
};
use rustls::ffdhe_groups::FfdheGroup;
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;
use rustls::{Error, NamedGroup, PeerMisbehaved, SupportedCipherSuite, SupportedProtocolVersion, version};

use super::settings::{TlsSettings, TlsVersion};
use crate::runtime::Runtime;

/// Randomness, key exchange and clock of a runtime.
#[derive(Debug)]
pub struct FromRuntime<R>(pub PhantomData<R>);

impl<R: Runtime> SecureRandom for FromRuntime<R> {
    fn fill(&self, buffer: &mut [u8]) -> Result<(), GetRandomFailed> {
        R::rng("tls").fill_bytes(buffer);
        Ok(())
    }
}

impl<R: Runtime> TimeProvider for FromRuntime<R> {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(now::<R>().max(0).unsigned_abs())))
    }
}

/// The time of day in seconds since the Unix epoch.
pub fn now<R: Runtime>() -> i64 {
    i64::try_from(R::wall_time().0 / 1_000_000_000).unwrap_or(i64::MAX)
}

/// The group X25519. rustls' own one takes its keys from the operating system.
impl<R: Runtime> SupportedKxGroup for FromRuntime<R> {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let mut secret = [0; 32];
        self.fill(&mut secret)?;
        let key = PrivateKey::from_private_key(&agreement::X25519, &secret).map_err(|_| GetRandomFailed)?;
        let public = key.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(KeyExchange { key, public, group: NamedGroup::X25519 }))
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::X25519
    }
}

/// The group P-521, which Go has and rustls lacks.
#[derive(Debug)]
struct P521;

impl SupportedKxGroup for P521 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let key = PrivateKey::generate(&agreement::ECDH_P521).map_err(|_| GetRandomFailed)?;
        let public = key.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(KeyExchange { key, public, group: self.name() }))
    }

    fn ffdhe_group(&self) -> Option<FfdheGroup<'static>> {
        None
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct KeyExchange {
    group: NamedGroup,
    key: PrivateKey,
    public: agreement::PublicKey,
}

impl ActiveKeyExchange for KeyExchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let invalid = Error::from(PeerMisbehaved::InvalidKeyShare);
        let peer = UnparsedPublicKey::new(self.key.algorithm(), peer);
        agreement::agree(&self.key, peer, invalid, |secret| Ok(SharedSecret::from(secret)))
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.group
    }
}

/// The cryptography for these settings.
pub fn provider<R: Runtime>(settings: &TlsSettings) -> CryptoProvider {
    let standard = aws_lc_rs::default_provider();
    let chosen = &settings.cipher_suites;
    let limits_tls13 = chosen.iter().any(|name| version_of_suite(name) == Some(TlsVersion::Tls13));
    let is_chosen = |suite: &SupportedCipherSuite| {
        let is_limited = if suite.tls13().is_some() { limits_tls13 } else { !chosen.is_empty() };
        !is_limited || chosen.iter().any(|name| is_named(suite, name))
    };
    let mut groups: Vec<&'static dyn SupportedKxGroup> = vec![&FromRuntime::<R>(PhantomData)];
    groups.extend(standard.kx_groups.iter().filter(|group| group.name() != NamedGroup::X25519));
    groups.push(&P521);
    CryptoProvider {
        cipher_suites: standard.cipher_suites.iter().copied().filter(is_chosen).collect(),
        kx_groups: groups,
        secure_random: &FromRuntime::<R>(PhantomData),
        ..standard
    }
}

/// The cryptography of dialled connections. They offer no group with post-quantum security: a server would prefer it
/// to the runtime's key exchange.
pub fn client_provider<R: Runtime>(settings: &TlsSettings) -> CryptoProvider {
    let mut provider = provider::<R>(settings);
    provider.kx_groups.retain(|group| !group.name().post_quantum_secure());
    provider
}

/// `provider` for a client that prefers `groups` in this order. As in Go, only post-quantum security outranks its wish.
/// rustls would ask for a key of P-384 instead, which costs a round trip and is not drawn from the runtime.
pub fn for_client(provider: &CryptoProvider, groups: &[NamedGroup]) -> CryptoProvider {
    let mut provider = provider.clone();
    let is_offered = |name: &&NamedGroup| provider.kx_groups.iter().any(|group| group.name() == **name);
    if let Some(wish) = groups.iter().filter(|name| !name.post_quantum_secure()).find(is_offered) {
        provider.kx_groups.retain(|group| group.name() == *wish || group.name().post_quantum_secure());
    }
    provider
}

/// Whether Go calls the cipher suite `name`. etcd also accepts two older names.
fn is_named(suite: &SupportedCipherSuite, name: &str) -> bool {
    let own = format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
    own == name || name.ends_with("_CHACHA20_POLY1305") && own.strip_suffix("_SHA256") == Some(name)
}

/// Whether the cipher suite `name` lacks forward secrecy, or uses CBC or RC4.
pub fn is_insecure_suite(name: &str) -> bool {
    ["TLS_RSA_WITH_", "_CBC_SHA", "_RC4_128_SHA"].iter().any(|part| name.contains(part))
}

/// The version that the cipher suite `name` belongs to, if it is offered.
pub fn version_of_suite(name: &str) -> Option<TlsVersion> {
    let suite = aws_lc_rs::ALL_CIPHER_SUITES.iter().find(|suite| is_named(suite, name))?;
    Some(if suite.tls13().is_some() { TlsVersion::Tls13 } else { TlsVersion::Tls12 })
}

/// Errors: the cipher suite `name` is not offered. The text says why.
pub fn check_cipher_suite(name: &str) -> Result<(), String> {
    let suites = aws_lc_rs::default_provider().cipher_suites;
    if suites.iter().any(|suite| is_named(suite, name)) {
        return Ok(());
    }
    let offered: Vec<String> = suites
        .iter()
        .filter(|suite| suite.tls13().is_none())
        .map(|suite| format!("{:?}", suite.suite()))
        .collect();
    Err(format!(
        "{name:?} is not supported (suites with CBC, RC4, 3DES or without forward secrecy are insecure); choose from {}",
        offered.join(", ")
    ))
}

/// The versions that the settings allow.
pub fn versions(settings: &TlsSettings) -> Vec<&'static SupportedProtocolVersion> {
    let (lowest, highest) = settings.versions;
    let versions = [(TlsVersion::Tls13, &version::TLS13), (TlsVersion::Tls12, &version::TLS12)];
    let allowed = versions.into_iter().filter(|(version, _)| (lowest..=highest).contains(version));
    allowed.map(|(_, version)| version).collect()
}
