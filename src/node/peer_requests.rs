//! Requests of other members that consensus hands to the node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::requests::Scope;
use super::sharing::budget::Urgency;
use super::{Inner, Node};
use crate::backup::snapshot::json_of;
use crate::raft::{NodeRequestHandler, PeerLimits};
use crate::runtime::{Runtime, timeout};
use crate::store::codec::peer::{Refusal, Reply, Request};
use crate::store::codec::{lease_reading, members_file, memory, outcome, settings};
use crate::types::limits::MAX_TICK_RENEWALS;

/// The largest frame of another member, as a multiple of the budget for all of them.
const FRAME_BUDGETS: usize = 4;
/// What a connection may always hold, so that votes and heartbeats never wait for memory.
const PROGRESS_BYTES: usize = 1024 * 1024;

pub(super) fn install<R: Runtime>(node: &Node<R>) {
    node.inner.consensus.install_node_handler(PeerRequests(Arc::downgrade(&node.inner)));
    let (budgets, space) = (node.inner.budgets.clone(), node.inner.space.clone());
    node.inner.consensus.limit_peers(PeerLimits {
        // Frames cannot be refused without an outage, except those that would end a small member anyway.
        max_frame_bytes: FRAME_BUDGETS * budgets.peers().bytes().max(node.config().max_request_bytes),
        transfer_timeout: Duration::from_millis(node.config().transfer_timeout_ms),
        meter: Box::new(move |member| {
            let (mut charge, budget) = (budgets.admit_peer(member), budgets.peers().clone());
            let space = space.clone();
            Box::new(move |bytes| {
                charge.resize(bytes, Urgency::Forced).expect("other members are never evicted");
                // The log copies the entries that it writes, so even the smallest budget could use up the reserve.
                bytes < PROGRESS_BYTES || !(budget.is_exceeded() || space.memory.is_tight())
            })
        }),
    });
}

/// The reference is weak, because the node's consensus owns this handler.
struct PeerRequests<R: Runtime>(Weak<Inner<R>>);

impl<R: Runtime> NodeRequestHandler for PeerRequests<R> {
    fn handle(&self, request: Request) -> BoxFuture<'static, Reply> {
        let node = self.0.upgrade().map(|inner| Node { inner, scope: Scope::Member });
        Box::pin(async move {
            let Some(node) = node else { return Reply::Failed("the member is stopping".to_string()) };
            match request {
                Request::LeaseKeepAlive(ids) => {
                    // Requests that wait for a stalled log must not use up the link, which also carries votes.
                    let (leader, limit) = (node.lease_leader(), node.deadline(Default::default()) - R::now());
                    let ttls = timeout::<R, _>(limit, leader.keep_alive_for_peer(ids)).await;
                    Reply::LeaseKeepAlive(ttls.unwrap_or(Err(Refusal::NotLeader)))
                }
                Request::Digest(index) => Reply::Digest(node.digest_at(index).await),
                _ => Reply::Failed("this link does not accept such a request".to_string()),
            }
        })
    }

    fn read(&self, question: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let node = self.0.upgrade().map(|inner| Node { inner, scope: Scope::Member });
        // At once, because the write follows.
        if let Some(id) = outcome::decode_question(&question)
            && let Some(node) = node.clone()
        {
            return Box::pin(node.outcome_for_peer(id));
        }
        Box::pin(async move {
            if let Some(ids) = lease_reading::decode_question(&question) {
                let ids = Some(ids).filter(|ids| ids.len() <= MAX_TICK_RENEWALS)?;
                return Some(lease_reading::encode_answer(
                    &node?.lease_leader().read_own_clock(ids).await.ok()?,
                ));
            }
            if let Some(question) = settings::decode_question(&question) {
                return Some(node?.answer_settings(question).await);
            }
            if question == members_file::QUESTION {
                return node?.answer_members_file().await;
            }
            match memory::decode_question(&question) {
                Some(index) => node?.space_guard().report_memory(index).await,
                None => node?.read_for_peer(&question).await,
            }
        })
    }

    fn page(&self, path: &str) -> Option<String> {
        let node = Node { inner: self.0.upgrade()?, scope: Scope::Member };
        match path {
            "/members" => {
                let members: Vec<String> =
                    node.view().members().iter().map(|it| json_of(it).to_string()).collect();
                Some(format!("[{}]\n", members.join(",")))
            }
            "/version" => Some(node.versions().json()),
            "/takeover" => node.inner.takeover_page.get().cloned(),
            _ => None,
        }
    }
}
