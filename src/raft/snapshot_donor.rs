//! Serves a snapshot to a member that [rebuilds](super::rebuild) its checkpoint. Any member can, because an applied
//! state is committed.

use std::marker::PhantomData;

use bytes::Bytes;

use super::adapter::snapshot_chunks::{AppliedState, ChunkSink, send_chunks};
use super::peer::PULL_TIMEOUT;
use crate::runtime::channel::mpsc;
use crate::runtime::{Runtime, Task, timeout};
use crate::store::LoadError;
use crate::store::Store;
use crate::types::Revision;

/// One snapshot. Dropping it ends the transfer.
pub(super) struct Donor {
    chunks: mpsc::Receiver<Result<Bytes, String>>,
    _encoder: Task<()>,
}

struct Queue<R>(mpsc::Sender<Result<Bytes, String>>, PhantomData<R>);

impl<R: Runtime> Queue<R> {
    /// The timeout frees the view if the other member is gone without closing its connection.
    async fn push(&self, item: Result<Bytes, String>) -> Result<(), ()> {
        timeout::<R, _>(PULL_TIMEOUT, self.0.send(item)).await.and_then(Result::ok).ok_or(())
    }
}

impl<R: Runtime> ChunkSink for Queue<R> {
    type Error = ();

    async fn send(&mut self, chunk: Bytes) -> Result<(), ()> {
        self.push(Ok(chunk)).await
    }

    async fn fail(&mut self, error: LoadError) {
        let _ = self.push(Err(error.to_string())).await;
    }
}

impl Donor {
    pub fn new<R: Runtime>(store: &Store<R>, held: Revision) -> Self {
        let (values, replica) = (store.values.clone(), store.lock());
        let state = AppliedState {
            position: replica.applied.unwrap_or_default(),
            membership: replica.membership.clone(),
            view: replica.state.view(),
        };
        let (sender, chunks) = mpsc::channel(1);
        let encoder = async move {
            let _ = send_chunks(&mut Queue::<R>(sender, PhantomData), &values, state, held).await;
        };
        Donor { chunks, _encoder: R::spawn("snapshot donor", encoder) }
    }

    pub async fn next_chunk(&mut self) -> Result<Bytes, String> {
        self.chunks.recv().await.unwrap_or_else(|| Err("the snapshot has ended".to_owned()))
    }
}
