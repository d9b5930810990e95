//! Operations that one write and one sync make durable.

use std::collections::VecDeque;

use crate::runtime::channel::oneshot;
use crate::store::codec::log::sector::stamped_after;
use crate::store::codec::log::{BatchBuilder, EntryRef, Extent, Record};
use crate::types::{LogPosition, Vote};

use super::log_state::LogState;
use super::replay::Tail;
use super::shared::{Callback, Operation};

/// Upper bound of the padding behind a batch's records.
pub(super) const PADDING_BYTES: usize = 8;

/// A batch as it is written.
pub(super) struct Sectors {
    /// Whole sectors, from the one in which the batch begins.
    pub(super) bytes: Vec<u8>,
    /// The length of the batch in the log.
    pub(super) length: u32,
    pub(super) crc: u32,
}

impl Sectors {
    /// `partial_sector` has the log bytes that precede the batch in its first sector.
    pub(super) fn new(builder: BatchBuilder, generation: u64, partial_sector: &[u8]) -> Self {
        let (batch, crc) = builder.finish();
        let length = u32::try_from(batch.len()).expect("segments are below 4 GiB");
        Sectors { bytes: stamped_after(generation, partial_sector, &batch), length, crc }
    }
}

/// An encoded batch, and the effects that it has once it is durable.
pub(super) struct WriteBatch {
    /// `None` if no operation has a record.
    pub(super) sectors: Option<Sectors>,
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
    /// Moves the first operations of `pending` into a batch of at most `max_bytes`, for the end of the segment at `tail`.
    /// `state` is the log's state there.
    pub(super) fn encode(
        pending: &mut VecDeque<Operation>,
        max_bytes: usize,
        tail: Tail,
        partial_sector: &[u8],
        state: LogState,
    ) -> Self {
        assert_eq!(tail.durable, tail.end, "a batch is only written after the one before it is durable");
        let mut batch = WriteBatch {
            sectors: None,
            state,
            entries: Vec::new(),
            vote: None,
            purged: None,
            callbacks: Vec::new(),
            removes_spares: Vec::new(),
        };
        let mut builder = BatchBuilder::new(tail.generation, tail.end, tail.durable, tail.crc);
        builder.reserve(backlog_bytes(pending).min(max_bytes));
        while let Some(operation) =
            pending.pop_front_if(|next| builder.len() + encoded_bytes(next) + PADDING_BYTES <= max_bytes)
        {
            batch.push(&mut builder, operation);
        }
        batch.sectors = (!builder.is_empty()).then(|| Sectors::new(builder, tail.generation, partial_sector));
        batch
    }

    fn push(&mut self, builder: &mut BatchBuilder, operation: Operation) {
        match operation {
            Operation::Append(entry) => {
                let extent = builder.push(&Record::Entry(EntryRef::new(&entry)));
                self.state.last = Some(entry.position);
                self.entries.push((entry.position, extent));
            }
            Operation::SetIncarnation(incarnation) => {
                builder.push(&Record::Incarnation(incarnation));
                self.state.incarnation = incarnation;
            }
            Operation::SaveVote(vote) => {
                builder.push(&Record::Vote(vote));
                self.state.vote = Some(vote);
                self.vote = Some(vote);
            }
            Operation::Truncate(after) => {
                builder.push(&Record::Truncated(after));
                self.state.truncate(after);
            }
            Operation::Purge(position) => {
                builder.push(&Record::Purged(position));
                self.state.purge(position);
                self.purged = Some(position);
            }
            Operation::SaveCommitted(position) => {
                builder.push(&Record::Committed(position));
                self.state.committed = position;
            }
            Operation::RemoveSpares(done) => self.removes_spares.push(done),
            Operation::Notify(callback) => self.callbacks.push(callback),
        }
    }
}

/// Length of the records of all `pending` operations, in bytes.
pub(super) fn backlog_bytes(pending: &VecDeque<Operation>) -> usize {
    pending.iter().map(encoded_bytes).sum()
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
