//! The files of [`TlsSettings`] as configurations of rustls, read again for each handshake.

use std::io;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};

use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::sync::Semaphore;

use super::certificate::revoked_serials;
use super::provider::{FromRuntime, client_provider, is_insecure_suite, provider, versions};
use super::settings::{CertificateFiles, FileFlag, TlsError, TlsSettings};
use super::verify::{Conditions, Verifier};
use crate::runtime::{Runtime, lock};

/// Places of the machine's trusted authorities, as Go knows them.
const SYSTEM_AUTHORITIES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Certificates for connections with etcd clients, or with other members. `server` accepts, `client` dials.
pub struct Endpoint<R: Runtime> {
    pub(super) settings: TlsSettings,
    server: Cache<ServerConfig>,
    client: Cache<ClientConfig>,
    /// Bounds the cryptography of new connections, so that many at once leave cores for requests.
    slots: Arc<Semaphore>,
    runtime: PhantomData<R>,
}

/// The last configuration that was usable, and the contents of the files.
type Cache<C> = Mutex<Option<Cached<C>>>;

struct Cached<C> {
    /// Contents of the files that were read last, usable or not.
    seen: Result<Contents, TlsError>,
    config: Arc<C>,
}

/// Contents of the files.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Contents {
    /// The certificate and its key.
    certificate: Option<(Vec<u8>, Vec<u8>)>,
    /// `None` if the other side needs no certificate.
    authorities: Option<Vec<u8>>,
    revocation_list: Option<Vec<u8>>,
}

impl<R: Runtime> Endpoint<R> {
    /// Reads the files. Errors: a file that is missing or not usable.
    pub fn open(settings: TlsSettings) -> Result<Arc<Self>, TlsError> {
        let (server, client) = (Mutex::default(), Mutex::default());
        let slots = Arc::new(Semaphore::new(settings.handshakes_at_a_time));
        let endpoint = Endpoint { settings, server, client, slots, runtime: PhantomData };
        if endpoint.settings.certificate.is_some() {
            endpoint.server_config()?;
            // A machine without authorities of its own can still listen.
            if endpoint.settings.trusted_ca.is_some() || endpoint.settings.accepts_any_server {
                endpoint.client_config()?;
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

    /// The configuration for accepted connections. Blocks while it reads the files.
    pub(super) fn server_config(&self) -> Result<Arc<ServerConfig>, TlsError> {
        let settings = &self.settings;
        let contents = || {
            let authorities =
                if settings.needs_client_certificate() { Some(self.authorities()?) } else { None };
            self.contents(settings.certificate.as_ref(), authorities)
        };
        current(&self.server, contents(), |contents| self.build_server(contents))
    }

    /// The configuration for dialled connections. Blocks while it reads the files.
    pub(super) fn client_config(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let settings = &self.settings;
        let certificate = settings.client_certificate.as_ref().or(settings.certificate.as_ref());
        let contents = || {
            let authorities = if settings.accepts_any_server { None } else { Some(self.authorities()?) };
            self.contents(certificate, authorities)
        };
        current(&self.client, contents(), |contents| self.build_client(certificate, contents))
    }

    fn contents(
        &self,
        certificate: Option<&CertificateFiles>,
        authorities: Option<Vec<u8>>,
    ) -> Result<Contents, TlsError> {
        let pair = |files: &CertificateFiles| Ok((read::<R>(&files.certificate)?, read::<R>(&files.key)?));
        Ok(Contents {
            certificate: certificate.map(pair).transpose()?,
            authorities,
            revocation_list: self.settings.revocation_list.as_ref().map(read::<R>).transpose()?,
        })
    }

    fn authorities(&self) -> Result<Vec<u8>, TlsError> {
        match &self.settings.trusted_ca {
            Some(file) => read::<R>(file),
            None => {
                Ok(SYSTEM_AUTHORITIES.iter().find_map(|path| R::read_file(path).ok()).unwrap_or_default())
            }
        }
    }

    fn build_server(&self, contents: &Contents) -> Result<ServerConfig, TlsError> {
        for suite in self.settings.cipher_suites.iter().filter(|suite| is_insecure_suite(suite)) {
            tracing::warn!(suite, "a suite of --cipher-suites is insecure and is not offered");
        }
        let (provider, clock) =
            (Arc::new(provider::<R>(&self.settings)), Arc::new(FromRuntime::<R>(PhantomData)));
        let builder = ServerConfig::builder_with_details(provider.clone(), clock)
            .with_protocol_versions(&versions(&self.settings))
            .map_err(|error| {
                TlsError(format!("--cipher-suites, --tls-min-version, --tls-max-version: {error}"))
            })?;
        let builder = match &contents.authorities {
            None => builder.with_no_client_auth(),
            Some(authorities) => {
                let (roots, trusted) = self.roots(authorities)?;
                let chain = WebPkiClientVerifier::builder_with_provider(roots, provider.clone()).build();
                let chain = Some(chain.map_err(|error| self.authorities_error(error))?);
                let conditions = self.conditions(trusted, contents)?;
                builder.with_client_cert_verifier(Arc::new(Verifier { chain, conditions, provider }))
            }
        };
        let files = self.settings.certificate.as_ref();
        let Some((files, (chain, key))) = files.zip(certificate(files, contents)?) else {
            return Err(TlsError("an https URL needs a certificate".to_owned()));
        };
        let mut config = builder.with_single_cert(chain, key).map_err(|error| mismatch(files, error))?;
        // A resumed session would skip the checks of the client's certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.alpn_protocols = self.protocols();
        Ok(config)
    }

    fn build_client(
        &self,
        files: Option<&CertificateFiles>,
        contents: &Contents,
    ) -> Result<ClientConfig, TlsError> {
        let (provider, clock) =
            (Arc::new(client_provider::<R>(&self.settings)), Arc::new(FromRuntime::<R>(PhantomData)));
        let (mut chain, mut conditions) = (None, Conditions::default());
        if let Some(authorities) = &contents.authorities {
            let (roots, trusted) = self.roots(authorities)?;
            conditions = self.conditions(trusted, contents)?;
            let built = WebPkiServerVerifier::builder_with_provider(roots, provider.clone()).build();
            chain = Some(built.map_err(|error| self.authorities_error(error))? as _);
        }
        // As in etcd, only listeners look at the revocation list.
        conditions.revoked.clear();
        let verifier = Verifier { chain, conditions, provider: provider.clone() };
        let builder = ClientConfig::builder_with_details(provider, clock)
            .with_protocol_versions(&versions(&self.settings))
            .map_err(|error| {
                TlsError(format!("--cipher-suites, --tls-min-version, --tls-max-version: {error}"))
            })?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match files.zip(certificate(files, contents)?) {
            None => builder.with_no_client_auth(),
            Some((files, (chain, key))) => {
                builder.with_client_auth_cert(chain, key).map_err(|error| mismatch(files, error))?
            }
        };
        config.resumption = Resumption::disabled();
        config.alpn_protocols = self.protocols();
        Ok(config)
    }

    fn protocols(&self) -> Vec<Vec<u8>> {
        self.settings.protocols.iter().map(|protocol| protocol.as_bytes().to_vec()).collect()
    }

    fn roots(&self, pem: &[u8]) -> Result<(Arc<RootCertStore>, Vec<CertificateDer<'static>>), TlsError> {
        let mut roots = RootCertStore::empty();
        let trusted: Result<Vec<CertificateDer<'static>>, _> = CertificateDer::pem_slice_iter(pem).collect();
        let trusted = trusted.map_err(|error| self.authorities_error(error))?;
        let (added, ignored) = roots.add_parsable_certificates(trusted.iter().cloned());
        if added == 0 {
            let fault = if ignored == 0 { "there is no certificate" } else { "no certificate is usable" };
            return Err(self.authorities_error(fault));
        }
        Ok((Arc::new(roots), trusted))
    }

    fn authorities_error(&self, fault: impl std::fmt::Display) -> TlsError {
        match &self.settings.trusted_ca {
            Some(file) => {
                file.error(format!("{fault}; the file must hold the authority's certificate in PEM"))
            }
            None => TlsError(format!(
                "the machine's trusted authorities: {fault}; name the authority with --trusted-ca-file or \
                 --peer-trusted-ca-file"
            )),
        }
    }

    fn conditions(
        &self,
        trusted: Vec<CertificateDer<'static>>,
        contents: &Contents,
    ) -> Result<Conditions, TlsError> {
        let TlsSettings { allowed_names, allowed_hosts, .. } = &self.settings;
        let mut revoked = Default::default();
        if let (Some(file), Some(list)) = (&self.settings.revocation_list, &contents.revocation_list) {
            let pem = CertificateRevocationListDer::from_pem_slice(list);
            let der = pem.as_ref().map_or(&list[..], |pem| pem.as_ref());
            revoked =
                revoked_serials(der).ok_or_else(|| file.error("this is no revocation list in DER or PEM"))?;
        }
        let (allowed_names, allowed_hosts) = (allowed_names.clone(), allowed_hosts.clone());
        Ok(Conditions { trusted, revoked, allowed_names, allowed_hosts })
    }
}

/// The configuration for the files' contents. If they are not usable, the last usable configuration goes on: a file
/// may be half replaced.
fn current<C>(
    cache: &Cache<C>,
    contents: Result<Contents, TlsError>,
    build: impl FnOnce(&Contents) -> Result<C, TlsError>,
) -> Result<Arc<C>, TlsError> {
    let mut cache = lock(cache);
    if let Some(cached) = cache.as_ref().filter(|cached| cached.seen == contents) {
        return Ok(cached.config.clone());
    }
    let built = contents.as_ref().map_err(TlsError::clone).and_then(build);
    match (built, &mut *cache) {
        (Ok(config), cache) => {
            if cache.is_some() {
                tracing::info!("using changed TLS certificates for new connections");
            }
            Ok(cache.insert(Cached { seen: contents, config: Arc::new(config) }).config.clone())
        }
        (Err(error), None) => Err(error),
        (Err(error), Some(cached)) => {
            tracing::warn!(error = %error, "cannot use changed TLS certificates; the previous ones stay in use");
            cached.seen = contents;
            Ok(cached.config.clone())
        }
    }
}

fn read<R: Runtime>(file: &FileFlag) -> Result<Vec<u8>, TlsError> {
    R::read_file(&file.path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => file.error("the file does not exist; create it or correct the path"),
        _ => file.error(format!("cannot read the file: {error}")),
    })
}

type ChainAndKey = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

fn certificate(
    files: Option<&CertificateFiles>,
    contents: &Contents,
) -> Result<Option<ChainAndKey>, TlsError> {
    let Some((files, (chain, key))) = files.zip(contents.certificate.as_ref()) else { return Ok(None) };
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    let chain = chain.ok_or_else(|| files.certificate.error("there is no certificate in PEM in the file"))?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| {
        files.key.error("there is no private key in PEM in the file; encrypted keys are not supported")
    })?;
    Ok(Some((chain, key)))
}

fn mismatch(files: &CertificateFiles, error: rustls::Error) -> TlsError {
    let (flag, path) = (files.certificate.flag, &files.certificate.path);
    match error {
        rustls::Error::InconsistentKeys(_) => {
            files.key.error(format!("the key does not belong to the certificate in --{flag} {path}"))
        }
        error => files.key.error(format!("not usable with the certificate in --{flag} {path}: {error}")),
    }
}
