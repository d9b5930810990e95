//! Runs without synced files, such as those of real processes: what a member reports as durable stands for its disk. So
//! the checks see a reply that comes before its sync, but no sync that did not happen.

use std::collections::VecDeque;

use etched::runtime::Observation;
use etched::types::LogPosition;

use super::{Raft, Replica, index};

/// Changes of a log that are not durable yet, in order.
#[derive(Debug, Default)]
pub(super) struct Unsynced(VecDeque<Change>);

#[derive(Debug)]
enum Change {
    Appended(LogPosition),
    Truncated(Option<LogPosition>),
}

impl Raft {
    /// Takes over what `node` reports as durable. Call this before [`Raft::observe`].
    pub fn trust(&mut self, node: u32, observation: &Observation) {
        let replica = self.replicas.entry(node).or_default();
        match observation {
            Observation::Appended(entries) => {
                replica.unsynced.0.extend(entries.iter().map(|entry| Change::Appended(entry.position)));
            }
            Observation::Truncated(last) => replica.unsynced.0.push_back(Change::Truncated(*last)),
            Observation::Synced(last) => replica.sync(*last),
            Observation::VoteSaved(vote) => replica.disk.set_vote(*vote),
            Observation::Purged(upto) => replica.disk.purge(*upto),
            Observation::SnapshotInstalled { .. } | Observation::Checkpointed { .. } => {
                replica.checkpoint_synced = true;
            }
            // The kernel has kept what a killed process wrote.
            Observation::Recovered { last_log, .. } => {
                replica.sync(*last_log);
                replica.unsynced = Unsynced::default();
            }
            _ => {}
        }
    }

    /// The records of `node` begin with this state, so nothing is known of the time before.
    pub fn begin_with(&mut self, node: u32, state: &Observation) {
        let Observation::Recovered { member, incarnation, applied, last_log, vote, .. } = state else {
            return;
        };
        let replica = self.replicas.entry(node).or_default();
        *replica = Replica {
            member: Some(*member),
            incarnation: *incarnation,
            vote: *vote,
            applied: index(*applied),
            checkpoint: index(*applied),
            ..Replica::default()
        };
        vote.iter().for_each(|vote| replica.disk.set_vote(*vote));
        if let Some(last) = last_log {
            replica.disk.purge(*last);
            replica.log.insert(last.index, last.term);
            // The first member's log is the prefix with which all others must agree.
            if self.chains.is_empty() {
                self.chains.insert((last.index, last.term), 0);
            }
        }
        if index(self.commit) < index(*applied) {
            self.commit = *applied;
        }
    }
}

impl Replica {
    /// The log is durable up to `last`, and so are all earlier changes.
    fn sync(&mut self, last: Option<LogPosition>) {
        while self.disk.last() != last
            && let Some(change) = self.unsynced.0.pop_front()
        {
            match change {
                Change::Appended(position) => self.disk.append(position),
                Change::Truncated(last) => self.disk.truncate(last),
            }
        }
        // The log continues behind an installed snapshot.
        if let Some(last) = last.filter(|last| !self.disk.held(*last)) {
            self.disk.purge(last);
        }
    }
}
