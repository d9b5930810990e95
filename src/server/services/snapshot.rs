//! Maintenance.Snapshot (etcd:MA10), without tonic's generated server: a client that does not read its response loses
//! it, as with large ranges.

use etched_proto::etcdserverpb as pb;
use http::{Request, Response};
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use crate::node::api::RequestContext;
use crate::node::{Node, SnapshotStream, StreamStep};
use crate::runtime::{Runtime, SideJob};
use crate::server::convert::response_encoder::{Encoded, Segment};
use crate::server::grpc::chunked_body::{MessageSource, SourceStep, streaming_response};
use crate::server::grpc::metadata::context;
use crate::server::grpc::status::status;
use crate::server::grpc::unary_body::UnaryBody;
use crate::server::http::request_body::RequestBody;
use crate::types::KeyValue;
use crate::types::limits::STORAGE_VERSION;

/// The path of the method.
pub const PATH: &str = "/etcdserverpb.Maintenance/Snapshot";

/// Serves one request of the method.
pub async fn call<R: Runtime>(
    node: &Node<R>,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Status> {
    node.note_action("sending a snapshot to a client");
    let (parts, body) = request.into_parts();
    let metadata = MetadataMap::from_headers(parts.headers);
    let context = RequestContext { connection: body.connection(), ..context(node, &metadata).await? };
    let pb::SnapshotRequest {} = UnaryBody::new(body, &context).read(node).await?;
    let snapshot = node.snapshot(context).await.map_err(status)?;
    let (bytes, held_bytes) = (snapshot.remaining_bytes(), snapshot.held_bytes());
    node.note_content(format_args!("bytes:{bytes}"));
    node.log_action();
    let (seconds, began) = (node.metrics().snapshot_seconds.clone(), R::now());
    let count = move || seconds.observe_time(R::now() - began);
    streaming_response(node, context, Chunks(snapshot, Box::new(count)), held_bytes)
}

/// The messages of one stream, and what counts its end.
struct Chunks(SnapshotStream, Box<dyn Fn() + Send + Sync>);

impl MessageSource for Chunks {
    fn supply(&mut self, loaded: Vec<KeyValue>) {
        self.0.supply(loaded);
    }

    fn step(&mut self) -> SourceStep {
        let needed = self.0.needed();
        if !needed.is_empty() {
            return SourceStep::Needs(needed);
        }
        let step = match SideJob::Backup.call(|| self.0.step()) {
            Ok(step) => step,
            Err(error) => return SourceStep::Failed(Status::internal(error.to_string())),
        };
        match step {
            StreamStep::Working => SourceStep::Working,
            StreamStep::End => {
                (self.1)();
                SourceStep::End
            }
            StreamStep::Chunk { data, remaining } => {
                let message = pb::SnapshotResponse {
                    header: None,
                    remaining_bytes: remaining,
                    blob: data.into(),
                    version: STORAGE_VERSION.to_owned(),
                };
                let bytes = message.encode_to_vec();
                SourceStep::Message(Encoded { length: bytes.len(), segments: vec![Segment::Bytes(bytes)] })
            }
        }
    }
}
