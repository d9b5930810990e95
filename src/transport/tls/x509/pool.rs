//! A set of certificates: the trusted ones, or the intermediate CAs of a handshake.

use super::certificate::Certificate;
use super::pem::{Piece, next_piece};

/// Certificates in the order in which they were added, each once.
#[derive(Debug, Default)]
pub struct Pool(Vec<Certificate>);

impl Pool {
    /// Reads a bundle in PEM. Also returns the fault of the first certificate that had to be left out.
    pub fn read(mut file: &[u8]) -> (Pool, Option<String>) {
        let (mut pool, mut first_fault, mut number) = (Pool::default(), None, 0);
        while let Some(piece) = next_piece(&mut file) {
            let Piece::Block { label, der } = piece else { continue };
            number += 1;
            let der = der.ok_or_else(|| "it is truncated or corrupt".to_owned());
            match der.and_then(|der| Certificate::parse(&der).map_err(|refusal| refusal.message)) {
                // As in etcd, a certificate counts under any label.
                Ok(certificate) => pool.add(certificate),
                Err(fault) if label == b"CERTIFICATE" => {
                    first_fault.get_or_insert_with(|| format!("PEM block {number}: {fault}"));
                }
                Err(_) => {}
            }
        }
        (pool, first_fault)
    }

    /// Adds a certificate unless it is there.
    pub fn add(&mut self, certificate: Certificate) {
        if !self.contains(&certificate) {
            self.0.push(certificate);
        }
    }

    /// All certificates.
    pub fn certificates(&self) -> &[Certificate] {
        &self.0
    }

    /// The certificates that no renewal in the pool outlasts. A renewal has the same subject and key.
    pub fn unrenewed(&self) -> impl Iterator<Item = &Certificate> {
        let renews = |new: &Certificate, old: &Certificate| {
            new.validity.1 > old.validity.1
                && new.subject.der == old.subject.der
                && new.key.der == old.key.der
        };
        self.0.iter().filter(move |old| !self.0.iter().any(|new| renews(new, old)))
    }

    pub(super) fn contains(&self, certificate: &Certificate) -> bool {
        self.0.iter().any(|one| one.der == certificate.der)
    }

    /// The certificates with the name of the issuer of `child`. Key identifiers only decide the order.
    pub(super) fn issuers_of(&self, child: &Certificate) -> Vec<&Certificate> {
        let mut issuers: Vec<_> = self.0.iter().filter(|one| one.subject.der == child.issuer.der).collect();
        let wanted = &child.extensions.authority_key_id;
        issuers.sort_by_key(|issuer| {
            let own = &issuer.extensions.subject_key_id;
            (own != wanted, own.is_some() && wanted.is_some())
        });
        issuers
    }
}
