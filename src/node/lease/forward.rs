//! Forwards keep-alives and readings of the lease clock to the leader, in batches.

use std::convert::Infallible;

use futures_util::future::join;

use super::super::api::RequestContext;
use super::super::handles::Reader;
use super::leader::{KeepAlives, Lessor};
use crate::raft::Consensus;
use crate::runtime::Runtime;
use crate::runtime::channel::Pace;
use crate::runtime::channel::batch_queue::{Queued, respond_to_all};
use crate::store::codec::lease_reading::{self, Reading};
use crate::store::codec::peer::{Purpose, Refusal, Reply, Request};
use crate::types::LeaseId;
use crate::types::limits::MAX_TICK_RENEWALS;

type Batch<T> = Vec<Queued<LeaseId, Result<T, Refusal>>>;

pub(super) struct Forwarder<'a, R: Runtime> {
    pub lessor: &'a Lessor,
    pub consensus: &'a Consensus<R>,
    pub state: Reader<'a, R>,
}

impl<R: Runtime> Forwarder<'_, R> {
    pub async fn run(&self) -> Infallible {
        let (keep_alives, readings) = (&self.lessor.forwarded_keep_alives, &self.lessor.forwarded_readings);
        let renew = || self.renew(keep_alives.take_queued(MAX_TICK_RENEWALS));
        let read = || self.read(readings.take_queued(MAX_TICK_RENEWALS));
        join(
            Pace::new(1).serve::<R, _, _, _>(keep_alives, renew),
            Pace::new(1).serve::<R, _, _, _>(readings, read),
        )
        .await
        .0
    }

    /// A message has one reply, so keep-alives that will wait for the log get their own.
    async fn renew(&self, batch: KeepAlives) {
        let (logged, prompt): (KeepAlives, KeepAlives) = {
            let view = self.state.view();
            batch
                .into_iter()
                .partition(|it| view.leases().get(it.request).is_some_and(|lease| lease.deadline().is_some()))
        };
        join(self.send(prompt), self.send(logged)).await;
    }

    async fn send(&self, batch: KeepAlives) {
        if batch.is_empty() {
            return;
        }
        let ttls = match self.consensus.ask_leader(Request::LeaseKeepAlive(ids(&batch))).await {
            Some(Reply::LeaseKeepAlive(ttls)) => ttls.ok(),
            _ => None,
        };
        respond(batch, ttls);
    }

    async fn read(&self, batch: Batch<Reading>) {
        let readings = self.readings(&ids(&batch)).await;
        respond(batch, readings);
    }

    async fn readings(&self, ids: &[LeaseId]) -> Option<Vec<Reading>> {
        let (question, deadline) =
            (lease_reading::encode_question(ids), self.state.deadline(RequestContext::default()));
        lease_reading::decode_answer(
            &self.consensus.read_at_leader(Purpose::Control, question, deadline).await?,
        )
    }
}

fn ids<T>(batch: &Batch<T>) -> Vec<LeaseId> {
    batch.iter().map(|queued| queued.request).collect()
}

/// Without responses, the callers look for the leader again.
fn respond<T: Clone>(batch: Batch<T>, responses: Option<Vec<T>>) {
    let Some(responses) = responses.filter(|responses| responses.len() == batch.len()) else {
        return respond_to_all(batch, &Err(Refusal::NotLeader));
    };
    for (queued, response) in batch.into_iter().zip(responses) {
        // Sending fails if the client gave up at its deadline.
        let _ = queued.response.send(Ok(response));
    }
}
