//! Operations that one write and one sync make durable.

use crate::codec::log::{BatchBuilder, EntryRef, Extent, Record};
use crate::runtime::channel::oneshot;
use crate::types::{LogPosition, Vote};

use super::log_state::LogState;
use super::replay::Tail;
use super::shared::{Callback, Operation};

/// Upper bound of the padding behind a batch's records.
pub(super) const PADDING_BYTES: usize = 8;

/// A batch under construction, and the effects that it has once it is durable.
pub(super) struct WriteBatch {
    pub(super) builder: BatchBuilder,
    /// The log's state after the batch.
    pub(super) state: LogState,
    /// Entries in the batch.
    pub(super) entries: Vec<(LogPosition, Extent)>,
    /// The last vote in the batch.
    pub(super) vote: Option<Vote>,
    /// The last purge in the batch.
    pub(super) purged: Option<LogPosition>,
    pub(super) removes_spares: Vec<oneshot::Sender<()>>,
    pub(super) callbacks: Vec<Callback>,
}

impl WriteBatch {
    /// An empty batch for the end of the segment at `tail`. `state` is the log's state there.
    pub(super) fn new(tail: &Tail, state: LogState) -> Self {
        assert_eq!(tail.durable, tail.end, "a batch is only written after the one before it is durable");
        WriteBatch {
            builder: BatchBuilder::new(tail.generation, tail.end, tail.durable, tail.crc),
            state,
            entries: Vec::new(),
            vote: None,
            purged: None,
            callbacks: Vec::new(),
            removes_spares: Vec::new(),
        }
    }

    /// Length of the batch on disk if `operation` were added, in bytes.
    pub(super) fn len_with(&self, operation: &Operation) -> usize {
        self.builder.len() + encoded_bytes(operation) + PADDING_BYTES
    }

    pub(super) fn push(&mut self, operation: Operation) {
        match operation {
            Operation::Append(entry) => {
                let extent = self.builder.push(&Record::Entry(EntryRef::new(&entry)));
                self.state.last = Some(entry.position);
                self.entries.push((entry.position, extent));
            }
            Operation::SetIncarnation(incarnation) => {
                self.builder.push(&Record::Incarnation(incarnation));
                self.state.incarnation = incarnation;
            }
            Operation::SaveVote(vote) => {
                self.builder.push(&Record::Vote(vote));
                self.state.vote = Some(vote);
                self.vote = Some(vote);
            }
            Operation::Truncate(after) => {
                self.builder.push(&Record::Truncated(after));
                self.state.truncate(after);
            }
            Operation::Purge(position) => {
                self.builder.push(&Record::Purged(position));
                self.state.purge(position);
                self.purged = Some(position);
            }
            Operation::SaveCommitted(position) => {
                self.builder.push(&Record::Committed(position));
                self.state.committed = position;
            }
            Operation::RemoveSpares(done) => self.removes_spares.push(done),
            Operation::Notify(callback) => self.callbacks.push(callback),
        }
    }
}

/// Length of an operation's record, in bytes.
pub(super) fn encoded_bytes(operation: &Operation) -> usize {
    match operation {
        Operation::Append(entry) => Record::Entry(EntryRef::new(entry)).encoded_bytes(),
        Operation::SetIncarnation(incarnation) => Record::Incarnation(*incarnation).encoded_bytes(),
        Operation::SaveVote(vote) => Record::Vote(*vote).encoded_bytes(),
        Operation::Truncate(after) => Record::Truncated(*after).encoded_bytes(),
        Operation::Purge(position) => Record::Purged(*position).encoded_bytes(),
        Operation::SaveCommitted(position) => Record::Committed(*position).encoded_bytes(),
        Operation::RemoveSpares(_) | Operation::Notify(_) => 0,
    }
}
