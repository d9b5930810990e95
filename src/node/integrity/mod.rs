//! The member's data is what the other members have.
//!
//! Members compare the digests of their states at the log entries that record acknowledgements, which the leader
//! writes every second while there are others. A member whose digest differs from that of a majority of the voters
//! serves no clients any more and leaves the consensus. It stays up, so that its health and metrics say why. If no
//! majority agrees, nobody knows which data is right, and the alarm CORRUPT stops the writes of the whole cluster.

mod compare;

pub(super) use compare::run;

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use super::Node;
use super::api::RequestContext;
use super::members::identity;
use crate::runtime::channel::{Notify, watch as follow};
use crate::runtime::sync::atomic::{AtomicBool, Ordering};
use crate::runtime::{Observation, Runtime, lock, select, timeout};
use crate::types::{Command, Digest};

/// What a member says of itself whose data differs from that of the others.
pub const DIVERGED: &str = "the data of this member differs from that of the other members";
/// Digests that a member remembers for the others: a minute of writes.
const KEPT: usize = 64;
/// Maximum time for another member to apply the entry at which the digests are compared.
const APPLY_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum time for which a starting member waits until the others confirm its data.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between checks whether they have.
const CONFIRM_POLL: Duration = Duration::from_millis(100);
/// Maximum time for a transfer of leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// What the member knows of its own data.
#[derive(Default)]
pub(super) struct Integrity {
    /// The last digests with their log indexes, in order.
    digests: Mutex<VecDeque<(u64, Digest)>>,
    /// Notified of a new digest.
    noted: Notify,
    /// Whether a majority has confirmed the member's data since the start.
    is_confirmed: AtomicBool,
    /// Whether the member's data differs from that of the others. Read with each request.
    has_diverged: AtomicBool,
    /// The same, for those who wait for it.
    diverged: follow::Sender<bool>,
}

impl Integrity {
    /// Notes the digest of the state after the log entry at `index`.
    pub fn note(&self, index: u64, digest: Digest) {
        let mut digests = lock(&self.digests);
        // A snapshot may have taken the member ahead, never back.
        if digests.len() == KEPT {
            digests.pop_front();
        }
        digests.push_back((index, digest));
        self.noted.notify_one();
    }

    fn newest(&self) -> Option<(u64, Digest)> {
        lock(&self.digests).back().copied()
    }

    fn at(&self, index: u64) -> Option<Digest> {
        lock(&self.digests).iter().find(|(known, _)| *known == index).map(|(_, digest)| *digest)
    }

    /// Waits until the member's data is known to differ from that of the others.
    pub async fn diverged(&self) {
        let mut diverged = self.diverged.subscribe();
        // Waiting cannot fail: `self` holds the sender.
        let _ = diverged.wait_for(|diverged| *diverged).await;
    }
}

impl<R: Runtime> Node<R> {
    /// Whether this member serves no clients, because its data differs from that of the others.
    pub fn has_diverged(&self) -> bool {
        self.inner.integrity.has_diverged.load(Ordering::Relaxed)
    }

    /// Waits until this member stops, or serves no clients for another reason.
    pub async fn stops_serving(&self) {
        select(self.stopping(), self.inner.integrity.diverged()).await;
    }

    /// Waits until the other members have confirmed this member's data. Gives up after [`CONFIRM_TIMEOUT`], unless the
    /// data is known to be wrong.
    pub(super) async fn confirm_data(&self) {
        let deadline = R::now() + CONFIRM_TIMEOUT;
        while !self.inner.integrity.is_confirmed.load(Ordering::Relaxed) {
            if self.has_diverged() {
                return std::future::pending().await;
            }
            if R::now() >= deadline {
                tracing::warn!(
                    "the other members have not confirmed this member's data in time; serving anyway"
                );
                return;
            }
            // A log entry at which all members note their digests.
            let _ = self.propose(Command::Acknowledged(Vec::new()), RequestContext::default()).await;
            R::sleep(CONFIRM_POLL).await;
        }
    }

    /// The digest of this member's state after the log entry at `index`, for another member. `None` if it has
    /// forgotten the digest, or does not apply the entry soon.
    pub(super) async fn digest_at(&self, index: u64) -> Option<Digest> {
        self.inner.consensus.wait_applied(index, R::now() + APPLY_TIMEOUT).await.ok()?;
        self.inner.integrity.at(index)
    }

    /// Stops to serve clients and to vote, because the data differs from that of the others since `index` or before.
    async fn exclude_itself(&self, index: u64) {
        let inner = &self.inner;
        inner.integrity.has_diverged.store(true, Ordering::Relaxed);
        inner.integrity.diverged.send_if_modified(|diverged| !std::mem::replace(diverged, true));
        let member = format!("{:x}", inner.member_id);
        tracing::error!(
            member,
            index,
            "the data of this member differs from that of the other members, so it has stopped serving and voting; \
             start it with --replace-lost-member to rebuild it from the others, or replace it (docs/operate/members.md, \
             \"Replace a member\")"
        );
        // The others refuse another directory, so a restart cannot bring the data back into the cluster.
        if let Err(error) = identity::disown::<R>(&inner.disk).await {
            tracing::error!(%error, "the data directory could not be marked as unusable; do not restart this member");
        }
        let _ = timeout::<R, _>(TRANSFER_TIMEOUT, inner.consensus.transfer_leadership()).await;
        inner.published.stop();
        inner.consensus.stop().await;
        R::observe(Observation::Diverged { index });
    }
}
