//! Votes and leaders.

use etched::types::{LogPosition, Vote};

use super::{Raft, Replica, index};
use crate::violation::{Checked, violation};

/// The term and index of a log's last entry. Elections compare logs in this order.
pub(super) type LogEnd = Option<(u64, u64)>;

impl Raft {
    /// `raft:monotonic-state` and `raft:durable-before-reply`; `raft:one-vote-per-term` if the member
    /// votes for itself.
    pub(super) fn vote_saved(&mut self, node: u32, vote: Vote) -> Checked {
        let replica = self.replicas.entry(node).or_default();
        if rank(Some(vote)) < rank(replica.vote) {
            violation!("raft:monotonic-state", "n{node} saved {vote:?} after {:?}", replica.vote);
        }
        if rank(replica.disk.vote()) < rank(Some(vote)) {
            violation!(
                "raft:durable-before-reply",
                "n{node} reported {vote:?} as durable, but its disk holds {:?}",
                replica.disk.vote()
            );
        }
        replica.vote = Some(vote);
        let Some(own) = vote.voted_for.filter(|candidate| replica.member == Some(*candidate)) else {
            return Ok(());
        };
        self.one_vote(node, vote.term, own)?;
        if vote.committed {
            return self.has_majority(node, own, vote.term);
        }
        let campaign = (vote.term, self.log_end(&self.replicas[&node]));
        self.replicas.entry(node).or_default().campaign = Some(campaign);
        Ok(())
    }

    /// The end of the durable log, or of the checkpoint that has replaced it.
    fn log_end(&self, replica: &Replica) -> LogEnd {
        let checkpoint = replica.checkpoint.and_then(|index| self.agreed.get(&index)?.position);
        [replica.disk.last(), checkpoint].into_iter().flatten().map(|last| (last.term, last.index)).max()
    }

    /// `raft:election-safety`, before two candidates happen to miscount in one term.
    fn has_majority(&mut self, node: u32, leader: u64, term: u64) -> Checked {
        let replica = self.replicas.entry(node).or_default();
        // A leader that resumes after a restart was judged before.
        if replica.campaign.take().is_none_or(|(own, _)| own != term) {
            return Ok(());
        }
        let voters = &self.replicas[&node].voters;
        let is_known = |voter: &u64| self.replicas.values().any(|replica| replica.member == Some(*voter));
        let has_voted = |voter: &&u64| {
            self.replicas.keys().any(|node| self.votes.get(&(*node, Some(**voter), term)) == Some(&leader))
        };
        let (votes, total) = (voters.iter().filter(has_voted).count(), voters.len());
        if total > 0 && voters.iter().all(is_known) && votes * 2 <= total {
            violation!("raft:election-safety", "n{node} leads term {term} with {votes} of {total} votes");
        }
        Ok(())
    }

    /// `raft:leader-completeness`, before such a vote elects a leader that lacks a committed entry.
    fn is_up_to_date(&self, node: u32, term: u64, candidate: u64) -> Checked {
        let voter = &self.replicas[&node];
        // A grant is reported once it is durable. A new leader may have extended the voter's log by then.
        if self.leaders.range(term..).next().is_some() || rank(voter.vote) != Some((term, false)) {
            return Ok(());
        }
        let Some((rival, replica)) = self.replicas.iter().find(|(_, it)| it.member == Some(candidate)) else {
            return Ok(());
        };
        let Some((_, at_campaign)) = replica.campaign.filter(|(own, _)| *own == term) else { return Ok(()) };
        let own = voter.disk.last().map(|last| (last.term, last.index));
        if let Some(own) = own
            && let Some(other) = at_campaign.max(self.log_end(replica)).filter(|other| *other < own)
        {
            violation!(
                "raft:leader-completeness",
                "n{node}, whose log ends at index {} of term {}, votes for n{rival}, whose log ends at index {} \
                 of term {}",
                own.1,
                own.0,
                other.1,
                other.0
            );
        }
        Ok(())
    }

    /// `raft:durable-before-reply` and `raft:one-vote-per-term`.
    pub(super) fn vote_granted(&mut self, node: u32, term: u64, candidate: u64) -> Checked {
        let durable = self.replicas.entry(node).or_default().disk.vote();
        let matches = durable.is_some_and(|vote| {
            vote.term > term || (vote.term == term && (vote.voted_for == Some(candidate) || vote.committed))
        });
        if !matches {
            violation!(
                "raft:durable-before-reply",
                "n{node} granted {candidate:x} its vote in term {term}, but its disk holds {durable:?}"
            );
        }
        self.one_vote(node, term, candidate)?;
        self.is_up_to_date(node, term, candidate)
    }

    fn one_vote(&mut self, node: u32, term: u64, candidate: u64) -> Checked {
        let member = self.replicas.entry(node).or_default().member;
        let known = *self.votes.entry((node, member, term)).or_insert(candidate);
        if known != candidate {
            violation!(
                "raft:one-vote-per-term",
                "n{node} voted for {known:x} and {candidate:x} in term {term}"
            );
        }
        Ok(())
    }

    /// `raft:election-safety` and `raft:leader-completeness`.
    pub(super) fn leads(&mut self, node: u32, term: u64) -> Checked {
        let Some(member) = self.replicas.entry(node).or_default().member else { return Ok(()) };
        self.one_leader(term, member)?;
        self.note_inherited_entries(node, term);
        let Some(commit) = self.commit.filter(|commit| commit.term < term) else { return Ok(()) };
        let replica = &self.replicas[&node];
        let covered = replica.checkpoint.max(replica.applied).max(index(replica.disk.purged()));
        if replica.log.get(&commit.index) != Some(&commit.term) && covered < Some(commit.index) {
            violation!(
                "raft:leader-completeness",
                "n{node} leads term {term} without {commit:?}, which is committed"
            );
        }
        Ok(())
    }

    /// `raft:election-safety` for a member in any other role. One that names itself would do a leader's work beside its
    /// successor.
    pub(super) fn follows(&self, node: u32, term: u64, leader: u64) -> Checked {
        if self.replicas.get(&node).is_some_and(|replica| replica.member == Some(leader)) {
            violation!(
                "raft:election-safety",
                "n{node} has stepped down in term {term}, but names itself as the leader"
            );
        }
        Ok(())
    }

    fn note_inherited_entries(&mut self, node: u32, term: u64) {
        let replica = &self.replicas[&node];
        // The entries before an uncommitted change of the membership may have had one voter less.
        let total = replica.voters.len().saturating_sub(1);
        let is_on_minority = |position: &LogPosition| {
            2 * self.replicas.values().filter(|it| it.has_held(*position)).count() <= total
        };
        let uncommitted = replica.log.range(index(self.commit).map_or(0, |commit| commit + 1)..);
        let first = uncommitted.filter_map(|(index, _)| replica.disk.position(*index)).find(is_on_minority);
        self.replicas.entry(node).or_default().inherited = first.map(|first| (term, first.index));
    }

    /// `raft:leader-completeness`, before a rival happens to exist: a leader commits an entry of an earlier term only
    /// together with one of its own (Raft paper, section 5.4.2).
    pub(super) fn commits_in_its_term(&self, node: u32, position: LogPosition) -> Checked {
        let replica = &self.replicas[&node];
        let Some((term, first)) = replica.inherited else { return Ok(()) };
        if position.term >= term || position.index < first || rank(replica.vote) != Some((term, true)) {
            return Ok(());
        }
        let own = replica.log.range(position.index..).find(|(_, own)| **own == term);
        if !own.is_some_and(|(index, _)| self.has_on_quorum(node, *index)) {
            violation!(
                "raft:leader-completeness",
                "n{node} commits {position:?} in term {term}, of which no entry is on a quorum"
            );
        }
        Ok(())
    }

    /// `raft:leader-completeness`, before the election that would break it: no voter that lacks a committed entry has a
    /// log for which a majority would vote. Figure 8 of the Raft paper needs several more crashes to lose the entry.
    pub(super) fn outlasts_elections(&self, node: u32, position: LogPosition) -> Checked {
        let ids = &self.replicas[&node].voters;
        let votes = |replica: &Replica| replica.member.is_some_and(|member| ids.contains(&member));
        let voters: Vec<(&u32, &Replica)> =
            self.replicas.iter().filter(|(_, replica)| votes(replica)).collect();
        let holds =
            |replica: &Replica| replica.disk.holds(position) || replica.checkpoint >= Some(position.index);
        let end = |replica: &Replica| replica.disk.last().map(|last| (last.term, last.index));
        // The end of a log says nothing if a snapshot has replaced it, or a fault.
        let is_plain =
            |replica: &Replica| !replica.has_lost_log && replica.checkpoint <= index(replica.disk.last());
        if !voters.iter().all(|(_, replica)| is_plain(replica)) {
            return Ok(());
        }
        for (rival, replica) in voters.iter().filter(|(_, replica)| !holds(replica)) {
            let is_later = end(replica).is_some_and(|(term, _)| term > position.term);
            let supporters = voters.iter().filter(|(_, voter)| end(voter) <= end(replica)).count();
            if is_later && supporters * 2 > ids.len() {
                violation!(
                    "raft:leader-completeness",
                    "{position:?} is committed, but n{rival} lacks it and could win an election with {:?}",
                    replica.disk.last()
                );
            }
        }
        Ok(())
    }

    /// Positions may leave the leader out (0), because a term has only one.
    pub(super) fn one_leader(&mut self, term: u64, leader: u64) -> Checked {
        if leader == 0 {
            return Ok(());
        }
        let known = *self.leaders.entry(term).or_insert(leader);
        if known != leader {
            violation!("raft:election-safety", "{known:x} and {leader:x} both lead term {term}");
        }
        Ok(())
    }
}

/// Votes only move up in this order.
pub(super) fn rank(vote: Option<Vote>) -> Option<(u64, bool)> {
    vote.map(|vote| (vote.term, vote.committed))
}
