//! Applies changed CAs and revocation lists to connections that are already open. Watches and links between members last
//! for months, so a check in the handshake alone would leave a revoked certificate its access.

use std::io;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::{Context, Poll};

use futures_util::task::AtomicWaker;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::CertificateDer;

use super::verify::{Trust, verify_certificates};
use super::x509::{Pool, Purpose, Revoked};
use crate::runtime::lock;

/// The open connections of an endpoint whose other side has presented a certificate.
#[derive(Default)]
pub(super) struct Revocations {
    open: Mutex<Vec<Weak<Standing>>>,
    /// The CAs at the last review.
    last_trusted: Mutex<Arc<Pool>>,
}

/// The certificates that the other side of a connection has presented, and whether they still count.
pub(super) struct Standing {
    chain: Vec<CertificateDer<'static>>,
    purpose: Purpose,
    /// The Unix time of the handshake.
    since: i64,
    /// What the chain was last verified against.
    trust: Mutex<Trust>,
    /// Set for good: a stream cannot go on after an error.
    refusal: OnceLock<String>,
    /// The tasks that wait for the connection, by [`Direction`].
    waiting: [AtomicWaker; 2],
}

#[derive(Clone, Copy)]
pub(super) enum Direction {
    Read,
    Write,
}

impl Revocations {
    /// Follows a connection for as long as the result lives. Its handshake has verified `chain` against `trust`.
    pub fn follow(
        &self,
        chain: &[CertificateDer<'static>],
        purpose: Purpose,
        trust: Trust,
        now: i64,
    ) -> Arc<Standing> {
        let standing = Arc::new(Standing {
            chain: chain.to_vec(),
            purpose,
            since: now,
            trust: Mutex::new(trust),
            refusal: OnceLock::new(),
            waiting: Default::default(),
        });
        lock(&self.open).push(Arc::downgrade(&standing));
        standing
    }

    /// Ends the connections that the files refuse now. `None` stands for a file that is not usable. Verifies signatures
    /// after a change, so it must not run on an async thread.
    pub fn review(
        &self,
        trusted: Option<Arc<Pool>>,
        revoked: Option<Arc<Revoked>>,
        now: i64,
        algorithms: WebPkiSupportedAlgorithms,
    ) {
        // A bundle that is being rewritten lacks some CAs for a moment, so it counts only when it is seen again.
        let is_settled = |new: &Arc<Pool>| {
            Arc::ptr_eq(&std::mem::replace(&mut lock(&self.last_trusted), new.clone()), new)
        };
        let trusted = trusted.filter(is_settled);
        let open: Vec<Arc<Standing>> = {
            let mut open = lock(&self.open);
            open.retain(|standing| standing.strong_count() > 0);
            open.iter().filter_map(Weak::upgrade).collect()
        };
        for standing in open {
            let old = lock(&standing.trust).clone();
            let new = Trust {
                trusted: trusted.as_ref().unwrap_or(&old.trusted).clone(),
                revoked: revoked.as_ref().unwrap_or(&old.revoked).clone(),
            };
            if !Arc::ptr_eq(&old.trusted, &new.trusted) || !Arc::ptr_eq(&old.revoked, &new.revoked) {
                standing.verify(new, now, algorithms);
            }
        }
    }
}

impl Standing {
    fn verify(&self, trust: Trust, now: i64, algorithms: WebPkiSupportedAlgorithms) {
        let Some((leaf, others)) = self.chain.split_first() else { return };
        let at = |time| verify_certificates(leaf, others, &trust, self.purpose, time, algorithms);
        // A certificate may have expired since the handshake, and a renewed CA may be younger than it.
        if let Err(refusal) = at(self.since).or_else(|_| at(now)) {
            self.refusal.get_or_init(|| refusal.message);
            self.waiting.iter().for_each(AtomicWaker::wake);
        }
        *lock(&self.trust) = trust;
    }

    fn check(&self) -> io::Result<()> {
        self.refusal.get().map_or(Ok(()), |it| Err(io::Error::new(io::ErrorKind::InvalidData, it.clone())))
    }

    /// Polls the connection, unless its certificates no longer count. That also wakes a task that waits for it.
    pub fn guard<T>(
        &self,
        direction: Direction,
        cx: &mut Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        self.check()?;
        let polled = poll(cx);
        if polled.is_pending() {
            self.waiting[direction as usize].register(cx.waker());
            self.check()?;
        }
        polled
    }
}
