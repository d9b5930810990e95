//! Maintenance.Snapshot (etcd:MA10). A client that does not read its response loses it, as with large ranges.

use std::task::{Context, Poll};

use bytes::Bytes;
use etched_proto::etcdserverpb as pb;
use http::Response;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use crate::api::convert::response_encoder::{Encoded, Segment};
use crate::api::grpc::chunked_body::{MessageSource, SourceStep, streaming_response};
use crate::api::grpc::framing::PREFIX_BYTES;
use crate::api::grpc::status::status;
use crate::node::api::RequestContext;
use crate::node::{BackgroundHash, Node, SnapshotStream, StreamStep};
use crate::runtime::{Runtime, SideJob};
use crate::types::limits::STORAGE_VERSION;
use crate::types::{Duty, Error, KeyValue};

pub async fn serve<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let node = call.node;
    node.note_action("sending a snapshot to a client");
    let (pb::SnapshotRequest {}, context) = call.open().await?;
    let snapshot = node.snapshot(context).await.map_err(refusal)?;
    let bytes = snapshot.remaining_bytes();
    let unhashed_bytes = BackgroundHash::<R>::HELD_BYTES.min(usize::try_from(bytes).unwrap_or(usize::MAX));
    let held_bytes = snapshot.held_bytes() + unhashed_bytes;
    node.note_content(format_args!("bytes:{bytes}"));
    node.log_action();
    let (seconds, began) = (node.metrics().snapshot_seconds.clone(), R::now());
    let count = move || seconds.observe_time(R::now() - began);
    let chunks = Chunks::<R> {
        node: node.clone(),
        context,
        snapshot,
        hash: BackgroundHash::new(),
        count: Box::new(count),
    };
    streaming_response(node, context, chunks, held_bytes)
}

/// `etcdctl snapshot save` has no deadline and retries on `Unavailable`, so a backup job would hang instead of failing.
fn refusal(error: Error) -> Status {
    match error {
        Error::Timeout => Status::failed_precondition(
            "no quorum has confirmed that this member's data is current; save the snapshot from another member, or \
             stop this one and use etched util export",
        ),
        other => status(other),
    }
}

/// The messages of one stream.
struct Chunks<R: Runtime> {
    node: Node<R>,
    context: RequestContext,
    snapshot: SnapshotStream,
    hash: BackgroundHash<R>,
    /// Counts the stream at its end.
    count: Box<dyn Fn() + Send + Sync>,
}

impl<R: Runtime> MessageSource for Chunks<R> {
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        // The client may have lost its permission since the stream began.
        self.node.permit_duty(self.context, Duty::Snapshot).map_err(status)?;
        self.hash
            .poll_ready(cx)
            .map_err(|error| Status::internal(format!("hashing the snapshot failed: {error}")))
    }

    fn supply(&mut self, loaded: Vec<KeyValue>) {
        self.snapshot.supply(loaded);
    }

    fn step(&mut self) -> SourceStep {
        let needed = self.snapshot.needed();
        if !needed.is_empty() {
            return SourceStep::Needs(needed);
        }
        match SideJob::Backup.call(|| self.snapshot.step_without_hash()) {
            Err(error) => SourceStep::Failed(Status::internal(error.to_string())),
            Ok(StreamStep::Working) => SourceStep::Working,
            Ok(StreamStep::Chunk { data, remaining }) => {
                let data = Bytes::from(data);
                self.hash.add(data.clone());
                message(data, remaining)
            }
            Ok(StreamStep::End) => self.end(),
        }
    }
}

impl<R: Runtime> Chunks<R> {
    /// The steps after the data: the wait for its hash, the message with the hash, and the end.
    fn end(&mut self) -> SourceStep {
        if self.hash.close() {
            return SourceStep::Working;
        }
        if let Some(hash) = self.hash.take() {
            return message(hash.into(), 0);
        }
        (self.count)();
        SourceStep::End
    }
}

fn message(blob: Bytes, remaining_bytes: u64) -> SourceStep {
    let message =
        pb::SnapshotResponse { header: None, remaining_bytes, blob, version: STORAGE_VERSION.to_owned() };
    let mut bytes = Vec::with_capacity(PREFIX_BYTES + message.encoded_len());
    message.encode_raw(&mut bytes);
    SourceStep::Message(Encoded { length: bytes.len(), largest: 0, segments: vec![Segment::Bytes(bytes)] })
}
