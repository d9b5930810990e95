//! v3electionpb.Election (etcd:E1–E4, etcd:E6, etcd:E7).

use etched_proto::v3electionpb as pb;
use futures_util::stream::{empty, unfold};
use tonic::{Request, Response, Status};

use crate::node::api::Header;
use crate::node::{LeaderKey, Node};
use crate::runtime::{Either, Runtime, select};
use crate::server::convert::{key_value, response_header};
use crate::server::grpc::metadata::{embedded_client_context, requires_leader};
use crate::server::grpc::response::ResponseStream;
use crate::server::grpc::status::{embedded_client_status, status};
use crate::server::grpc::stream_deadline::StreamDeadline;
use crate::types::{Error, KeyValue};

/// The Election service of one member.
pub struct Election<R: Runtime>(pub Node<R>);

/// The leadership that a client claims to have. Errors: LeaderKeyMissing (etcd:E3), EmptyKey.
fn leader_key(leader: Option<pb::LeaderKey>) -> Result<LeaderKey, Status> {
    let leader = leader.ok_or_else(|| embedded_client_status(Error::LeaderKeyMissing))?;
    if leader.key.is_empty() {
        return Err(embedded_client_status(Error::EmptyKey));
    }
    Ok(LeaderKey { key: leader.key, revision: leader.rev, lease: leader.lease })
}

fn leader_response((kv, header): (KeyValue, Header)) -> pb::LeaderResponse {
    pb::LeaderResponse { header: Some(response_header(&header)), kv: Some(key_value(&kv)) }
}

#[tonic::async_trait]
impl<R: Runtime> pb::election_server::Election for Election<R> {
    async fn campaign(
        &self,
        request: Request<pb::CampaignRequest>,
    ) -> Result<Response<pb::CampaignResponse>, Status> {
        let context = embedded_client_context(&self.0, request.metadata()).await?;
        let pb::CampaignRequest { name, lease, value } = request.into_inner();
        let turn =
            self.0.campaign(name.clone(), lease, value, context).await.map_err(embedded_client_status)?;
        let leader = pb::LeaderKey { name, key: turn.key, rev: turn.revision, lease: turn.lease };
        let header = Some(response_header(&turn.header));
        Ok(Response::new(pb::CampaignResponse { header, leader: Some(leader) }))
    }

    async fn proclaim(
        &self,
        request: Request<pb::ProclaimRequest>,
    ) -> Result<Response<pb::ProclaimResponse>, Status> {
        let context = embedded_client_context(&self.0, request.metadata()).await?;
        let pb::ProclaimRequest { leader, value } = request.into_inner();
        let header =
            self.0.proclaim(leader_key(leader)?, value, context).await.map_err(embedded_client_status)?;
        Ok(Response::new(pb::ProclaimResponse { header: Some(response_header(&header)) }))
    }

    async fn leader(
        &self,
        request: Request<pb::LeaderRequest>,
    ) -> Result<Response<pb::LeaderResponse>, Status> {
        let context = embedded_client_context(&self.0, request.metadata()).await?;
        let leader = self.0.election_leader(&request.into_inner().name, context).await;
        Ok(Response::new(leader_response(leader.map_err(embedded_client_status)?)))
    }

    type ObserveStream = ResponseStream<pb::LeaderResponse>;

    async fn observe(
        &self,
        request: Request<pb::LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let context = match embedded_client_context(&self.0, request.metadata()).await {
            // An invalid token ends the stream without an error, as in etcd.
            Err(refused) if refused.message() == Error::InvalidAuthToken.text() => {
                return Ok(Response::new(Box::pin(empty())));
            }
            given => given?,
        };
        let deadline = StreamDeadline::new(&self.0, context.deadline, requires_leader(request.metadata()));
        let observed = self.0.observe_election(request.into_inner().name, context);
        let stream = unfold(Some((self.0.clone(), observed, deadline)), |state| async move {
            let (node, mut observed, mut deadline) = state?;
            let next = match select(observed.next(), deadline.expired(&node)).await {
                Either::First(next) => next,
                Either::Second(error) => return Some((Err(status(error)), None)),
            };
            match next {
                Ok(leader) => Some((Ok(leader_response(leader)), Some((node, observed, deadline)))),
                // Without permission the stream ends without an error, as in etcd.
                Err(Error::PermissionDenied | Error::UserEmpty | Error::InvalidAuthToken) => None,
                Err(error) => Some((Err(embedded_client_status(error)), None)),
            }
        });
        Ok(Response::new(Box::pin(stream)))
    }

    async fn resign(
        &self,
        request: Request<pb::ResignRequest>,
    ) -> Result<Response<pb::ResignResponse>, Status> {
        let context = embedded_client_context(&self.0, request.metadata()).await?;
        let leading = leader_key(request.into_inner().leader)?;
        let header = self.0.resign(leading, context).await.map_err(embedded_client_status)?;
        Ok(Response::new(pb::ResignResponse { header: Some(response_header(&header)) }))
    }
}
