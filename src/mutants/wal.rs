//! Mutants of the write-ahead log.

use std::io;

use crate::runtime::{Observation, Runtime};
use crate::types::Vote;

use super::Wal;
use super::write_batch::WriteBatch;
use super::writer::Writer;

/// `VoteNotDurable`: the vote is reported as saved, but is only kept in memory.
pub(super) fn keep_vote_in_memory<R: Runtime>(wal: &Wal<R>, vote: Vote) -> io::Result<()> {
    wal.shared.lock().state.vote = Some(vote);
    R::observe(Observation::VoteSaved(vote));
    Ok(())
}

/// `AckBeforeSync`: the batch is reported as durable before it is written.
pub(super) fn acknowledge_early<R: Runtime>(writer: &Writer<R>, mut batch: WriteBatch) -> WriteBatch {
    writer.observe(&batch);
    batch.callbacks.drain(..).for_each(|done| done(Ok(())));
    batch
}
