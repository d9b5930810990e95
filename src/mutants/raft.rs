//! Mutants of the consensus.

use std::io;

use super::Consensus;
use super::adapter::replica::ReplicaState;
use crate::runtime::Runtime;
use crate::state::Tamper;
use crate::types::{Envelope, LogEntry};
use crate::wal::Wal;

/// `AppendAckBeforeFollowerSync`: a follower calls `done` before its entries are durable. The leader waits.
pub(super) fn append_early<R: Runtime>(
    wal: &Wal<R>,
    member_id: u64,
    entries: Vec<LogEntry>,
    done: impl FnOnce(io::Result<()>) + Send + 'static,
) -> io::Result<()> {
    let leader = wal.vote().and_then(|vote| vote.voted_for);
    if leader == Some(member_id) {
        wal.append(entries, done);
    } else {
        wal.append(entries, |_| {});
        done(Ok(()));
    }
    Ok(())
}

impl<R: Runtime> Consensus<R> {
    pub(crate) fn tamper(&self, tamper: Tamper) {
        self.member.replica.lock().tamper = Some(tamper);
    }

    pub(crate) fn request_checkpoint(&self) {
        self.member.replica.checkpoint_due.notify_one();
    }
}

/// The command that the member applies at `index` in place of `envelope`.
pub(super) fn tamper(replica: &mut ReplicaState, index: u64, mut envelope: Envelope) -> Envelope {
    let ReplicaState { tamper, state, .. } = replica;
    drop(tamper.take_if(|tamper| tamper(index, state, &mut envelope)));
    envelope
}
