//! grpc.health.v1.Health. Only the service "" is known. It is serving until the member stops,
//! or its data differs from that of the others. As in etcd, it needs no token, but honours the other metadata (etcd:M1).

use etched_proto::health as pb;
use futures_util::stream::unfold;
use pb::health_check_response::ServingStatus;
use tonic::{Request, Response, Status};

use crate::api::grpc::metadata::{anonymous_context, requires_leader};
use crate::api::grpc::response::ResponseStream;
use crate::api::grpc::status::status;
use crate::api::grpc::stream_deadline::StreamDeadline;
use crate::node::Node;
use crate::runtime::{Either, Runtime, select};
use crate::types::Error;

/// The health service of one member.
pub struct Health<R: Runtime>(pub Node<R>);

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

#[tonic::async_trait]
impl<R: Runtime> pb::health_server::Health for Health<R> {
    async fn check(
        &self,
        request: Request<pb::HealthCheckRequest>,
    ) -> Result<Response<pb::HealthCheckResponse>, Status> {
        anonymous_context(&self.0, request.metadata())?;
        // Other requests are admitted during a failover, but a health check reports the current state.
        if requires_leader(request.metadata()) && !self.0.has_leader() {
            return Err(status(Error::NoLeader));
        }
        if !request.into_inner().service.is_empty() {
            return Err(Status::not_found("unknown service"));
        }
        Ok(Response::new(response(serving_status(&self.0))))
    }

    async fn list(
        &self,
        request: Request<pb::HealthListRequest>,
    ) -> Result<Response<pb::HealthListResponse>, Status> {
        anonymous_context(&self.0, request.metadata())?;
        let statuses = [(String::new(), response(serving_status(&self.0)))].into_iter().collect();
        Ok(Response::new(pb::HealthListResponse { statuses }))
    }

    type WatchStream = ResponseStream<pb::HealthCheckResponse>;

    async fn watch(
        &self,
        request: Request<pb::HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let context = anonymous_context(&self.0, request.metadata())?;
        let needs_leader = requires_leader(request.metadata());
        let deadline = StreamDeadline::new(&self.0, context.deadline, needs_leader);
        let is_known = request.into_inner().service.is_empty();
        let stream = unfold(Some((self.0.clone(), deadline, None)), move |state| async move {
            let (node, mut deadline, last) = state?;
            let next = match select(next_status(&node, is_known, last), deadline.expired(&node)).await {
                Either::First(next) => next?,
                Either::Second(error) => return Some((Err(status(error)), None)),
            };
            Some((Ok(response(next)), Some((node, deadline, Some(next)))))
        });
        Ok(Response::new(Box::pin(stream)))
    }
}
