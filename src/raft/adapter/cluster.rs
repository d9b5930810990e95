//! The store's view of the other members.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::raft::peer::Peers;
use crate::runtime::Runtime;
use crate::state::members::Members;
use crate::store::Cluster;
use crate::store::codec::peer::{Purpose, Reply, Request};

impl<R: Runtime> Cluster for Peers<R> {
    fn applied(&self, members: &Members, index: u64) {
        self.roster.applied(members, Some(index));
    }

    fn others(&self) -> Vec<u64> {
        Peers::others(self)
    }

    fn ask_for_values(&self, member: u64, question: Bytes) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(async move {
            let answer = self.link(member, Purpose::Forward).ok()?.submit(Request::Read(question));
            match answer.await {
                Ok(Ok(Reply::Read(answer))) => Some(answer),
                _ => None,
            }
        })
    }
}
