//! The beginning of a new cluster. An empty data directory may be new or may have been wiped, and only the other
//! members can tell. So a founder without data neither votes nor campaigns until every other founder has accepted its
//! handshake, which none does that remembers it with data, or until a leader sends it the log.
//!
//! The cluster may also have members that `--initial-cluster` does not list. They dial this one, so it listens for a
//! while first.
//!
//! Nothing of this is stored. A founder that restarts without data begins again.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use crate::raft::adapter::state_machine::StateMachine;
use crate::raft::adapter::type_config::TypeConfig;
use crate::raft::peer::{Claim, Objection};
use crate::raft::{Consensus, RaftMember};
use crate::runtime::Runtime;
use crate::runtime::channel::watch;
use crate::store::codec::peer::{Purpose, Request};
use crate::store::wal::Wal;

/// Time after which missing founders are not about to start together with this one.
const OVERDUE_AFTER: Duration = Duration::from_millis(1500);
/// Time between two reports of missing founders.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// How far a member is with the beginning of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::raft) enum Founding {
    Waiting,
    /// It still waits for founders that have not started.
    Overdue,
    /// It takes part in elections.
    Over,
}

/// Whether the log has nothing that a leader wrote, and continues no checkpoint.
pub(in crate::raft) fn is_blank<R: Runtime>(wal: &Wal<R>) -> bool {
    wal.purged().is_none() && wal.last().is_none_or(|last| last.index == 0)
}

/// The first state. Call it before `raft` runs, because the timers of a member that `must_wait` must not begin an election.
pub(in crate::raft) fn begin<R: Runtime>(
    raft: &openraft::Raft<TypeConfig<R>, StateMachine<R>>,
    must_wait: bool,
) -> watch::Sender<Founding> {
    raft.runtime_config().elect(!must_wait);
    watch::channel(if must_wait { Founding::Waiting } else { Founding::Over }).0
}

impl<R: Runtime> RaftMember<R> {
    /// Whether this member takes no part in elections yet.
    pub fn is_founding(&self) -> bool {
        *self.founding.borrow() != Founding::Over && is_blank(&self.wal)
    }

    /// Whether openraft's timers may start elections. They start none before the cluster is founded.
    pub fn allow_elections(&self, are_allowed: bool) {
        self.raft.runtime_config().elect(are_allowed && *self.founding.borrow() == Founding::Over);
    }

    /// Lets this member take part in elections once it may. It listens for at least `wait`, and dials after each `pause`.
    pub async fn found_cluster(self: Arc<Self>, wait: Duration, pause: Duration) {
        let (began, mut report_at) = (R::now(), R::now() + OVERDUE_AFTER);
        while is_blank(&self.wal) && !mutant!(MajorityFoundsCluster) {
            let missing = self.missing_founders().await;
            if R::now() < began + wait {
                R::sleep_until((R::now() + pause).min(began + wait)).await;
                continue;
            }
            let claim = self.peers.roster.claim().await;
            if claim.is_none() && missing.is_empty() {
                break;
            }
            // A member that may replace a lost one may also be one that was just added.
            if claim.is_some_and(|claim| claim == Claim::Started || self.change_rules().replaces_lost) {
                self.peers.roster.note_objection(self.local.member_id, Some(Objection::AddressTaken));
            } else if R::now() >= report_at {
                report_at = R::now() + REPORT_INTERVAL;
                self.report_wait(claim, &missing);
            }
            R::sleep(pause).await;
        }
        self.enter(Founding::Over);
        self.raft.runtime_config().elect(true);
        if is_blank(&self.wal) {
            sometimes!("a founder has met all others");
            // The others may still be waiting, or have a leader. An error means that openraft has already ended.
            let _ = self.raft.trigger().elect(!self.peers.others().is_empty()).await;
        }
    }

    /// The other founders that do not accept a connection now.
    async fn missing_founders(&self) -> Vec<u64> {
        let is_missing = |id: &u64| self.peers.connected_since(*id).is_none();
        let limit = self.leadership.election_timeout;
        let ping = |id| self.peers.call(id, Purpose::Control, Request::Ping, limit);
        join_all(self.peers.others().into_iter().filter(is_missing).map(ping)).await;
        self.peers.others().into_iter().filter(is_missing).collect()
    }

    fn report_wait(&self, claim: Option<Claim>, missing: &[u64]) {
        if claim.is_some() {
            tracing::error!(
                "a running cluster expects a member at this peer URL, so no new cluster is started; to join it, \
                 restart with --initial-cluster-state=existing and some of its members in --initial-cluster"
            );
            return;
        }
        let addresses = missing.iter().flat_map(|id| self.peers.roster.addresses(*id)).flatten();
        let missing = addresses.collect::<Vec<_>>().join(",");
        tracing::warn!(missing, "a new cluster starts once all members in --initial-cluster run; waiting");
        self.enter(Founding::Overdue);
    }

    fn enter(&self, next: Founding) {
        self.founding.send_if_modified(|founding| std::mem::replace(founding, next) != next);
    }
}

impl<R: Runtime> Consensus<R> {
    /// Whether this member has no data of its cluster.
    pub(crate) fn is_blank(&self) -> bool {
        is_blank(&self.member.wal)
    }

    /// Whether this member has no data, and waits for the beginning of its cluster.
    pub(crate) fn is_founding(&self) -> bool {
        self.member.is_founding()
    }

    /// Whether this member has waited for other founders for a while, and still does.
    pub(crate) fn misses_founders(&self) -> bool {
        *self.member.founding.borrow() == Founding::Overdue
    }

    /// Waits until [`Consensus::misses_founders`].
    pub(crate) async fn founders_overdue(&self) {
        let mut founding = self.member.founding.subscribe();
        // Waiting cannot fail: `self` holds the sender.
        let _ = founding.wait_for(|founding| *founding == Founding::Overdue).await;
    }

    /// Whether the data directory records that this sole founder must not begin a cluster.
    pub(crate) async fn remembers_claim(&self) -> bool {
        self.member.peers.roster.remembers_claim().await
    }
}
