//! The leader brings the voters in line with a list that most of them have (`--members-file`).
//!
//! The list alone changes nothing. A listed member is added when its process asks to join, so one that never starts is
//! in nobody's way. A voter that is not listed is removed once it is silent, so its removal takes nothing from the quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::join::SILENT_ELECTIONS;
use crate::raft::{Consensus, RaftMember};
use crate::runtime::{Instant, Runtime, lock};
use crate::state::members::id;
use crate::types::{Member, MemberChange};

/// What the leader knows of the list and of the voters.
#[derive(Default)]
pub(in crate::raft) struct Listed {
    /// Names and peer URLs. `None` unless most voters have the same list.
    members: Option<Vec<Member>>,
    /// Since when each voter that is not connected has been so.
    silent: BTreeMap<u64, Instant>,
}

impl Listed {
    /// The voters to remove. `silent` are those that are not connected now.
    fn overdue(&mut self, silent: &[Member], now: Instant, election: Duration) -> Vec<u64> {
        let since = |voter: &Member| self.silent.get(&voter.id).copied().unwrap_or(now);
        self.silent = silent.iter().map(|voter| (voter.id, since(voter))).collect();
        let Some(members) = &self.members else { return Vec::new() };
        let is_listed = |voter: &Member| {
            let has_url = |listed: &Member| listed.peer_urls.iter().any(|url| voter.peer_urls.contains(url));
            members.iter().any(|listed| listed.name == voter.name || has_url(listed))
        };
        let is_gone = |voter: &Member| now - self.silent[&voter.id] >= election * SILENT_ELECTIONS;
        silent.iter().filter(|voter| is_gone(voter) && !is_listed(voter)).map(|voter| voter.id).collect()
    }

    fn has(&self, peer_urls: &[String]) -> bool {
        let urls: BTreeSet<&String> = peer_urls.iter().collect();
        self.members.iter().flatten().any(|listed| urls == listed.peer_urls.iter().collect())
    }
}

impl<R: Runtime> Consensus<R> {
    /// Takes the list that most voters have now, if there is one, and removes the voters that are due. Call it
    /// regularly, also while this member does not lead.
    pub(crate) async fn follow_list(&self, members: Option<Vec<Member>>) {
        let member = &self.member;
        if !member.leadership.is_leader() {
            *lock(&member.listed) = Listed::default();
            return;
        }
        let mut silent: Vec<Member> = member.store.lock().state.members().iter().cloned().collect();
        silent.retain(|it| {
            !it.is_learner && it.id != member.local.member_id && member.peers.connected_since(it.id).is_none()
        });
        let overdue = {
            let mut listed = lock(&member.listed);
            listed.members = members;
            listed.overdue(&silent, R::now(), member.leadership.election_timeout)
        };
        for id in overdue {
            sometimes!("a member that has left the members file is removed");
            let removed = format!("{id:x}");
            match member.change_unasked(MemberChange::Remove(id)).await {
                Ok(()) => tracing::info!(removed, "a stopped member that --members-file lacks was removed"),
                Err(reason) => {
                    tracing::warn!(
                        removed,
                        reason,
                        "a member that --members-file lacks cannot be removed yet"
                    );
                    return;
                }
            }
        }
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Whether this member leads, and the list has a member with these URLs.
    pub(super) fn expects(&self, peer_urls: &[String]) -> bool {
        self.leadership.is_leader() && lock(&self.listed).has(peer_urls)
    }

    /// Adds a voter that it [expects](Self::expects). Errors: the reason in words.
    pub(super) async fn add_listed(&self, mut peer_urls: Vec<String>) -> Result<(), String> {
        peer_urls.sort();
        let id = id::added_member_id(&peer_urls, R::wall_time().0 / 1_000_000_000);
        let (added, urls) = (format!("{id:x}"), peer_urls.join(","));
        sometimes!("a member in the members file is added at its own request");
        let outcome =
            self.change_unasked(MemberChange::Add(Member { id, peer_urls, ..Member::default() })).await;
        match &outcome {
            Ok(()) => tracing::info!(added, urls, "a member in --members-file has started and was added"),
            Err(reason) => tracing::warn!(urls, reason, "a member in --members-file cannot be added yet"),
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, name: &str, host: &str) -> Member {
        Member { id, name: name.into(), peer_urls: vec![format!("http://{host}:2380")], ..Member::default() }
    }

    #[test]
    fn only_a_voter_that_is_unlisted_and_has_long_been_silent_is_removed() {
        let overdue = |listed: &mut Listed, silent: &[Member], seconds: u64| {
            listed.overdue(silent, Instant(seconds * 1_000_000_000), Duration::from_secs(1))
        };
        let silent =
            [member(1, "a", "moved"), member(2, "renamed", "b"), member(3, "c", "c"), member(4, "", "d")];
        let mut listed = Listed::default();
        assert_eq!(overdue(&mut listed, &silent, 100), [0_u64; 0]);
        assert_eq!(overdue(&mut listed, &silent[..3], 150), [0_u64; 0], "the voters agree on no list");
        listed.members = Some(vec![member(0, "a", "a"), member(0, "b", "b")]);
        assert_eq!(overdue(&mut listed, &silent, 151), [3], "4 was connected a moment ago");
        assert_eq!(overdue(&mut listed, &silent, 160), [3]);
        assert_eq!(overdue(&mut listed, &silent, 161), [3, 4]);
        assert_eq!(overdue(&mut listed, &[], 162), [0_u64; 0]);
    }
}
