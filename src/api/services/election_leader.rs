//! Election.Leader and Election.Observe (etcd:E4). They return stored values, which are charged before they are copied.

use std::convert::Infallible;
use std::time::Duration;

use etched_proto::v3electionpb as pb;
use futures_util::stream;
use http::Response;
use http_body::Frame;
use http_body_util::StreamBody;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use crate::api::convert::response_encoder::{Encoded, RecordFields, Segment, put_loaded, record_len};
use crate::api::convert::response_header;
use crate::api::grpc::chunked_body::{bytes_response, chunked_response};
use crate::api::grpc::framing::{PREFIX_BYTES, message_prefix};
use crate::api::grpc::metadata::requires_leader;
use crate::api::grpc::response::{grpc_response, ok_trailers, trailers};
use crate::api::grpc::status::{embedded_client_status, status};
use crate::api::grpc::stream_deadline::StreamDeadline;
use crate::api::http::door::{FRAME_OVERHEAD_BYTES, SMALL_BYTES};
use crate::api::http::paid::{Paid, paid, wait_for_charge};
use crate::node::api::{Header, RequestContext};
use crate::node::sharing::account::Charge;
use crate::node::sharing::budgets::ClientMemory;
use crate::node::{ElectionObserver, Node};
use crate::runtime::{Either, Runtime, select};
use crate::types::Error;

/// The number of the field `kv`.
const KV: u32 = 2;

pub async fn observe<R: Runtime>(call: Call<'_, R>) -> Result<Response<Body>, Status> {
    let (pb::LeaderRequest { name }, context) = match call.open_embedded().await {
        // An invalid token ends the stream without an error, as in etcd.
        Err(refused) if refused.message() == Error::InvalidAuthToken.text() => {
            return Ok(grpc_response(StreamBody::new(stream::iter([Ok(ok_trailers())]))));
        }
        given => given?,
    };
    let Call { node, metadata, memory: client, charge: _name_charge, .. } = call;
    let deadline = StreamDeadline::new(node, context.deadline, requires_leader(&metadata));
    let observer = Observer { leaders: node.observe_election(name, context), client, context, _name_charge };
    let frames = stream::unfold(Some((node.clone(), observer, deadline)), |state| async move {
        let (node, mut observer, mut deadline) = state?;
        let end = match select(observer.next(&node), deadline.expired(&node)).await {
            Either::First(Ok(message)) => {
                return Some((Ok(Frame::data(message)), Some((node, observer, deadline))));
            }
            // Without permission the stream ends without an error, as in etcd.
            Either::First(Err(Error::PermissionDenied | Error::UserEmpty | Error::InvalidAuthToken)) => {
                ok_trailers()
            }
            Either::First(Err(error)) => trailers(&embedded_client_status(error)),
            Either::Second(error) => trailers(&status(error)),
        };
        Some((Ok::<_, Infallible>(end), None))
    });
    Ok(paid(StreamBody::new(frames), grpc_response))
}

/// The message without its record.
fn head(header: &Header) -> Vec<u8> {
    pb::LeaderResponse { header: Some(response_header(header)), kv: None }.encode_to_vec()
}

pub async fn leader<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let node = call.node;
    let (pb::LeaderRequest { name }, context) = call.open_embedded().await?;
    let found = node.find_leader(&name, context).await.map_err(embedded_client_status)?;
    let mut message = head(&found.header);
    let length = message.len() + record_len(&found.record, RecordFields::ALL);
    if length <= SMALL_BYTES {
        let (record, _) = found.load(node, context).await.map_err(embedded_client_status)?;
        put_loaded(KV, &record, RecordFields::ALL, &mut message);
        return bytes_response(node, context, &message);
    }
    let segments = vec![
        Segment::Bytes(message),
        Segment::Records(KV, RecordFields::ALL, vec![found.record].into_iter()),
    ];
    chunked_response(node, context, found.hold, Encoded { length, largest: length, segments })
}

struct Observer<R: Runtime> {
    leaders: ElectionObserver<R>,
    client: ClientMemory,
    context: RequestContext,
    _name_charge: Charge,
}

impl<R: Runtime> Observer<R> {
    async fn next(&mut self, node: &Node<R>) -> Result<Paid, Error> {
        let found = self.leaders.find_next().await?;
        let (head, timeout) = (head(&found.header), Duration::from_millis(node.config().transfer_timeout_ms));
        let length = head.len() + record_len(&found.record, RecordFields::ALL);
        // The message, and the value while it is loaded.
        let mut charge =
            wait_for_charge::<R, _>(&self.client, FRAME_OVERHEAD_BYTES + 2 * length, timeout, || ()).await;
        let (record, _) = found.load(node, self.context).await?;
        Ok(Paid::write(charge.split(FRAME_OVERHEAD_BYTES + length), PREFIX_BYTES + length, |buffer| {
            buffer.extend(message_prefix(length).iter().chain(&head));
            put_loaded(KV, &record, RecordFields::ALL, buffer);
        }))
    }
}
