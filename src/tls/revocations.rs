//! Applies a changed revocation list to connections that are already open. Links between members last for months, so a
//! check in the handshake alone would leave a revoked member in the cluster.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use rustls::pki_types::CertificateDer;

use super::x509::{Certificate, Revoked};
use crate::runtime::lock;

/// The newest list that was readable.
#[derive(Default)]
pub(super) struct Revocations {
    list: Mutex<Arc<Revoked>>,
    /// Number of changes of `list`. Each read and write of a connection looks at it.
    changes: AtomicU64,
}

impl Revocations {
    pub fn set(&self, newest: &Arc<Revoked>) {
        let mut list = lock(&self.list);
        if !Arc::ptr_eq(&list, newest) {
            *list = newest.clone();
            self.changes.fetch_add(1, Ordering::Release);
        }
    }
}

/// The certificates that the other side of a connection has presented.
pub(super) struct Standing {
    revocations: Arc<Revocations>,
    chain: Vec<Certificate>,
    /// The number of changes at the last check. It begins at 0, because the list may change during the handshake.
    checked: u64,
    /// Set for good: a stream cannot go on after an error.
    refusal: Option<String>,
}

impl Standing {
    pub fn new(revocations: Arc<Revocations>, chain: &[CertificateDer<'_>]) -> io::Result<Self> {
        let chain = chain.iter().map(|der| Certificate::parse(der)).collect::<Result<_, _>>();
        let chain = chain.map_err(|refusal| io::Error::new(io::ErrorKind::InvalidData, refusal.message))?;
        Ok(Standing { revocations, chain, checked: 0, refusal: None })
    }

    /// Errors: one of the certificates is revoked.
    pub fn check(&mut self) -> io::Result<()> {
        let changes = self.revocations.changes.load(Ordering::Acquire);
        if std::mem::replace(&mut self.checked, changes) != changes && self.refusal.is_none() {
            let list = lock(&self.revocations.list).clone();
            self.refusal =
                self.chain.iter().find(|one| list.contains(one)).map(|one| format!("{one} is revoked"));
        }
        self.refusal
            .clone()
            .map_or(Ok(()), |refusal| Err(io::Error::new(io::ErrorKind::InvalidData, refusal)))
    }
}
