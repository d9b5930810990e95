//! v3electionpb.Election (etcd:E1–E4, etcd:E6, etcd:E7).

use etched_proto::v3electionpb as pb;
use tonic::{Request, Response, Status};

use crate::api::convert::response_header;
use crate::api::grpc::metadata::embedded_client_context;
use crate::api::grpc::response::ResponseStream;
use crate::api::grpc::status::embedded_client_status;
use crate::node::{LeaderKey, Node};
use crate::runtime::Runtime;
use crate::types::Error;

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

    async fn leader(&self, _: Request<pb::LeaderRequest>) -> Result<Response<pb::LeaderResponse>, Status> {
        unreachable!("the router passes it to `election_leader`")
    }

    type ObserveStream = ResponseStream<pb::LeaderResponse>;

    async fn observe(&self, _: Request<pb::LeaderRequest>) -> Result<Response<Self::ObserveStream>, Status> {
        unreachable!("the router passes it to `election_leader`")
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
