//! Hashes a snapshot file on another thread while its chunks are sent. SHA-256 takes longer than all other work on them.

use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;

use crate::backup::snapshot::{CHUNK_BYTES, FileHash};
use crate::runtime::{Runtime, SideJob, Task, TaskError};

/// Chunks that are hashed at a time. As many again can wait.
const BATCH_CHUNKS: usize = 8;

pub(crate) struct BackgroundHash<R> {
    stage: Stage,
    waiting: Vec<Bytes>,
    /// Whether the last chunk was added.
    is_closed: bool,
    runtime: PhantomData<fn() -> R>,
}

enum Stage {
    Idle(Box<FileHash>),
    Running(Task<Box<FileHash>>),
    /// The hash was taken, or its thread has panicked.
    Ended,
}

impl<R: Runtime> BackgroundHash<R> {
    /// The most memory that the chunks take here.
    pub const HELD_BYTES: usize = 2 * BATCH_CHUNKS * CHUNK_BYTES;

    pub fn new() -> Self {
        let stage = Stage::Idle(Box::default());
        BackgroundHash { stage, waiting: Vec::new(), is_closed: false, runtime: PhantomData }
    }

    /// Ready when there is room for a chunk, or, after [`BackgroundHash::close`], when all are hashed.
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), TaskError>> {
        let is_full = self.waiting.len() >= knob!(BATCH_CHUNKS, 1);
        if let Stage::Running(task) = &mut self.stage {
            match Pin::new(task).poll(cx) {
                Poll::Ready(hash) => {
                    self.stage = Stage::Ended;
                    self.stage = Stage::Idle(hash?);
                }
                Poll::Pending if is_full || self.is_closed => return Poll::Pending,
                Poll::Pending => {}
            }
        }
        if is_full || self.is_closed && !self.waiting.is_empty() {
            self.hash_waiting()?;
            return self.poll_ready(cx);
        }
        Poll::Ready(Ok(()))
    }

    fn hash_waiting(&mut self) -> Result<(), TaskError> {
        let Stage::Idle(mut hash) = std::mem::replace(&mut self.stage, Stage::Ended) else {
            return Err(TaskError);
        };
        let chunks = std::mem::take(&mut self.waiting);
        let work = move || {
            chunks.iter().for_each(|chunk| hash.add(chunk));
            hash
        };
        let task = SideJob::Backup.call(|| R::spawn_blocking("snapshot hash", work));
        self.stage = Stage::Running(task.map_err(|_| TaskError)?);
        Ok(())
    }

    pub fn add(&mut self, chunk: Bytes) {
        assert!(!self.is_closed && self.waiting.len() < BATCH_CHUNKS, "a chunk waits until there is room");
        self.waiting.push(chunk);
    }

    /// Returns whether it was open.
    pub fn close(&mut self) -> bool {
        !std::mem::replace(&mut self.is_closed, true)
    }

    /// The hash of all chunks, once.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        assert!(self.is_closed && self.waiting.is_empty(), "the hash covers all chunks");
        match std::mem::replace(&mut self.stage, Stage::Ended) {
            Stage::Idle(hash) => Some(hash.finish()),
            Stage::Running(_) => unreachable!("the hash is taken when it is ready"),
            Stage::Ended => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;
    use crate::tests::{BLOCKING_TIME, TestRuntime, block_on};

    #[test]
    fn chunks_are_hashed_in_order_while_later_ones_are_added() {
        for count in [0, 1, BATCH_CHUNKS, 2 * BATCH_CHUNKS, 5 * BATCH_CHUNKS + 3] {
            block_on(async {
                let (mut hash, mut expected) = (BackgroundHash::<TestRuntime>::new(), FileHash::default());
                let began = TestRuntime::now();
                for number in 0..count {
                    poll_fn(|cx| hash.poll_ready(cx)).await.expect("no panic");
                    let has_waited = TestRuntime::now() - began >= BLOCKING_TIME.get();
                    assert_eq!(has_waited, number >= 2 * BATCH_CHUNKS, "chunk {number}");
                    expected.add(&number.to_le_bytes());
                    hash.add(Bytes::copy_from_slice(&number.to_le_bytes()));
                }
                assert!(hash.close());
                poll_fn(|cx| hash.poll_ready(cx)).await.expect("no panic");
                assert_eq!([hash.take(), hash.take()], [Some(expected.finish()), None], "{count} chunks");
            });
        }
    }
}
