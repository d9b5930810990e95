//! Keep-alives of leases, on a stream that stays open.

use etched::runtime::channel::mpsc;
use etched::runtime::timeout;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use futures_util::stream::poll_fn;
use sim_check::monitoring::Moment;
use sim_check::{Awaited, Violation};
use sim_world::SimRuntime;
use tonic::Streaming;

use super::LeaseHolder;
use crate::clients::session::CALL_TIMEOUT;
use crate::clients::transport::Channel;
use crate::timeline::ClientCall;

/// An open keep-alive stream.
pub struct KeepAliveStream {
    requests: mpsc::Sender<pb::LeaseKeepAliveRequest>,
    responses: Responses,
    /// The member when the stream was last used.
    served: Moment,
}

type Responses = Streaming<pb::LeaseKeepAliveResponse>;

/// A new stream. Through the gateway its responses begin only after the first request.
fn open(
    channel: Channel,
) -> (mpsc::Sender<pb::LeaseKeepAliveRequest>, BoxFuture<'static, Option<Responses>>) {
    let (requests, mut receiver) = mpsc::channel(16);
    let outgoing = poll_fn(move |cx| receiver.poll_recv(cx));
    let responses =
        async move { Some(LeaseClient::new(channel).lease_keep_alive(outgoing).await.ok()?.into_inner()) };
    (requests, responses.boxed())
}

impl LeaseHolder {
    /// Keeps lease `id` alive, sometimes together with leases of other clients and unknown ids.
    pub(super) async fn keep_alive(&mut self, id: i64) {
        let mut ids = vec![id];
        if self.random.below(4) == 0 {
            ids.extend(self.session.run.leases().iter().take(3));
            ids.push(1 + self.random.below(12) as i64);
        }
        let done = timeout::<SimRuntime, _>(CALL_TIMEOUT, self.keep_all_alive(&ids)).await;
        if done.flatten().is_none() {
            self.change_member();
        } else if self.random.below(4) == 0 {
            self.keep_alives = None;
        }
    }

    /// Returns the TTL in the last response.
    pub(super) async fn keep_all_alive(&mut self, ids: &[i64]) -> Option<i64> {
        // The session may have connected again since. The end of a stream to an earlier process proves nothing.
        let now = self.session.run.moment(self.session.member());
        let (requests, responses) = match self.keep_alives.take().filter(|it| it.served.is_same_process(&now))
        {
            Some(open) => (open.requests, std::future::ready(Some(open.responses)).boxed()),
            None => open(self.session.connect().await?),
        };
        let (client, member) = (self.session.client, self.session.member());
        let served = self.session.run.moment(member);
        let mut pending = Vec::new();
        for id in ids {
            let op = self.session.next_op();
            let call = || ClientCall::new(format!("keep lease {id} alive")).with_lease(*id);
            let exchange = self.session.exchange(op, call);
            let run = &self.session.run;
            let expected = run.expect(client, member, Awaited::KeepAlive(*id));
            pending.push((*id, run.checks().on_keep_alive_call(*id), exchange, expected));
            requests.try_send(pb::LeaseKeepAliveRequest { id: *id }).ok()?;
        }
        let mut responses = responses.await?;
        // Some clients close their side and still wait for the responses.
        let requests = (self.random.below(5) != 0).then_some(requests);
        let (run, mut ttl) = (&self.session.run, None);
        for (id, query, exchange, expected) in pending {
            let Ok(Some(response)) = responses.message().await else {
                run.check(|checks| checks.on_request_failed(expected.request));
                return None;
            };
            let response = exchange.response(std::future::ready(Ok(response))).await.ok()?;
            ttl = Some(response.ttl);
            if response.id == id {
                run.check(|checks| checks.on_keep_alive_return(&query, response.ttl));
            } else {
                let message = format!("the response to a keep-alive of {id} is for {}", response.id);
                run.judge(Err(Violation::new("lease:stays-alive", message)));
            }
        }
        self.keep_alives = requests.map(|requests| KeepAliveStream { requests, responses, served });
        ttl
    }
}
