//! The files of the TLS flags, read again for each handshake. Each is reloaded by itself, so a broken key does not
//! hold back a new revocation list.

use std::io;
use std::sync::{Arc, Mutex};

use rustls::crypto::KeyProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::settings::{CertificateFiles, FileFlag, TlsError};
use super::x509::{Certificate, Pool, Revoked, blocks, first_block};
use crate::runtime::{Runtime, lock};

/// A value of type `T`, decoded again whenever the contents `C` of its files change.
pub struct Reloaded<T, C = Vec<u8>>(Mutex<Option<Loaded<T, C>>>);

/// This side's certificate and key.
pub type Identity = Reloaded<Presented, [Vec<u8>; 2]>;

/// A certificate that fits its key.
pub struct Presented {
    pub key: Arc<SingleCertAndKey>,
    pub chain: Chain,
}

/// The decoded certificates of a file.
pub struct Chain {
    pub leaf: Certificate,
    /// Those that can be decoded. The other side judges the rest.
    pub intermediates: Pool,
}

struct Loaded<T, C> {
    /// What was read last, usable or not.
    seen: Result<C, TlsError>,
    value: Result<Arc<T>, TlsError>,
}

/// What happens while changed files are not usable.
enum Unusable {
    /// A file may be half replaced.
    KeepPrevious,
    Refuse,
}

impl<T, C> Default for Reloaded<T, C> {
    fn default() -> Self {
        Reloaded(Mutex::default())
    }
}

impl<T, C: PartialEq> Reloaded<T, C> {
    /// `decode` also learns whether a previous value is in use.
    fn current(
        &self,
        seen: Result<C, TlsError>,
        unusable: Unusable,
        decode: impl FnOnce(&C, bool) -> Result<T, TlsError>,
    ) -> Result<Arc<T>, TlsError> {
        let mut loaded = lock(&self.0);
        if let Some(same) = loaded.as_ref().filter(|loaded| loaded.seen == seen) {
            return same.value.clone();
        }
        let previous = loaded.take().and_then(|loaded| loaded.value.ok());
        let decoded =
            seen.as_ref().map_err(TlsError::clone).and_then(|seen| decode(seen, previous.is_some()));
        let value = match (decoded.map(Arc::new), previous, unusable) {
            (first, None, _) => first,
            (Ok(value), Some(_), _) => {
                tracing::info!("using changed TLS certificates");
                Ok(value)
            }
            (Err(error), Some(previous), Unusable::KeepPrevious) => {
                tracing::warn!(error = %error, "cannot use changed TLS certificates; the previous ones stay in use");
                Ok(previous)
            }
            (Err(error), Some(_), Unusable::Refuse) => {
                tracing::error!(error = %error, "rejecting new TLS connections until the file is repaired");
                Err(error)
            }
        };
        loaded.insert(Loaded { seen, value }).value.clone()
    }
}

impl Reloaded<Revoked> {
    /// The revoked certificates. Errors: the file is not usable now. The previous one may lack a revocation.
    pub fn load<R: Runtime>(&self, file: Option<&FileFlag>) -> Result<Arc<Revoked>, TlsError> {
        let Some(file) = file else { return Ok(Arc::default()) };
        self.current(read::<R>(file), Unusable::Refuse, |lists, _| {
            Revoked::read(lists).map_err(|fault| file.error(fault))
        })
    }
}

impl Reloaded<Pool> {
    /// The trust anchors in `file`, or those of the machine. Errors: they have never been usable.
    pub fn load<R: Runtime>(&self, file: Option<&FileFlag>) -> Result<Arc<Pool>, TlsError> {
        match file {
            Some(file) => self.current(read::<R>(file), Unusable::KeepPrevious, |pem, is_reload| {
                anchors(file, pem, is_reload)
            }),
            None => self
                .current(Ok(R::system_authorities()), Unusable::KeepPrevious, |pem, _| system_anchors(pem)),
        }
    }
}

impl Identity {
    /// The certificate and its key. Errors: they have never been usable.
    pub fn load<R: Runtime>(
        &self,
        files: &CertificateFiles,
        keys: &dyn KeyProvider,
    ) -> Result<Arc<Presented>, TlsError> {
        let pair = read::<R>(&files.certificate).and_then(|chain| Ok([chain, read::<R>(&files.key)?]));
        self.current(pair, Unusable::KeepPrevious, |pair, _| identity(files, pair, keys))
    }
}

fn read<R: Runtime>(file: &FileFlag) -> Result<Vec<u8>, TlsError> {
    R::read_file(&file.path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => file.error("the file does not exist; create it or correct the path"),
        _ => file.error(format!("cannot read the file: {error}")),
    })
}

fn anchors(file: &FileFlag, pem: &[u8], is_reload: bool) -> Result<Pool, TlsError> {
    let (pool, fault) = Pool::read(pem);
    match fault.map(|fault| file.error(format!("{fault}; repair or remove that block"))) {
        // The previous bundle may have a CA that this one was written to remove.
        Some(error) if is_reload && !pool.certificates().is_empty() => {
            tracing::warn!(error = %error, "trusting only the readable certificates of the changed file");
        }
        Some(error) => return Err(error),
        None if pool.certificates().is_empty() => {
            return Err(
                file.error("no certificate found; the file must contain the CA certificate in PEM format")
            );
        }
        None => {}
    }
    Ok(pool)
}

/// As in Go, malformed certificates of the machine are left out.
fn system_anchors(pem: &[u8]) -> Result<Pool, TlsError> {
    let (pool, _) = Pool::read(pem);
    if pool.certificates().is_empty() {
        let fault = "the system trust store contains no certificates; specify the CA with --trusted-ca-file \
                     or --peer-trusted-ca-file";
        return Err(TlsError(fault.to_owned()));
    }
    Ok(pool)
}

/// The certificates in a file, as they are sent and decoded. As in Go, other blocks are skipped.
pub fn read_chain(file: &FileFlag, pem: &[u8]) -> Result<(Vec<CertificateDer<'static>>, Chain), TlsError> {
    let chain = blocks(pem).filter(|(label, _)| *label == b"CERTIFICATE").map(|(_, der)| der.map(Into::into));
    let chain: Vec<CertificateDer<'static>> = chain
        .collect::<Option<_>>()
        .ok_or_else(|| file.error("a certificate in the file is truncated or corrupt"))?;
    let leaf = chain.first().ok_or_else(|| file.error("the file contains no PEM certificate"))?;
    let leaf =
        Certificate::parse(leaf).map_err(|refusal| file.error(format!("{}; reissue it", refusal.message)))?;
    let mut intermediates = Pool::default();
    chain[1..].iter().filter_map(|der| Certificate::parse(der).ok()).for_each(|one| intermediates.add(one));
    Ok((chain, Chain { leaf, intermediates }))
}

fn identity(
    files: &CertificateFiles,
    [chain, key]: &[Vec<u8>; 2],
    keys: &dyn KeyProvider,
) -> Result<Presented, TlsError> {
    let (sent, chain) = read_chain(&files.certificate, chain)?;
    let leaf = &chain.leaf;
    let der = first_block(key, |label| label.ends_with(b"PRIVATE KEY") && !label.starts_with(b"ENCRYPTED"));
    // As in Go, the content tells the format of a key, and not the label.
    let key = der.and_then(|der| PrivateKeyDer::try_from(der).ok()).ok_or_else(|| {
        files.key.error("the file contains no PEM private key; encrypted keys are not supported")
    })?;
    let certificate = format!("{leaf} in --{} {}", files.certificate.flag, files.certificate.path);
    let key = keys.load_private_key(key).map_err(|_| {
        files.key.error(format!(
            "the key of {certificate} is too weak or corrupt; reissue both with RSA of 2048 to 8192 bits, \
             ECDSA on P-256, P-384 or P-521, or Ed25519"
        ))
    })?;
    if key.public_key().is_some_and(|public| public.as_ref() != leaf.key.der) {
        return Err(files.key.error(format!("the key does not match {certificate}")));
    }
    Ok(Presented { key: Arc::new(CertifiedKey::new(sent, key).into()), chain })
}
