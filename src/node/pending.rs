//! This member's proposals that are not applied yet, by request id.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::runtime::Instant;
use crate::runtime::channel::oneshot;
use crate::state::Applied;
use crate::types::limits::{MAX_PENDING_PROPOSAL_BYTES, MAX_PENDING_PROPOSALS};
use crate::types::{Error, Gauges, RequestId};

/// Proposals up to this size need no charge: the bound on their number keeps them within a few MiB.
pub const SMALL_PROPOSAL_BYTES: usize = 1024;
/// Questions to the leader in flight. It serves a few hundred requests of a link at a time, and the writes need some.
const MAX_QUESTIONS: usize = 64;
/// The questions of all other members that may wait here.
const MAX_FOREIGN: usize = 16 * MAX_QUESTIONS;

struct PendingProposal {
    bytes: usize,
    since: Instant,
    outcome: oneshot::Sender<Applied>,
    /// Its log index, if the leader has told it.
    index: Option<u64>,
}

/// The pending proposals of one incarnation. Count and bytes of clients' proposals are bounded.
pub struct PendingProposals {
    member: u64,
    incarnation: u64,
    next_sequence: u64,
    /// Invariant: the sum of `bytes` in `by_sequence`.
    bytes: usize,
    by_sequence: BTreeMap<u64, PendingProposal>,
    /// The writes of other members that have asked for the outcome (`lagging_write`).
    foreign: BTreeMap<RequestId, oneshot::Sender<Applied>>,
    /// Each of this member's own questions holds a clone.
    questions: Arc<()>,
    /// The log index of the last snapshot that this member has installed.
    covered: Option<u64>,
    is_closed: bool,
}

impl PendingProposals {
    pub fn new(member: u64, incarnation: u64) -> Self {
        PendingProposals {
            member,
            incarnation,
            next_sequence: 1,
            bytes: 0,
            by_sequence: BTreeMap::new(),
            foreign: BTreeMap::new(),
            questions: Arc::default(),
            covered: None,
            is_closed: false,
        }
    }

    /// Adds a client's proposal. The receiver gets the outcome when this member applies the proposal. Errors:
    /// TooManyRequests if too many are pending (etcd:ERR26); Stopped.
    pub fn register(&mut self, now: Instant) -> Result<(RequestId, oneshot::Receiver<Applied>), Error> {
        if self.is_closed {
            return Err(Error::Stopped);
        }
        if self.by_sequence.len() >= MAX_PENDING_PROPOSALS {
            return Err(Error::TooManyRequests);
        }
        Ok(self.register_own(now))
    }

    /// Counts the encoded size of a registered proposal. Errors: TooManyRequests if the bytes do not fit.
    pub fn charge(&mut self, request_id: RequestId, bytes: usize) -> Result<(), Error> {
        if self.bytes + bytes > MAX_PENDING_PROPOSAL_BYTES || buggify!("no space for a proposal") {
            sometimes!("the pending proposals reach their limit");
            return Err(Error::TooManyRequests);
        }
        if let Some(proposal) = self.by_sequence.get_mut(&request_id.sequence) {
            assert_eq!(proposal.bytes, 0, "a proposal is charged once");
            proposal.bytes += bytes;
            self.bytes += bytes;
        }
        Ok(())
    }

    /// Adds a proposal of the member itself. The bounds do not apply, so that clients cannot block it.
    pub fn register_own(&mut self, now: Instant) -> (RequestId, oneshot::Receiver<Applied>) {
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        let (outcome, receiver) = oneshot::channel();
        self.by_sequence.insert(sequence, PendingProposal { bytes: 0, since: now, outcome, index: None });
        let request_id = RequestId { member: self.member, incarnation: self.incarnation, sequence };
        (request_id, receiver)
    }

    /// When the oldest pending proposal was registered.
    pub fn oldest(&self) -> Option<Instant> {
        self.by_sequence.values().next().map(|proposal| proposal.since)
    }

    /// A place for a question to the leader, until it is dropped. `None` if too many are in flight.
    pub fn begin_question(&self) -> Option<Arc<()>> {
        (Arc::strong_count(&self.questions) <= MAX_QUESTIONS).then(|| self.questions.clone())
    }

    /// The receiver gets the outcome of another member's proposal, if this member applies that from now on.
    pub fn await_foreign(&mut self, request_id: RequestId) -> Option<oneshot::Receiver<Applied>> {
        // A write that was refused or lost never completes.
        self.foreign.retain(|_, outcome| !outcome.is_closed());
        let (outcome, receiver) = oneshot::channel();
        (!self.is_closed && self.foreign.len() < MAX_FOREIGN).then(|| {
            self.foreign.insert(request_id, outcome);
            receiver
        })
    }

    /// Reports the outcome of an applied entry. Returns `applied` if nobody waits for it.
    pub fn complete(&mut self, request_id: RequestId, applied: Applied) -> Option<Applied> {
        let is_own = (request_id.member, request_id.incarnation) == (self.member, self.incarnation);
        let waiter = if is_own {
            self.remove(request_id).map(|it| it.outcome)
        } else {
            self.foreign.remove(&request_id)
        };
        match waiter {
            // Fails if the request has reached its deadline.
            Some(outcome) => outcome.send(applied).err(),
            None => Some(applied),
        }
    }

    /// Removes a proposal whose outcome is no longer needed. Returns whether the outcome was not known yet.
    pub fn forget(&mut self, request_id: RequestId) -> bool {
        let given_up = self.remove(request_id);
        sometimes!("a client gives up a write before its outcome is known", given_up.is_some());
        given_up.is_some()
    }

    /// Fails pending and later proposals, because this member applies nothing more.
    pub fn close(&mut self) {
        self.by_sequence.clear();
        self.foreign.clear();
        (self.bytes, self.is_closed) = (0, true);
    }

    /// Whether the outcome of a proposal is still awaited.
    pub fn contains(&self, request_id: RequestId) -> bool {
        self.by_sequence.contains_key(&request_id.sequence)
    }

    /// Notes the log index at which a proposal was committed.
    pub fn committed(&mut self, request_id: RequestId, index: u64) {
        if Some(index) <= self.covered {
            self.remove(request_id);
        } else if let Some(proposal) = self.by_sequence.get_mut(&request_id.sequence) {
            assert!(proposal.index.is_none(), "a proposal learns its log index once");
            proposal.index = Some(index);
        }
    }

    /// Fails the proposals in a snapshot up to `index`: this member never applies them, so no outcome will come.
    pub fn cover(&mut self, index: u64) {
        mutant!(CoveredWriteWaits => return);
        assert!(self.covered < Some(index), "each snapshot covers more of the log than the last");
        self.covered = Some(index);
        let covered = self.by_sequence.extract_if(.., |_, it| it.index.is_some_and(|own| own <= index));
        self.bytes -= covered.map(|(_, proposal)| proposal.bytes).sum::<usize>();
        self.assert_bytes();
    }

    /// Whether [`PendingProposals::close`] was called.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Number of pending proposals.
    pub fn len(&self) -> usize {
        self.by_sequence.len()
    }

    /// Adds the gauges of the pending proposals.
    pub fn gauges(&self, gauges: &mut Gauges) {
        // Besides the clients' proposals there is one tick of the lease clock at most.
        gauges.add("node.pending_proposals", self.len()).limit(MAX_PENDING_PROPOSALS + 1);
        gauges
            .add("node.foreign_proposals", self.foreign.values().filter(|it| !it.is_closed()).count())
            .limit(MAX_FOREIGN);
        gauges.add("node.pending_proposal_bytes", self.bytes).limit(MAX_PENDING_PROPOSAL_BYTES);
    }

    fn remove(&mut self, request_id: RequestId) -> Option<PendingProposal> {
        let proposal = self.by_sequence.remove(&request_id.sequence)?;
        self.bytes -= proposal.bytes;
        self.assert_bytes();
        assert!(
            proposal.index.is_none() || proposal.index > self.covered,
            "no proposal waits for an entry that a snapshot has skipped"
        );
        Some(proposal)
    }

    fn assert_bytes(&self) {
        assert!(!self.by_sequence.is_empty() || self.bytes == 0, "only pending proposals are charged");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::channel::oneshot::error::TryRecvError;

    #[test]
    fn a_snapshot_ends_the_proposals_that_it_covers() {
        let mut pending = PendingProposals::new(1, 1);
        let mut proposals = [(); 4].map(|()| pending.register_own(Instant(0)));
        pending.charge(proposals[0].0, 2000).expect("it fits");
        pending.committed(proposals[0].0, 10);
        pending.committed(proposals[1].0, 11);
        pending.cover(10);
        // The leader's reply may come after its snapshot.
        pending.committed(proposals[2].0, 9);
        let has_ended =
            proposals.each_mut().map(|(_, it)| matches!(it.try_recv(), Err(TryRecvError::Closed)));
        assert_eq!((has_ended, pending.bytes), ([true, false, true, false], 0));
    }
}
