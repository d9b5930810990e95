//! Tasks of a member that keep the member list current and tell the operator about the leader.

use std::time::Duration;

use super::{downgrade, file, level};
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::{Runtime, SideJob, select};
use crate::types::{Command, Member};

/// Time between attempts to publish this member's name and client URLs.
const PUBLISH_RETRY: Duration = Duration::from_millis(500);
/// Time between records of what members have acknowledged.
const ACKNOWLEDGED_INTERVAL: Duration = Duration::from_secs(1);
/// Time between looks at the leader, for the log.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// Starts all of them. They end when the node stops.
pub(in crate::node) fn start<R: Runtime>(node: &Node<R>) {
    R::spawn("publish", publish(node.clone())).detach();
    node.start_side_job(SideJob::Logging, report_leader);
    R::spawn("acknowledged", record_acknowledged(node.clone())).detach();
    R::spawn("level", level::follow_members(node.clone())).detach();
    node.start_side_job(SideJob::Maintenance, downgrade::end_when_complete);
    if node.config().members_file.is_some() {
        node.start_side_job(SideJob::Maintenance, file::follow);
    }
}

/// Publishes this member's name, client URLs and data directory through the log, until it succeeds once (etcd:CL11).
async fn publish<R: Runtime>(node: Node<R>) {
    let config = &node.inner.config;
    let member = Member {
        id: node.inner.member_id,
        name: config.name.clone(),
        client_urls: config.advertise_client_urls.clone(),
        directory: node.inner.directory,
        ..Member::default()
    };
    while !node.is_stopping() {
        let is_listed = |listed: &Member| {
            let own = |member: &Member| {
                (member.id, member.name.clone(), member.client_urls.clone(), member.directory)
            };
            own(listed) == own(&member)
        };
        if node.view().members().iter().any(is_listed) {
            return;
        }
        if node.propose(Command::Publish(member.clone()), RequestContext::default()).await.is_ok() {
            return;
        }
        sometimes!("a member publishes its URLs again after a failure");
        mutant!(PublishTriedOnce => return);
        select(node.stopping(), R::sleep(PUBLISH_RETRY)).await;
    }
}

/// Records how far the members have acknowledged the log, while there are writes and this member leads. The first
/// acknowledgement of a member is recorded without writes, too.
async fn record_acknowledged<R: Runtime>(node: Node<R>) {
    let mut recorded = 0;
    while !node.is_stopping() {
        select(node.stopping(), R::sleep(ACKNOWLEDGED_INTERVAL)).await;
        let status = node.inner.consensus.status();
        let committed = status.committed_index.unwrap_or(0);
        let members = node.view().members();
        if !node.leads() || members.len() < 2 {
            continue;
        }
        let Some(indexes) = node.inner.consensus.acknowledged() else { continue };
        let is_first = |(id, index): &(u64, u64)| {
            *index > 0 && members.iter().any(|member| member.id == *id && member.acknowledged == 0)
        };
        // The record is an entry itself.
        if committed <= recorded + 1 && !indexes.iter().any(is_first) {
            continue;
        }
        recorded = committed;
        // After an error another member may lead, which goes on.
        let _ = node.propose_as_leader(Command::Acknowledged(indexes)).await;
    }
}

/// Logs once when the leader is lost and once when there is one again.
async fn report_leader<R: Runtime>(node: Node<R>) {
    let mut known = None;
    while !node.is_stopping() {
        let leader = node.inner.consensus.status().leader;
        if known != leader {
            node.inner.v2.iter().for_each(|hub| hub.note_leader(leader));
        }
        match (known, leader) {
            (Some(lost), None) => {
                let last_leader = format!("{lost:x}");
                let reason = if lost == node.inner.member_id {
                    "no response from a quorum"
                } else {
                    "it is not responding"
                };
                tracing::warn!(last_leader, reason, "leader lost; writes and linearizable reads are blocked");
            }
            (None, Some(leader)) => tracing::info!(leader = format!("{leader:x}"), "leader found"),
            _ => {}
        }
        known = leader;
        select(node.stopping(), R::sleep(REPORT_INTERVAL)).await;
    }
}
