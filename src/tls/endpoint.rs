//! [`TlsSettings`] as a configuration of rustls for each handshake.

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ServerConfig};
use tokio::sync::Semaphore;

use super::files::{Identity, Reloaded};
use super::provider::{FromRuntime, client_provider, is_insecure_suite, provider, versions};
use super::settings::{TlsError, TlsSettings};
use super::verify::{Conditions, Verifier};
use super::x509::{Pool, Revoked};
use crate::runtime::Runtime;

/// Certificates for connections with etcd clients, or with other members. `server` accepts, `client` dials.
pub struct Endpoint<R: Runtime> {
    pub(super) settings: TlsSettings,
    server: Side,
    client: Side,
    trusted: Reloaded<Pool>,
    revoked: Reloaded<Revoked>,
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
            slots: Arc::new(Semaphore::new(settings.handshakes_at_a_time)),
            settings,
            runtime: PhantomData,
        };
        if endpoint.settings.certificate.is_some() {
            for suite in endpoint.settings.cipher_suites.iter().filter(|suite| is_insecure_suite(suite)) {
                tracing::warn!(suite, "a suite of --cipher-suites is insecure and is not offered");
            }
            endpoint.server_config()?;
            endpoint.revoked.load::<R>(endpoint.settings.revocation_list.as_ref())?;
            // A machine without authorities of its own can still listen.
            if endpoint.settings.trusted_ca.is_some() || endpoint.settings.accepts_any_server {
                endpoint.client_config(String::new())?;
            }
        }
        Ok(Arc::new(endpoint))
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
    pub(super) fn server_config(&self) -> Result<(Arc<ServerConfig>, Arc<Verifier>), TlsError> {
        let (settings, Side { provider, identity }) = (&self.settings, &self.server);
        let mut conditions = Conditions::default();
        if settings.needs_client_certificate() {
            conditions = self.conditions()?;
            // As in etcd, only listeners look at the revocation lists.
            conditions.revoked = self.revoked.load::<R>(settings.revocation_list.as_ref())?;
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
        let mut config = builder.with_cert_resolver(identity.load::<R>(files, provider.key_provider)?);
        // A resumed session would skip the checks of the client's certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.alpn_protocols = self.protocols();
        Ok((Arc::new(config), verifier))
    }

    /// The configuration for one connection to `host`, and its verifier. Blocks while it reads the files.
    pub(super) fn client_config(&self, host: String) -> Result<(Arc<ClientConfig>, Arc<Verifier>), TlsError> {
        let (settings, Side { provider, identity }) = (&self.settings, &self.client);
        let conditions = match settings.accepts_any_server {
            true => Conditions { accepts_any_server: true, ..Conditions::default() },
            false => Conditions { host, ..self.conditions()? },
        };
        let verifier = Verifier::new(conditions, provider.signature_verification_algorithms);
        let clock = Arc::new(FromRuntime::<R>(PhantomData));
        let builder = ClientConfig::builder_with_details(provider.clone(), clock)
            .with_protocol_versions(&versions(settings))
            .map_err(no_common_suite)?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone());
        let mut config = match settings.client_certificate.as_ref().or(settings.certificate.as_ref()) {
            None => builder.with_no_client_auth(),
            Some(files) => {
                builder.with_client_cert_resolver(identity.load::<R>(files, provider.key_provider)?)
            }
        };
        config.resumption = Resumption::disabled();
        config.alpn_protocols = self.protocols();
        Ok((Arc::new(config), verifier))
    }

    fn protocols(&self) -> Vec<Vec<u8>> {
        self.settings.protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect()
    }

    /// The conditions that hold in both directions.
    fn conditions(&self) -> Result<Conditions, TlsError> {
        Ok(Conditions {
            trusted: self.trusted.load::<R>(self.settings.trusted_ca.as_ref())?,
            allowed_names: self.settings.allowed_names.clone(),
            allowed_hosts: self.settings.allowed_hosts.clone(),
            ..Conditions::default()
        })
    }
}

fn no_common_suite(error: rustls::Error) -> TlsError {
    TlsError(format!("--cipher-suites, --tls-min-version, --tls-max-version: {error}"))
}
