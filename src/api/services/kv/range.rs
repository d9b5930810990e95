//! KV.Range and KV.RangeStream. Large responses are encoded in pieces, straight from the records of a view.

use http::Response;
use tonic::Status;
use tonic::body::Body;

use crate::api::convert::response_encoder::{self, RecordFields, record_len};
use crate::api::convert::{range_response, response_header};
use crate::api::grpc::chunked_body::{
    MessageSource, SourceStep, chunked_response, sized_response, streaming_response,
};
use crate::api::grpc::framing::message_prefix;
use crate::api::grpc::response::encoded_response;
use crate::api::grpc::status::status;
use crate::api::http::door::SMALL_BYTES;
use crate::node::api::{Header, RequestContext};
use crate::node::{Node, RangeScan, Served};
use crate::runtime::Runtime;
use crate::types::{Error, Hold, KeyRange, KeyValue, RangeRequest, ResponseOp, SortOrder, SortTarget};

/// Keys in the first chunk of a stream, few so that it arrives early (etcd:RS2).
const FIRST_CHUNK_KEYS: usize = 10;

/// KV.Range.
pub async fn range<R: Runtime>(
    node: &Node<R>,
    request: RangeRequest,
    context: RequestContext,
) -> Result<Response<Body>, Status> {
    let fields = RecordFields::of_request(&request);
    let served = node.serve_range(&request, context, |record| record_len(record, fields)).await;
    let (range, header) = match served.map_err(status)? {
        Served::Here(measured) => measured,
        Served::ByLeader(txn, header) => {
            let [ResponseOp::Range(_, range)] = &txn.responses[..] else {
                return Err(status(Error::Timeout));
            };
            node.note_scan(0, range.count);
            return sized_response(node, context, &range_response(response_header(&header), range));
        }
    };
    mutant!(HeaderOfReadRevision if request.revision > 0 => let header = of_read_revision(header, &request));
    if let Some(bytes) = response_encoder::small_range(&header, fields, &range, SMALL_BYTES, message_prefix) {
        return Ok(encoded_response(bytes));
    }
    chunked_response(node, context, range.hold.clone(), response_encoder::range(&header, fields, range))
}

/// `HeaderOfReadRevision`: the header with the requested revision.
#[cfg(mutants)]
fn of_read_revision(header: Header, request: &RangeRequest) -> Header {
    Header { revision: request.revision, ..header }
}

/// KV.RangeStream (etcd:RS1–RS6). All chunks are read from one view, so at one revision.
pub async fn range_stream<R: Runtime>(
    node: &Node<R>,
    request: RangeRequest,
    context: RequestContext,
) -> Result<Response<Body>, Status> {
    check_streamable(&request)?;
    let (scan, header) = node.scan_range(&request, context).await.map_err(status)?;
    let fields = RecordFields::of_request(&request);
    let target_bytes = node.config().max_request_bytes;
    let chunk = Chunk { max_records: FIRST_CHUNK_KEYS, ..Chunk::new() };
    let held_bytes = scan.held_bytes();
    let chunks = Chunks {
        node: node.clone(),
        context,
        range: request.range.clone(),
        _hold: scan.hold(),
        scan: Some(scan),
        header,
        fields,
        target_bytes,
        chunk,
    };
    streaming_response(node, context, chunks, held_bytes)
}

/// Refuses custom orders and revision filters (etcd:RS5). Order NONE is accepted with any target, and sorts
/// ascending by that target as in KV.Range (etcd:R14).
fn check_streamable(request: &RangeRequest) -> Result<(), Status> {
    let is_supported = match request.sort_order {
        SortOrder::None => true,
        SortOrder::Ascend => request.sort_target == SortTarget::Key,
        SortOrder::Descend => false,
    };
    if !is_supported {
        return Err(Status::unimplemented("RangeStream does not support custom sort orders"));
    }
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if bounds.iter().any(|bound| *bound != 0) {
        return Err(Status::unimplemented("RangeStream does not support revision filters"));
    }
    Ok(())
}

/// The records of one message of the stream (etcd:RS2).
struct Chunk {
    records: Vec<KeyValue>,
    /// Encoded size of `records`.
    bytes: usize,
    max_records: usize,
}

impl Chunk {
    fn new() -> Self {
        Chunk { records: Vec::new(), bytes: 0, max_records: usize::MAX }
    }

    fn is_full(&self, target_bytes: usize) -> bool {
        self.bytes >= target_bytes || self.records.len() >= self.max_records
    }
}

/// The messages of one stream.
struct Chunks<R: Runtime> {
    node: Node<R>,
    context: RequestContext,
    range: KeyRange,
    /// The last chunk outlives the scan.
    _hold: Hold,
    /// None after the last chunk.
    scan: Option<RangeScan>,
    header: Header,
    fields: RecordFields,
    target_bytes: usize,
    chunk: Chunk,
}

impl<R: Runtime> MessageSource for Chunks<R> {
    fn step(&mut self) -> SourceStep {
        let Some(scan) = &mut self.scan else { return SourceStep::End };
        // The client may have lost its permission since the stream began.
        if let Err(error) = self.node.view().permit_range(self.context.login, &self.range) {
            return SourceStep::Failed(status(error));
        }
        let (chunk, fields, target_bytes) = (&mut self.chunk, self.fields, self.target_bytes);
        scan.step(|record| {
            chunk.bytes += record_len(record, fields);
            chunk.records.push(record.clone());
            !chunk.is_full(target_bytes)
        });
        // Only the last chunk has header, `more` and `count` (etcd:RS3).
        let end = scan.is_done().then(|| (self.header, scan.more(), scan.count()));
        if end.is_none() && !chunk.is_full(target_bytes) {
            return SourceStep::Working;
        }
        let Chunk { records, bytes, .. } = std::mem::replace(chunk, Chunk::new());
        if end.is_some() {
            // A sort has been counted already.
            if let RangeScan::Walk { walk, .. } = scan {
                self.node.note_scan(walk.examined(), walk.count());
            }
            self.scan = None;
        }
        SourceStep::Message(response_encoder::chunk(records, bytes, fields, end))
    }
}
