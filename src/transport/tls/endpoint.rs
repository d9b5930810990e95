//! [`TlsSettings`] as a configuration of rustls for each handshake.

use std::future::pending;
use std::io;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, NamedGroup, ServerConfig};
use tokio::sync::Semaphore;

use super::files::{Identity, Presented, Reloaded};
use super::provider::{FromRuntime, client_provider, for_client, is_insecure_suite, now, provider, versions};
use super::revocations::{Revocations, Standing};
use super::server_name;
use super::settings::{FileFlag, TlsError, TlsSettings};
use super::verify::{Conditions, Trust, Verifier};
use super::x509::{Pool, Purpose, Revoked};
use crate::runtime::{Runtime, SideJob, Task};

/// Time between two looks at the CAs and the revocation list, if they also apply to open connections.
const REVOCATION_INTERVAL: Duration = Duration::from_secs(1);

/// Certificates for connections with etcd clients, or with other members. `server` accepts, `client` dials.
pub struct Endpoint<R: Runtime> {
    pub(super) settings: TlsSettings,
    server: Side,
    client: Side,
    trusted: Reloaded<Pool>,
    revoked: Reloaded<Revoked>,
    /// If revocations end open connections: those connections, and the task that reviews them.
    followed: OnceLock<(Revocations, Task<()>)>,
    /// Bounds the cryptography of new connections, so that many at once leave cores for requests.
    slots: Arc<Semaphore>,
    runtime: PhantomData<R>,
}

struct Side {
    provider: Arc<CryptoProvider>,
    identity: Identity,
}

impl<R: Runtime> Endpoint<R> {
    /// Reads the files. Errors: a file that is missing or not usable.
    pub fn open(settings: TlsSettings) -> Result<Arc<Self>, TlsError> {
        let side = |provider| Side { provider: Arc::new(provider), identity: Identity::default() };
        let endpoint = Endpoint {
            server: side(provider::<R>(&settings)),
            client: side(client_provider::<R>(&settings)),
            trusted: Reloaded::default(),
            revoked: Reloaded::default(),
            followed: OnceLock::new(),
            slots: Arc::new(Semaphore::new(settings.handshakes_at_a_time)),
            settings,
            runtime: PhantomData,
        };
        if endpoint.settings.certificate.is_some() {
            for suite in endpoint.settings.cipher_suites.iter().filter(|suite| is_insecure_suite(suite)) {
                tracing::warn!(suite, "a suite in --cipher-suites is insecure and is not offered");
            }
            endpoint.server_config(false, &[])?;
            endpoint.revoked()?;
            // A machine without authorities of its own can still listen.
            if endpoint.settings.trusted_ca.is_some() || endpoint.settings.accepts_any_server {
                endpoint.client_config(String::new())?;
            }
        }
        Ok(Arc::new(endpoint))
    }

    /// From now on, a connection fails soon after the CAs or the revocation list stop admitting its other side.
    pub(super) fn follow_revocations(self: &Arc<Self>) {
        if self.settings.trusted_ca.is_some() {
            let endpoint = Arc::downgrade(self);
            let follow = move || Self::keep_reviewing(endpoint.clone());
            let job = SideJob::Credentials.keep_running::<R, _>(follow, pending::<()>());
            self.followed.get_or_init(|| (Revocations::default(), R::spawn("revocations", job)));
        }
    }

    async fn keep_reviewing(endpoint: Weak<Self>) {
        loop {
            R::sleep(REVOCATION_INTERVAL).await;
            let (endpoint, now) = (endpoint.clone(), now::<R>());
            // After a panic, the next review tries again.
            let _ =
                R::spawn_blocking("revocations", move || endpoint.upgrade().map(|it| it.review(now))).await;
        }
    }

    /// Blocks while it reads the files. One that is not usable is logged, and stops only new connections.
    fn review(&self, now: i64) {
        if let Some((revocations, _)) = self.followed.get() {
            let algorithms = self.server.provider.signature_verification_algorithms;
            revocations.review(self.trusted().ok(), self.revoked().ok(), now, algorithms);
        }
    }

    /// The trust anchors. Blocks while it reads the file.
    pub(super) fn trusted(&self) -> Result<Arc<Pool>, TlsError> {
        self.trusted.load::<R>(self.settings.trusted_ca.as_ref())
    }

    /// The revoked certificates. Blocks while it reads the file.
    pub(super) fn revoked(&self) -> Result<Arc<Revoked>, TlsError> {
        self.revoked.load::<R>(self.settings.revocation_list.as_ref())
    }

    /// What ends a connection whose `chain` has passed `verifier`, if revocations do.
    pub(super) fn standing(
        &self,
        chain: Option<&[CertificateDer<'static>]>,
        purpose: Purpose,
        verifier: &Verifier,
    ) -> Option<Arc<Standing>> {
        let (revocations, _) = self.followed.get()?;
        Some(revocations.follow(chain?, purpose, verifier.trust(), now::<R>()))
    }

    /// Runs a step of a handshake off the async threads.
    pub(super) async fn run_step<T: Send + 'static>(
        &self,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let slot = self.slots.clone().acquire_owned().await.map_err(io::Error::other)?;
        let step = R::spawn_blocking("TLS handshake", move || {
            let result = step();
            drop(slot);
            result
        });
        step.await.map_err(io::Error::other)
    }

    /// The configuration for one accepted connection, and its verifier. Blocks while it reads the files.
    pub(super) fn server_config(
        &self,
        hides_name: bool,
        groups: &[NamedGroup],
    ) -> Result<(Arc<ServerConfig>, Arc<Verifier>), TlsError> {
        let (settings, Side { provider, identity }) = (&self.settings, &self.server);
        let provider = for_client(provider, groups);
        let provider = Arc::new(if hides_name { server_name::restoring(&provider) } else { provider });
        let mut conditions = Conditions::default();
        if settings.needs_client_certificate() {
            conditions = Conditions { hides_name, ..self.conditions()? };
        }
        let verifier = Verifier::new(conditions, provider.signature_verification_algorithms);
        let clock = Arc::new(FromRuntime::<R>(PhantomData));
        let builder = ServerConfig::builder_with_details(provider.clone(), clock)
            .with_protocol_versions(&versions(settings))
            .map_err(no_common_suite)?;
        let builder = match settings.needs_client_certificate() {
            true => builder.with_client_cert_verifier(verifier.clone()),
            false => builder.with_no_client_auth(),
        };
        let Some(files) = &settings.certificate else {
            return Err(TlsError("an https URL needs a certificate".to_owned()));
        };
        let mut config =
            builder.with_cert_resolver(identity.load::<R>(files, provider.key_provider)?.key.clone());
        // A resumed session would skip the checks of the client's certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.alpn_protocols = self.protocols();
        Ok((Arc::new(config), verifier))
    }

    /// The configuration for one connection to `host`, and its verifier. Blocks while it reads the files.
    pub(super) fn client_config(&self, host: String) -> Result<(Arc<ClientConfig>, Arc<Verifier>), TlsError> {
        let verifier = self.server_verifier(host)?;
        Ok((Arc::new(self.client_config_with(verifier.clone())?), verifier))
    }

    /// Verifies the signatures of a server, which needs no files.
    pub(super) fn signature_verifier(&self) -> Arc<Verifier> {
        Verifier::new(Conditions::default(), self.client.provider.signature_verification_algorithms)
    }

    /// The verifier for one connection to `host`. Blocks while it reads the files.
    pub(super) fn server_verifier(&self, host: String) -> Result<Arc<Verifier>, TlsError> {
        let conditions = match self.settings.accepts_any_server {
            true => Conditions { accepts_any_server: true, ..Conditions::default() },
            false => Conditions { host, ..self.conditions()? },
        };
        Ok(Verifier::new(conditions, self.client.provider.signature_verification_algorithms))
    }

    pub(super) fn client_config_with(
        &self,
        verifier: Arc<dyn ServerCertVerifier>,
    ) -> Result<ClientConfig, TlsError> {
        let (settings, Side { provider, identity }) = (&self.settings, &self.client);
        let clock = Arc::new(FromRuntime::<R>(PhantomData));
        let builder = ClientConfig::builder_with_details(provider.clone(), clock)
            .with_protocol_versions(&versions(settings))
            .map_err(no_common_suite)?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let mut config = match settings.client_certificate.as_ref().or(settings.certificate.as_ref()) {
            None => builder.with_no_client_auth(),
            Some(files) => builder
                .with_client_cert_resolver(identity.load::<R>(files, provider.key_provider)?.key.clone()),
        };
        config.resumption = Resumption::disabled();
        config.alpn_protocols = self.protocols();
        Ok(config)
    }

    /// The certificate that is presented for `file`, if this endpoint has that. Blocks.
    pub(super) fn presented(&self, file: &FileFlag) -> Option<Arc<Presented>> {
        let sides =
            [(&self.settings.certificate, &self.server), (&self.settings.client_certificate, &self.client)];
        sides.into_iter().find_map(|(files, Side { provider, identity })| {
            let files = files.as_ref().filter(|files| files.certificate == *file)?;
            identity.load::<R>(files, provider.key_provider).ok()
        })
    }

    /// For each file that is in use: its flag, and whether a start could use it now. A key counts with its certificate.
    /// Blocks.
    pub(super) fn file_conditions(&self) -> Vec<(&'static str, bool)> {
        let TlsSettings { certificate, client_certificate, trusted_ca, revocation_list, .. } = &self.settings;
        if certificate.is_none() {
            return Vec::new();
        }
        let identities = [certificate, client_certificate].into_iter().flatten().map(|files| {
            let loaded = Identity::default().load::<R>(files, self.server.provider.key_provider);
            (files.certificate.flag, loaded.is_ok())
        });
        let trusted = trusted_ca
            .iter()
            .map(|file| (file.flag, Reloaded::<Pool>::default().load::<R>(Some(file)).is_ok()));
        let revoked = revocation_list.iter().map(|file| (file.flag, self.revoked().is_ok()));
        identities.chain(trusted).chain(revoked).collect()
    }

    fn protocols(&self) -> Vec<Vec<u8>> {
        self.settings.protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect()
    }

    /// The conditions that hold in both directions.
    fn conditions(&self) -> Result<Conditions, TlsError> {
        Ok(Conditions {
            trust: Trust { trusted: self.trusted()?, revoked: self.revoked()? },
            allowed_names: self.settings.allowed_names.clone(),
            allowed_hosts: self.settings.allowed_hosts.clone(),
            ..Conditions::default()
        })
    }
}

fn no_common_suite(error: rustls::Error) -> TlsError {
    TlsError(format!("--cipher-suites, --tls-min-version, --tls-max-version: {error}"))
}
