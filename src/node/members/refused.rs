//! The end of a member that its cluster has refused for good: it was removed, or it has lost its data. With
//! `--replace-lost-member` a member that has lost its data is replaced by a new one in the same directory.
//! A directory that the cluster has never known is not: it may have the real data, and the cluster may be the mistake.

use std::time::Duration;

use futures_util::FutureExt;

use super::join::{ROUNDS, ask_members, question, replacement_rounds};
use super::{identity, old_files};
use crate::node::{Node, advice};
use crate::raft::Objection;
use crate::runtime::{Disk, Either, Observation, Runtime, select};
use crate::store::codec::identity::Identity;
use crate::transport::tls::SecureNet;
use crate::types::Member;

/// Pause before a member whose data differs asks for its replacement again.
const REPLACEMENT_PAUSE: Duration = Duration::from_secs(5);
/// Time for which a removed member still answers its clients (etcd:CL8).
const REMOVED_GRACE: Duration = Duration::from_secs(1);

/// Reason why a member must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndReason {
    /// It was removed from the cluster.
    Removed,
    /// Its data directory is empty or an old copy, so it has forgotten what it acknowledged.
    LostData,
    /// It had lost its data, or had none yet. The next start in the same directory is a new member of the cluster.
    Replaced,
}

/// Whether a member with data gives way to a new one after `objection`. `listed` is its data directory in its own member
/// list. That is another than `directory` only if the member has found its data to differ from the quorum's.
pub(in crate::node) fn is_replaceable(objection: Objection, listed: u64, directory: u64) -> bool {
    objection != Objection::OtherDirectory || ![0, directory].contains(&listed) || mutant!(ReplacedDataErased)
}

/// The member that an operator has added at the URLs of the removed member `own`, if the data directory `disk` has room
/// for it. Errors: the reason in words.
pub(in crate::node) async fn find_successor<R: Runtime>(
    (net, disk): (&SecureNet<R>, &R::Disk),
    own: &Member,
    others: &[Member],
) -> Result<Identity, String> {
    old_files::check_room(disk, old_files::saved_bytes(disk).await?, true).await?;
    let seeds: Vec<&String> = others.iter().flat_map(|member| &member.peer_urls).collect();
    ask_members::<R>(net, &seeds, &[question::<R>(&own.peer_urls, false)], ROUNDS).await
}

impl<R: Runtime> Node<R> {
    /// Waits until this member can never take part in its cluster again. Returns the reason, also in words.
    pub async fn must_end(&self) -> (EndReason, String) {
        loop {
            let end = self.refusal().await;
            // A quorum may have accepted it during the grace period, and has then acknowledged writes with it.
            if end.0 != EndReason::Removed || self.inner.consensus.must_end().now_or_never().is_some() {
                return end;
            }
        }
    }

    async fn refusal(&self) -> (EndReason, String) {
        let refused = select(self.inner.consensus.must_end(), self.inner.integrity.diverged());
        let Either::First(refused) = select(refused, Box::pin(self.ask_while_founding())).await else {
            let text =
                "--members-file has changed before the cluster began, so a new member replaces this one";
            return (EndReason::Replaced, text.to_owned());
        };
        let id = format!("{:x}", self.inner.member_id);
        let end = match refused {
            Either::First(end) => end,
            // Data that differs is as good as lost.
            Either::Second(()) => Objection::OldCopy,
        };
        if end == Objection::NewerThanQuorum {
            return self.withdraw().await;
        }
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
                true if is_replaced => R::sleep(REPLACEMENT_PAUSE).await,
                // It tells why it does not serve.
                true => std::future::pending().await,
                false => break,
            }
        }
        let (id, name) = (self.inner.member_id, self.inner.config.name.clone());
        let own = self.last_members().await.unwrap_or_default().into_iter().find(|member| member.id == id);
        let own = own.map(|own| Member { name, ..own });
        match end {
            Objection::Removed => {
                R::sleep(REMOVED_GRACE).await;
                (EndReason::Removed, advice::removed(id, own.as_ref()))
            }
            // That cluster may know the member by another id.
            Objection::AddressTaken => (EndReason::LostData, advice::lost_data(id, None)),
            _ => (EndReason::LostData, advice::lost_data(id, own.as_ref())),
        }
    }

    /// Keeps a quorum of old copies from overwriting this member's data, also once their logs have grown beyond its own.
    async fn withdraw(&self) -> (EndReason, String) {
        sometimes!("a member withdraws from a quorum of old copies");
        if let Err(error) = identity::disown::<R>(&self.inner.disk).await {
            tracing::error!(%error, "the data directory could not be marked as withdrawn; do not restart this member");
        }
        (EndReason::LostData, advice::newer_than_quorum(&self.inner.disk.display()))
    }

    /// Whether another member may rely on a vote or a log entry of this one.
    pub(crate) fn has_taken_part(&self) -> bool {
        self.inner.consensus.has_taken_part()
    }

    /// Whether a later start on this data directory needs anything in it.
    pub(crate) async fn needs_its_files(&self) -> bool {
        self.has_taken_part() || self.inner.consensus.remembers_claim().await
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
    /// with its URLs that has not started yet, because the cluster may have replaced it before a crash. But one
    /// that `--members-file` lists is meant to run at those URLs, whoever has had them since.
    async fn become_new_member(&self, end: Objection) -> Result<(), String> {
        let members = self.last_members().await?;
        let (own, others): (Vec<&Member>, Vec<&Member>) =
            members.iter().partition(|member| member.id == self.inner.member_id);
        let own_urls = own.first().map_or(&[][..], |own| own.peer_urls.as_slice());
        let in_file = self.listed_members().await.unwrap_or_default();
        let mut urls: Vec<&String> = others.iter().flat_map(|member| &member.peer_urls).collect();
        let (own_in_file, more): (Vec<_>, Vec<_>) =
            in_file.iter().flat_map(|member| &member.peer_urls).partition(|url| own_urls.contains(url));
        urls.extend(more.into_iter().filter(|url| !others.iter().any(|other| other.peer_urls.contains(url))));
        let is_blank = self.inner.consensus.is_blank();
        if !is_blank {
            let listed = own.first().map_or(0, |own| own.directory);
            if !is_replaceable(end, listed, self.inner.directory) {
                return Err(
                    "the cluster has never had this data directory, which may hold the only copy of its data"
                        .to_owned(),
                );
            }
            old_files::check_room(&self.inner.disk, self.view().size_bytes(), end == Objection::Removed)
                .await?;
        }
        // A replacement that loses its data again begins with the id of the initial cluster. That member was removed long
        // ago.
        let has_lost_data = end != Objection::Removed
            || !own_in_file.is_empty()
            || is_blank && !mutant!(SecondLossNotReplaced);
        sometimes!(
            "a replacement loses its data and returns under its first id",
            end == Objection::Removed && is_blank
        );
        if has_lost_data && !self.has_diverged() {
            // The leader replaces only a member that is silent.
            self.inner.published.stop();
            self.inner.consensus.stop().await;
        }
        let question = question::<R>(own_urls, has_lost_data);
        let rounds = if has_lost_data { replacement_rounds(&self.inner.config) } else { 1 };
        let successor = ask_members::<R>(&self.inner.net, &urls, &[question], rounds).await?;
        let handed_over =
            identity::hand_over::<R>(&self.inner.disk, successor, !self.inner.consensus.is_blank()).await;
        handed_over.map_err(|error| error.to_string())?;
        R::observe(Observation::Replaced);
        Ok(())
    }
}
