//! Encodes a state as the chunks of a snapshot, without the records that the receiver holds (`store/codec/resume`).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;

use crate::runtime::{Runtime, yield_to_io};
use crate::state::View;
use crate::store::codec::{Encoding, resume, snapshot};
use crate::store::{LoadError, Values, encode_rows};
use crate::types::{KeyValue, LogPosition, Revision};

/// Records in one list of those that the receiver keeps.
const KEPT_RECORDS: usize = 4096;
/// Runs of records that are read and encoded at the same time, while an earlier one is sent...
const ENCODERS: usize = 3;
/// ... unless they have this much without compression.
const ENCODED_BYTES: usize = 12 << 20;

/// The state with its place in the log.
#[derive(Clone)]
pub struct AppliedState {
    /// Position of the last entry in `view`.
    pub position: LogPosition,
    /// The membership at this position, encoded.
    pub membership: Bytes,
    /// The state.
    pub view: View,
}

impl AppliedState {
    /// The same with a view whose records can be listed on a shared thread.
    pub(crate) async fn without_compacted<R: Runtime>(self) -> AppliedState {
        if self.view.has_removed_compacted() {
            return self;
        }
        let remove = move || AppliedState { view: self.view.without_compacted(), ..self };
        R::spawn_blocking("snapshot", remove)
            .await
            .unwrap_or_else(|_| R::crash("removing compacted records panicked"))
    }

    /// The chunks of its snapshot that precede the rows. Users and roles are encoded on another thread.
    pub(crate) async fn head_chunks<R: Runtime>(&self) -> impl Iterator<Item = Bytes> {
        let AppliedState { position, membership, view } = self.clone();
        let first =
            R::spawn_blocking("snapshot", move || snapshot::first_chunks(position, membership, &view));
        let first = first.await.unwrap_or_else(|_| R::crash("encoding a snapshot panicked"));
        first.chain(snapshot::middle_chunks(&self.view))
    }
}

/// The way to the receiver.
pub trait ChunkSink: Send {
    type Error;

    fn send(&mut self, chunk: Bytes) -> impl Future<Output = Result<(), Self::Error>> + Send;
    /// Ends the transfer, because a value cannot be read.
    fn fail(&mut self, error: LoadError) -> impl Future<Output = Self::Error> + Send;
}

/// Takes the view, so that it keeps no old records in memory while the receiver installs the snapshot.
pub async fn send_chunks<R: Runtime, S: ChunkSink>(
    sink: &mut S,
    values: &Arc<Values<R>>,
    state: AppliedState,
    held: Revision,
) -> Result<(), S::Error> {
    let state = state.without_compacted::<R>().await;
    let view = &state.view;
    // What the receiver holds of a newer snapshot may lack records of this one.
    let held = Some(held).filter(|held| held.main <= view.revision());
    for chunk in state.head_chunks::<R>().await {
        sink.send(chunk).await?;
        yield_to_io::<R>().await;
    }
    let (mut records, mut rows) = (view.records().peekable(), 0);
    loop {
        let is_held = |record: &KeyValue| Some(record.revision()) <= held;
        let kept: Vec<KeyValue> =
            std::iter::from_fn(|| records.next_if(is_held)).take(knob!(KEPT_RECORDS, 8)).collect();
        if kept.is_empty() {
            break;
        }
        sink.send(resume::encode_kept(&kept)).await?;
        yield_to_io::<R>().await;
    }
    let (mut encoders, mut encoded_bytes, encoding) = (VecDeque::new(), 0, Encoding::of(view));
    loop {
        while encoders.len() < ENCODERS && encoded_bytes < ENCODED_BYTES && records.peek().is_some() {
            let (run, values) = (snapshot::next_run(&mut records, encoding), values.clone());
            let bytes: usize = run.iter().map(KeyValue::data_bytes).sum();
            (rows, encoded_bytes) = (rows + run.len() as u64, encoded_bytes + bytes);
            let encode = async move { encode_rows(&values, run.into(), encoding).await };
            encoders.push_back((R::spawn("snapshot chunk", encode), bytes));
        }
        let Some((oldest, bytes)) = encoders.pop_front() else { break };
        let chunks = match oldest.await.unwrap_or_else(|_| R::crash("encoding a snapshot panicked")) {
            Ok(chunks) => chunks,
            Err(error) => return Err(sink.fail(error).await),
        };
        encoded_bytes -= bytes;
        for chunk in chunks {
            sink.send(chunk).await?;
        }
    }
    sink.send(snapshot::end_chunk(rows, view.digest())).await
}
