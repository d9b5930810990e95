//! v3electionpb.Election (etcd:E1–E4, etcd:E6, etcd:E7).

use etched_proto::v3electionpb as pb;
use http::Response;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use super::election_leader::{leader, observe};
use crate::api::convert::response_header;
use crate::api::grpc::status::{embedded_client_status, unknown_method};
use crate::node::LeaderKey;
use crate::runtime::Runtime;
use crate::types::Error;

/// The leadership that a client claims to have. Errors: LeaderKeyMissing (etcd:E3), EmptyKey.
fn leader_key(leader: Option<pb::LeaderKey>) -> Result<LeaderKey, Status> {
    let leader = leader.ok_or_else(|| embedded_client_status(Error::LeaderKeyMissing))?;
    if leader.key.is_empty() {
        return Err(embedded_client_status(Error::EmptyKey));
    }
    Ok(LeaderKey { key: leader.key, revision: leader.rev, lease: leader.lease })
}

/// Serves one request of the service.
pub async fn serve<R: Runtime>(call: Call<'_, R>) -> Result<Response<Body>, Status> {
    let node = call.node;
    match call.path() {
        "/v3electionpb.Election/Campaign" => {
            let (pb::CampaignRequest { name, lease, value }, context) = call.open_embedded().await?;
            let turn =
                node.campaign(name.clone(), lease, value, context).await.map_err(embedded_client_status)?;
            let leader = pb::LeaderKey { name, key: turn.key, rev: turn.revision, lease: turn.lease };
            let header = Some(response_header(&turn.header));
            call.respond(&pb::CampaignResponse { header, leader: Some(leader) })
        }
        "/v3electionpb.Election/Proclaim" => {
            let (pb::ProclaimRequest { leader, value }, context) = call.open_embedded().await?;
            let header =
                node.proclaim(leader_key(leader)?, value, context).await.map_err(embedded_client_status)?;
            call.respond(&pb::ProclaimResponse { header: Some(response_header(&header)) })
        }
        "/v3electionpb.Election/Resign" => {
            let (pb::ResignRequest { leader }, context) = call.open_embedded().await?;
            let header = node.resign(leader_key(leader)?, context).await.map_err(embedded_client_status)?;
            call.respond(&pb::ResignResponse { header: Some(response_header(&header)) })
        }
        "/v3electionpb.Election/Leader" => leader(&call).await,
        "/v3electionpb.Election/Observe" => observe(call).await,
        other => Err(unknown_method(other)),
    }
}
