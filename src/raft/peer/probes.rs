//! Pings all other members now and then, so that links stay open and [`Peers::connected_since`] is known also without a
//! leader. A member that replies that it cannot dial this one is called back.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::io::AsyncWriteExt;

use super::accept::{RequestHandler, serve_connection};
use super::{HANDSHAKE_TIMEOUT, LINKS_PER_MEMBER, Peers};
use crate::runtime::connections::Usage;
use crate::runtime::{Runtime, lock, timeout};
use crate::store::codec::peer::{self, Purpose, Reply, Request};
use crate::transport::tls::SecureStream;

/// Time between two probes of a member.
const INTERVAL: Duration = Duration::from_secs(1);

impl<R: Runtime> Peers<R> {
    /// `handler` serves the requests on callbacks. Runs until its task is dropped.
    pub async fn watch_members(self: Arc<Self>, handler: Arc<dyn RequestHandler>) {
        let mut probes = FuturesUnordered::new();
        loop {
            let next = R::now() + INTERVAL;
            timeout::<R, _>(INTERVAL, async { while probes.next().await.is_some() {} }).await;
            R::sleep_until(next).await;
            let ids = self.roster.ids();
            lock(&self.links).retain(|(member, _), _| ids.contains(member));
            self.roster.accepted.end_removed(|member| self.roster.is_removed(member));
            self.roster.incarnations.forget(|member| self.roster.is_removed(member));
            self.roster.traffic.forget(|member| self.roster.is_removed(member));
            self.roster.callbacks.expire();
            for member in ids.into_iter().filter(|id| *id != self.local.member_id) {
                probes.push(self.probe(member, &handler));
            }
        }
    }

    /// Completes when the callbacks that it has opened end.
    async fn probe(&self, member: u64, handler: &Arc<dyn RequestHandler>) {
        let reply = self.call(member, Purpose::Control, Request::Probe, HANDSHAKE_TIMEOUT).await;
        if matches!(reply, Ok(Reply::Failed(_))) {
            join_all((0..LINKS_PER_MEMBER).map(|_| Box::pin(self.call_back(member, handler.clone())))).await;
        }
    }

    async fn call_back(&self, member: u64, handler: Arc<dyn RequestHandler>) {
        // After a failure the member asks again.
        if let Some(Ok(stream)) = timeout::<R, _>(HANDSHAKE_TIMEOUT, self.dial_for(member)).await {
            let _ =
                serve_connection(stream, self.local, self.roster.clone(), handler, Usage::default()).await;
        }
    }

    async fn dial_for(&self, member: u64) -> io::Result<SecureStream<R>> {
        let mut stream = self.dial(member).await?;
        let (own, theirs) = (self.roster.own_directory(), self.roster.directory(member).await);
        let hello = self.local.hello(own, member, theirs, Purpose::Control);
        stream.write_all(&peer::encode_request(0, &Request::Callback(hello))).await?;
        stream.flush().await?;
        Ok(stream)
    }
}
