//! grpc.health.v1.Health. Only the service "" is known. It is serving until the member stops,
//! or its data differs from that of the others. As in etcd, it needs no token, but honours the other metadata (etcd:M1).

use etched_proto::health as pb;
use futures_util::stream::unfold;
use http::Response;
use http_body::Frame;
use http_body_util::StreamBody;
use pb::health_check_response::ServingStatus;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use crate::api::grpc::metadata::{anonymous_context, requires_leader};
use crate::api::grpc::response::{framed, grpc_response, ok_trailers, trailers};
use crate::api::grpc::status::{status, unknown_method};
use crate::api::grpc::stream_deadline::StreamDeadline;
use crate::node::Node;
use crate::runtime::{Either, Runtime, select};
use crate::types::Error;

fn response(status: ServingStatus) -> pb::HealthCheckResponse {
    pb::HealthCheckResponse { status: status.into() }
}

fn serving_status<R: Runtime>(node: &Node<R>) -> ServingStatus {
    let is_serving = !node.is_stopping() && !node.has_diverged();
    if is_serving { ServingStatus::Serving } else { ServingStatus::NotServing }
}

/// Waits for the status that follows `last` in a stream. `None` ends the stream.
async fn next_status<R: Runtime>(
    node: &Node<R>,
    is_known: bool,
    last: Option<ServingStatus>,
) -> Option<ServingStatus> {
    match last {
        None => {}
        Some(ServingStatus::Serving) => node.stops_serving().await,
        // The status does not change any more, but clients expect the stream to stay open.
        Some(ServingStatus::ServiceUnknown) => {
            node.stopping().await;
            return None;
        }
        Some(_) => return None,
    }
    Some(if is_known { serving_status(node) } else { ServingStatus::ServiceUnknown })
}

/// Serves one request of the service.
pub fn serve<R: Runtime>(call: Call<'_, R>) -> Result<Response<Body>, Status> {
    let (node, needs_leader) = (call.node, requires_leader(&call.metadata));
    match call.path() {
        "/grpc.health.v1.Health/Check" => {
            let pb::HealthCheckRequest { service } = call.decode()?;
            anonymous_context(node, &call.metadata)?;
            // Other requests are admitted during a failover, but a health check reports the current state.
            if needs_leader && !node.has_leader() {
                return Err(status(Error::NoLeader));
            }
            if !service.is_empty() {
                return Err(Status::not_found("unknown service"));
            }
            call.respond(&response(serving_status(node)))
        }
        "/grpc.health.v1.Health/List" => {
            let pb::HealthListRequest {} = call.decode()?;
            anonymous_context(node, &call.metadata)?;
            let statuses = [(String::new(), response(serving_status(node)))].into_iter().collect();
            call.respond(&pb::HealthListResponse { statuses })
        }
        "/grpc.health.v1.Health/Watch" => {
            let is_known = call.decode::<pb::HealthCheckRequest>()?.service.is_empty();
            let context = anonymous_context(node, &call.metadata)?;
            let deadline = StreamDeadline::new(node, context.deadline, needs_leader);
            let frames = unfold(Some((node.clone(), deadline, call.charge, None)), move |state| async move {
                let (node, mut deadline, charge, last) = state?;
                let next = select(next_status(&node, is_known, last), deadline.expired(&node)).await;
                Some(match next {
                    Either::First(Some(next)) => {
                        (Ok(Frame::data(framed(&response(next)))), Some((node, deadline, charge, Some(next))))
                    }
                    Either::First(None) => (Ok(ok_trailers()), None),
                    Either::Second(error) => (Ok(trailers(&status(error))), None),
                })
            });
            Ok(grpc_response(StreamBody::new(frames)))
        }
        other => Err(unknown_method(other)),
    }
}
