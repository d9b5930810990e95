//! etcdserverpb.KV. Most requests are for this service, so it has the shortest way from the router.

mod range;
mod subject;

use std::future::{Future, ready};

use bytes::Bytes;
use futures_util::TryFutureExt;
use futures_util::future::Either;
use http::{Request, Response};
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use self::subject::{HasSubject, Outline};
use crate::api::convert::response_encoder::{self, Encoded};
use crate::api::convert::{self, response_header, txn_size};
use crate::api::grpc::chunked_body::{chunked_response, sized_response, write_response};
use crate::api::grpc::framing::malformed_message;
use crate::api::grpc::metadata::{anonymous_context, authenticate, client_sequence, token};
use crate::api::grpc::response::unary_response;
use crate::api::grpc::status::{delete_status, status, unknown_method};
use crate::api::grpc::unary_body::UnaryBody;
use crate::api::http::door::SMALL_BYTES;
use crate::api::http::handler::boxed;
use crate::api::http::request_body::RequestBody;
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::Runtime;
use crate::types::{Error, Hold, KeyValue, PutResponse, RequestOp, TxnRequest};

/// A transaction that takes more memory once it is decoded, about 2,000 operations, is decoded on another thread.
const DIRECT_TXN_BYTES: usize = 1 << 20;
/// A response with more records is measured on another thread.
const DIRECT_RECORDS: usize = 8192;

#[derive(Clone, Copy)]
enum Method {
    Range,
    RangeStream,
    Put,
    DeleteRange,
    Txn,
    Compact,
}

/// A request whose message is still to be read. Its HTTP head is gone, so that it does not take memory as
/// long as the request lasts.
struct Call {
    method: Method,
    /// With the client's number of the write, if it has one.
    context: RequestContext,
    /// Not resolved yet.
    token: Option<String>,
    body: RequestBody,
}

impl Call {
    fn new<R: Runtime>(node: &Node<R>, request: Request<RequestBody>) -> Result<Call, Status> {
        let (parts, body) = request.into_parts();
        let method = match parts.uri.path() {
            "/etcdserverpb.KV/Range" => Method::Range,
            "/etcdserverpb.KV/RangeStream" => Method::RangeStream,
            "/etcdserverpb.KV/Put" => Method::Put,
            "/etcdserverpb.KV/DeleteRange" => Method::DeleteRange,
            "/etcdserverpb.KV/Txn" => Method::Txn,
            "/etcdserverpb.KV/Compact" => Method::Compact,
            other => return Err(unknown_method(other)),
        };
        if let Method::Compact = method {
            node.note_action("compacted the history");
        }
        let metadata = MetadataMap::from_headers(parts.headers);
        mutant!(LeaderAlwaysRequired if !node.has_leader() => return Err(status(Error::NoLeader)));
        let context = RequestContext {
            client: client_sequence(&metadata).map_err(status)?,
            connection: body.connection(),
            ..anonymous_context(node, &metadata)?
        };
        Ok(Call { method, context, token: token(&metadata), body })
    }
}

/// Serves one request of the service.
///
/// Not an `async fn`: its future would hold the whole request, and a second copy of each part that is bound
/// to another name.
pub fn call<R: Runtime>(
    node: Node<R>,
    request: Request<RequestBody>,
) -> impl Future<Output = Result<Response<Body>, Status>> + Send {
    let mut call = match Call::new(&node, request) {
        Ok(call) => call,
        Err(refused) => return Either::Left(ready(Err(refused))),
    };
    Either::Right(boxed(move || async move {
        if let Some(token) = call.token.take() {
            call.context = Box::pin(authenticate(&node, call.context, &token)).await?;
        }
        node.admit(call.context).await.map_err(status)?;
        let memory = call.body.memory().clone();
        let body = UnaryBody::new(call.body, &call.context);
        match call.method {
            Method::Range => {
                let request =
                    convert::range(HasSubject::noted(body.read(&node).await?, &node)).map_err(status)?;
                range::range(&node, request, call.context).await
            }
            Method::RangeStream => {
                let request =
                    convert::range(HasSubject::noted(body.read(&node).await?, &node)).map_err(status)?;
                // Rare and large: the other requests do not pay for its size.
                Box::pin(range::range_stream(&node, request, call.context)).await
            }
            Method::Put => {
                let request =
                    convert::put(HasSubject::noted(body.read(&node).await?, &node)).map_err(status)?;
                let hold = hold_for(&node, call.context, request.prev_kv)?;
                let (response, header) = node.execute_put(request, call.context).await.map_err(status)?;
                put_response(&node, call.context, up_to(hold, &header), &header, response)
            }
            Method::DeleteRange => {
                let request = convert::delete_range(HasSubject::noted(body.read(&node).await?, &node))
                    .map_err(status)?;
                let hold = hold_for(&node, call.context, request.prev_kv)?;
                let (done, header) =
                    node.execute_delete_range(request, call.context).await.map_err(delete_status)?;
                node.note_scan(done.deleted.unsigned_abs(), done.deleted);
                let records = done.prev_kvs.len();
                let encoder =
                    measure::<R>(records, move || response_encoder::delete_range(&header, done)).await?;
                write_response(&node, call.context, up_to(hold, &header), encoder)
            }
            Method::Txn => txn(&node, &memory, body, call.context).await,
            Method::Compact => compact(&node, body, call.context).await,
        }
    }))
}

async fn txn<R: Runtime>(
    node: &Node<R>,
    memory: &ClientMemory,
    body: UnaryBody,
    context: RequestContext,
) -> Result<Response<Body>, Status> {
    let message = body.read_encoded(node).await?;
    let bytes = txn_size::decoded_bytes(&message, node.config().max_txn_ops).map_err(status)?;
    let charge = memory.reserve(bytes).map_err(status)?;
    let (decoded, _charge) = if bytes < knob!(DIRECT_TXN_BYTES, 1) {
        (decode_txn(node, message), charge)
    } else {
        let own = node.clone();
        node.read_slowly(context, move || (decode_txn(&own, message), charge)).await.map_err(status)?
    };
    let (request, outline) = decoded?;
    let hold = hold_for(node, context, request.ops().any(returns_records))?;
    let status = if request.has_puts() { status } else { delete_status };
    let respond = if request.is_read_only() { chunked_response } else { write_response };
    let (response, header) = node.execute_txn(request, context).await.map_err(status)?;
    let own = node.clone();
    let encoded = measure::<R>(response_encoder::txn_steps(&response), move || {
        outline.note_response(&response, &own);
        response_encoder::txn(&header, response)
    });
    let encoded = encoded.await?;
    respond(node, context, up_to(hold, &header), encoded)
}

/// Runs `work`, which visits so many `records`. It cannot be refused, because a write has taken effect.
fn measure<R: Runtime>(
    records: usize,
    work: impl FnOnce() -> Encoded + Send + 'static,
) -> impl Future<Output = Result<Encoded, Status>> + Send {
    if records < knob!(DIRECT_RECORDS, 8) {
        return Either::Left(ready(Ok(work())));
    }
    Either::Right(R::spawn_blocking("response", work).map_err(|_| status(Error::Stopped)))
}

async fn compact<R: Runtime>(
    node: &Node<R>,
    body: UnaryBody,
    context: RequestContext,
) -> Result<Response<Body>, Status> {
    let request = convert::compaction(body.read(node).await?);
    node.note_content(format_args!("revision:{}", request.revision));
    // Only writes have numbers for retries.
    let header = node.compact(request, RequestContext { client: None, ..context }).await.map_err(status)?;
    Ok(unary_response(&convert::compaction_response(response_header(&header))))
}

fn put_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    hold: Hold,
    header: &Header,
    response: PutResponse,
) -> Result<Response<Body>, Status> {
    // A small response from memory takes no read budget, so it cannot fail after the write.
    let at_hand = |previous: &KeyValue| {
        previous.cached().filter(|value| value.len() <= SMALL_BYTES).map(|value| previous.loaded(value))
    };
    let response = match response.prev_kv.as_ref().filter(|previous| !previous.is_loaded()).map(at_hand) {
        None => response,
        Some(None) => return write_response(node, context, hold, response_encoder::put(header, response)),
        Some(prev_kv) => PutResponse { prev_kv },
    };
    sized_response(node, context, &convert::put_response(response_header(header), &response))
}

fn decode_txn<R: Runtime>(node: &Node<R>, message: Bytes) -> Result<(TxnRequest, Outline), Status> {
    let request = Message::decode(message).map_err(malformed_message)?;
    let outline = Outline::noted(&request, node);
    Ok((convert::txn(request, node.config().max_txn_ops).map_err(status)?, outline))
}

/// The hold for the response to a write. Refuses a numbered write whose response has records: the response that is kept
/// for a retry has none.
fn hold_for<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    returns_records: bool,
) -> Result<Hold, Status> {
    match (returns_records, context.client) {
        (false, _) => Ok(Hold::default()),
        (true, None) => Ok(node.hold()),
        (true, Some(_)) => Err(status(Error::RetryWithRecords)),
    }
}

/// A response that its client reads slowly keeps nothing that is written later.
fn up_to(hold: Hold, header: &Header) -> Hold {
    hold.limit_to(header.revision);
    hold
}

fn returns_records(op: &RequestOp) -> bool {
    match op {
        RequestOp::Put(request) => request.prev_kv,
        RequestOp::DeleteRange(request) => request.prev_kv,
        RequestOp::Range(_) | RequestOp::Txn(_) => true,
    }
}
