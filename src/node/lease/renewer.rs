//! Answers keep-alives from the leader's memory, once a quorum has confirmed that it still leads. Only those for leases
//! that are not delegated go on to the keeper, and wait for the log.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use super::super::handles::Reader;
use super::leader::{KeepAlives, Lessor};
use crate::raft::Consensus;
use crate::runtime::channel::Pace;
use crate::runtime::channel::batch_queue::respond_to_all;
use crate::runtime::{Runtime, lock};
use crate::store::codec::peer::Refusal;
use crate::types::LeaseId;
use crate::types::limits::MAX_TICK_RENEWALS;

/// Time after which keep-alives stop waiting for committed entries to be applied.
const APPLY_WAIT: Duration = Duration::from_millis(20);

pub(super) struct Renewer<'a, R: Runtime> {
    pub lessor: &'a Lessor,
    pub consensus: &'a Consensus<R>,
    pub state: Reader<'a, R>,
}

/// What the published state lacks of the entries that were committed before a keep-alive arrived.
enum Unapplied {
    Nothing,
    /// Entries that revoke at most these leases.
    Revoking(BTreeSet<LeaseId>),
}

impl<R: Runtime> Renewer<'_, R> {
    pub async fn run(&self) -> Infallible {
        let queue = &self.lessor.keep_alives;
        Pace::new(1).serve::<R, _, _, _>(queue, || self.serve(queue.take_queued(MAX_TICK_RENEWALS))).await
    }

    async fn serve(&self, batch: KeepAlives) {
        match self.confirm().await {
            Ok((term, unapplied)) => self.renew(batch, term, &unapplied),
            Err(refusal) => respond_to_all(batch, &Err(refusal)),
        }
    }

    async fn confirm(&self) -> Result<(u64, Unapplied), Refusal> {
        let confirmed = self.consensus.confirm_leadership().await?;
        if self.consensus.wait_applied(confirmed.index, R::now() + APPLY_WAIT).await.is_ok() {
            return Ok((confirmed.term, Unapplied::Nothing));
        }
        sometimes!("keep-alives pass entries that wait to be applied");
        let revoked = self.consensus.unapplied_revokes(confirmed.index).await.ok_or(Refusal::NotLeader)?;
        Ok((confirmed.term, Unapplied::Revoking(revoked)))
    }

    fn renew(&self, batch: KeepAlives, term: u64, unapplied: &Unapplied) {
        let (mut delegated, view) = (lock(&self.lessor.delegated), self.state.view());
        let now_ms = self.lessor.clock().filter(|clock| clock.term == term).map(|clock| clock.at(R::now()));
        for queued in batch {
            let id = queued.request;
            match (view.leases().get(id), unapplied, delegated.as_mut().zip(now_ms)) {
                (None, Unapplied::Nothing, _) => self.lessor.acknowledge::<R>(queued, 0),
                (None, ..) if id == 0 => self.lessor.acknowledge::<R>(queued, 0),
                (_, Unapplied::Revoking(ids), _) if ids.contains(&id) => self.lessor.for_tick.adopt(queued),
                (Some(lease), _, Some((delegated, now_ms)))
                    if lease.is_pending() || delegated.is_active(id) =>
                {
                    delegated.renew(id, lease.ttl(), now_ms, true);
                    self.lessor.acknowledge::<R>(queued, lease.ttl());
                }
                _ => self.lessor.for_tick.adopt(queued),
            }
        }
    }
}
