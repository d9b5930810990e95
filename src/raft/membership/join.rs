//! Admits processes that join the cluster: new members that an operator has added or listed, and members that have lost
//! their data and ask to be replaced (`--replace-lost-member`).

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;

use crate::raft::RaftMember;
use crate::raft::peer::ask_to_join;
use crate::runtime::{Instant, Runtime, lock, member_at, timeout};
use crate::store::codec::envelope;
use crate::store::codec::join::{Cluster, Question};
use crate::types::{Command, Envelope, Member, MemberChange, RequestId, member_add_command};

/// How the reason begins for a process whose URLs no member has, in all releases.
pub(crate) const NOT_LISTED: &str = "no member has the peer URLs";
/// The reason that a member gives while it waits for the other founders.
pub(crate) const FOUNDING: &str = "the member has no data, and waits for its cluster to begin";
/// Time for the leader's answer to a question that is passed on. The process that asks waits a little longer.
const LEADER_TIMEOUT: Duration = Duration::from_secs(4);
/// Time for which a member must have been silent before the leader replaces or removes it, in election timeouts.
pub(super) const SILENT_ELECTIONS: u32 = 10;
/// Minimum time between two replacements, in election timeouts.
const PAUSE_ELECTIONS: u32 = 60;

/// Replacements of lost members, as the leader remembers them.
#[derive(Default)]
pub(in crate::raft) struct Replacements {
    /// The members that have asked, and since when each has been silent.
    silent: BTreeMap<u64, Instant>,
    /// Time of the last replacement.
    last: Option<Instant>,
}

impl Replacements {
    /// Whether `lost` may be replaced now. Errors: the reason in words.
    fn permit(
        &mut self,
        lost: u64,
        is_connected: bool,
        now: Instant,
        election: Duration,
    ) -> Result<(), String> {
        let since = self.silent.entry(lost).or_insert(now);
        if is_connected {
            *since = now;
        }
        let (needed, pause) = (election * SILENT_ELECTIONS, election * PAUSE_ELECTIONS);
        if now - *since < needed {
            return Err(format!("the lost member must be silent for {needed:?} first"));
        }
        if self.last.is_some_and(|last| now - last < pause) {
            return Err(format!("another member was replaced less than {pause:?} ago"));
        }
        Ok(())
    }
}

impl<R: Runtime> RaftMember<R> {
    /// The cluster, for a process that joins it. Errors: the reason in words. It names no ids, because unknown clients
    /// may receive it.
    pub async fn admit_joining(&self, question: Question) -> Result<Cluster, String> {
        if self.is_founding() {
            return Err(FOUNDING.to_owned());
        }
        let members: Vec<Member> = self.store.lock().state.members().iter().cloned().collect();
        let listed = member_at(&self.peers.net, &members, &question.peer_urls).await;
        if listed.is_none() && self.expects(&question.peer_urls) {
            self.add_listed(question.peer_urls).await?;
            return Err("the member is being added; ask again".to_owned());
        }
        let urls = question.peer_urls.join(",");
        let add = member_add_command("NAME", &question.peer_urls, false);
        let listed = listed.ok_or_else(|| format!("{NOT_LISTED} {urls}; add this one first with {add}"))?;
        // A member that has not published itself may still have voted.
        let has_data = listed.is_started()
            || question.replacement.is_some() && self.peers.roster.directory(listed.id).await != 0;
        if !has_data {
            return Ok(Cluster { cluster_id: self.local.cluster_id, members });
        }
        let id = question.replacement.ok_or_else(|| {
            format!(
                "the member at {urls} has already been bootstrapped; start it with its data directory, or if that is \
                 lost, run 'etcdctl member remove ID' and {add} first"
            )
        })?;
        if let Some(leader) = self.leadership.active_leader().filter(|id| *id != self.local.member_id) {
            return self.pass_to_leader(leader, &question).await;
        }
        let peer_urls = listed.peer_urls.clone();
        let member = Member { id, peer_urls, is_learner: listed.is_learner, ..Member::default() };
        self.replace_lost(listed.id, member).await?;
        Err("the member is being replaced; ask again".to_owned())
    }

    /// Passes a question on. The process that asks may not know the leader.
    async fn pass_to_leader(&self, leader: u64, question: &Question) -> Result<Cluster, String> {
        for address in self.peers.roster.addresses(leader).unwrap_or_default() {
            let asked = ask_to_join::<R>(&self.peers.net, &address, question);
            if let Some(Ok(answer)) = timeout::<R, _>(LEADER_TIMEOUT, asked).await {
                return answer;
            }
        }
        Err("the leader does not respond".to_owned())
    }

    async fn replace_lost(&self, lost: u64, member: Member) -> Result<(), String> {
        if !self.change_rules().replaces_lost {
            return Err("the leader runs without --replace-lost-member".to_owned());
        }
        if !self.leadership.is_leader() {
            return Err("the cluster has no leader".to_owned());
        }
        let others: Vec<_> =
            self.store.lock().state.members().iter().filter(|other| other.id != lost).cloned().collect();
        let current = self.leadership.server.borrow_watched().membership_config.clone();
        let is_voter = |id| current.voter_ids().any(|voter| voter == id);
        if !others.iter().all(|other| other.is_started() && (other.is_learner || is_voter(other.id))) {
            return Err("another member is being added".to_owned());
        }
        let is_connected = self.peers.connected_since(lost).is_some();
        lock(&self.replacements).permit(lost, is_connected, R::now(), self.leadership.election_timeout)?;
        tracing::warn!(
            lost = format!("{lost:x}"),
            replacement = format!("{:x}", member.id),
            "a member has lost its data and is replaced by a new one"
        );
        sometimes!("a member that lost its data is replaced at its own request");
        self.change_unasked(MemberChange::Replace { lost, member }).await?;
        *lock(&self.replacements) = Replacements { last: Some(R::now()), ..Replacements::default() };
        Ok(())
    }

    /// Makes a change that no client has asked for. Errors: the reason in words.
    pub(super) async fn change_unasked(&self, change: MemberChange) -> Result<(), String> {
        let command = Command::Members(change);
        let envelope = Envelope { request_id: RequestId::default(), caller: None, client: None, command };
        match self.change_members(&envelope::encode(&envelope), self.current_ticket()).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) => Err(error.text().to_owned()),
            Err(_) => Err("the change has no quorum".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_member_must_be_silent_and_others_wait() {
        let election = Duration::from_secs(1);
        let at = |seconds: u64| Instant(seconds * 1_000_000_000);
        let mut replacements = Replacements::default();
        let permit = |replacements: &mut Replacements, lost, is_connected, seconds| {
            replacements.permit(lost, is_connected, at(seconds), election).is_ok()
        };
        assert!(!permit(&mut replacements, 1, false, 100));
        assert!(!permit(&mut replacements, 1, true, 109), "the old process still runs");
        assert!(!permit(&mut replacements, 1, false, 112));
        assert!(!permit(&mut replacements, 3, false, 113), "each member has its own time");
        assert!(permit(&mut replacements, 1, false, 119));
        replacements.last = Some(at(119));
        assert!(!permit(&mut replacements, 2, false, 120));
        assert!(!permit(&mut replacements, 2, false, 140), "only one member a minute");
        assert!(permit(&mut replacements, 2, false, 179));
    }
}
