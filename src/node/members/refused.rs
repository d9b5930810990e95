//! The end of a member that its cluster has refused for good: it was removed, or it has lost its data. With
//! `--replace-lost-member` a member that has lost its data is replaced by a new one in the same directory.

use std::collections::BTreeSet;
use std::time::Duration;

use super::identity;
use super::join::{ask_members, identity_of, question, replacement_rounds};
use crate::codec::peer;
use crate::node::{Node, advice};
use crate::runtime::{Either, Observation, Runtime, select};
use crate::types::Member;

/// Time for which a removed member still answers its clients (etcd:CL8).
const REMOVED_GRACE: Duration = Duration::from_secs(1);

/// Reason why a member must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndReason {
    /// It was removed from the cluster.
    Removed,
    /// Its data directory is empty or an old copy, so it has forgotten what it acknowledged.
    LostData,
    /// It had lost its data. The next start in the same directory is a new member of the cluster.
    Replaced,
}

impl<R: Runtime> Node<R> {
    /// Waits until this member can never take part in its cluster again. Returns the reason, also in words.
    pub async fn must_end(&self) -> (EndReason, String) {
        let refused = select(self.inner.consensus.must_end(), self.inner.integrity.diverged()).await;
        let id = format!("{:x}", self.inner.member_id);
        let end = match refused {
            Either::First(end) => end,
            // Data that differs is as good as lost.
            Either::Second(()) => peer::EndReason::LostData,
        };
        let is_replaced = self.inner.config.replace_lost_member;
        loop {
            if is_replaced {
                match self.become_new_member(end).await {
                    Ok(()) => {
                        let text = format!("a new member replaces member {id} in its data directory");
                        return (EndReason::Replaced, text);
                    }
                    Err(reason) => tracing::warn!(reason, "the member was not replaced"),
                }
            }
            match self.has_diverged() {
                true if is_replaced => {}
                // It tells why it does not serve.
                true => std::future::pending().await,
                false => break,
            }
        }
        let (id, name) = (self.inner.member_id, self.inner.config.name.clone());
        let own = self.last_members().await.unwrap_or_default().into_iter().find(|member| member.id == id);
        let own = own.map(|own| Member { name, ..own });
        match end {
            peer::EndReason::Removed => {
                R::sleep(REMOVED_GRACE).await;
                (EndReason::Removed, advice::removed(id, own.as_ref()))
            }
            peer::EndReason::LostData => (EndReason::LostData, advice::lost_data(id, own.as_ref())),
        }
    }

    /// Whether another member may rely on a vote or a log entry of this one.
    pub(crate) fn has_taken_part(&self) -> bool {
        self.inner.consensus.has_taken_part()
    }

    /// The newest member list at hand that has this member.
    async fn last_members(&self) -> Result<Vec<Member>, String> {
        let members = self.view().members();
        if members.iter().any(|member| member.id == self.inner.member_id) {
            return Ok(members);
        }
        let identity = identity::read(&self.inner.disk).await.map_err(|error| error.to_string())?;
        Ok(identity.map_or_else(Vec::new, |identity| identity.members))
    }

    /// Gives the data directory to a new member. A removed member with data replaces none. It only takes over an entry
    /// with its URLs that has not started yet, because the cluster may have replaced it before a crash.
    async fn become_new_member(&self, end: peer::EndReason) -> Result<(), String> {
        let members = self.last_members().await?;
        let (own, others): (Vec<&Member>, Vec<&Member>) =
            members.iter().partition(|member| member.id == self.inner.member_id);
        let own_urls = own.first().map_or(&[][..], |own| own.peer_urls.as_slice());
        let urls: Vec<&String> = others.iter().flat_map(|member| &member.peer_urls).collect();
        // A replacement that loses its data again, and reaches nobody at its start, begins with the id of the initial
        // cluster. That member was removed long ago.
        let has_empty_log = self.inner.consensus.status().last_index.is_none_or(|index| index == 0);
        let has_lost_data =
            end == peer::EndReason::LostData || has_empty_log && !mutant!(SecondLossNotReplaced);
        sometimes!(
            "a replacement loses its data and returns under its first id",
            end == peer::EndReason::Removed && has_empty_log
        );
        if has_lost_data && !self.has_diverged() {
            // Otherwise two emptied members would elect one of them and serve an empty cluster while they wait.
            self.inner.published.stop();
            self.inner.consensus.stop().await;
        }
        let question = question::<R>(own_urls, has_lost_data);
        let rounds = if has_lost_data { replacement_rounds(&self.inner.config) } else { 1 };
        let cluster = ask_members::<R>(&self.inner.net, &urls, &question, rounds).await?;
        let own_urls: BTreeSet<&String> = own_urls.iter().collect();
        let is_own = |member: &&Member| own_urls == member.peer_urls.iter().collect();
        let id = cluster.members.iter().find(is_own).ok_or("the cluster has no member with these URLs")?.id;
        let handed_over = identity::hand_over::<R>(&self.inner.disk, identity_of(id, cluster)).await;
        handed_over.map_err(|error| error.to_string())?;
        R::observe(Observation::Replaced);
        Ok(())
    }
}
