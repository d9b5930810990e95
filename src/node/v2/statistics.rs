//! What `/v2/stats` shows. Open to everyone.

use super::hub::Hub;
use crate::node::Node;
use crate::raft::LinkStatistics;
use crate::runtime::{Role, Runtime, WallTime};

pub(crate) struct Statistics {
    pub role: Role,
    pub started: WallTime,
    pub leader: Option<u64>,
    pub leader_since: WallTime,
    /// Each other member with its ID.
    pub links: Vec<(u64, LinkStatistics)>,
    pub received_appends: u64,
    /// The store's counts, by etcd's names.
    pub store: Vec<(String, u64)>,
}

impl Statistics {
    pub(super) fn of<R: Runtime>(node: &Node<R>, hub: &Hub<R>) -> Statistics {
        let (consensus, status) = (&node.inner.consensus, node.inner.consensus.status());
        let others =
            node.view().members().into_iter().map(|member| member.id).filter(|id| *id != node.member_id());
        let links = others.map(|id| (id, consensus.link_statistics(id))).collect();
        let (published, mut store) = (hub.lock(), hub.counts.named());
        store.push(("watchers".to_owned(), published.queues.len() as u64));
        let (noted, since) = published.leader;
        Statistics {
            role: status.role,
            started: hub.started,
            leader: status.leader,
            leader_since: if noted == status.leader { since } else { R::wall_time() },
            links,
            received_appends: consensus.received_appends(),
            store,
        }
    }
}
