//! etcdserverpb.Cluster: the member list and its changes.

use etched_proto::etcdserverpb as pb;
use http::Response;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use crate::api::convert;
use crate::api::grpc::status::{status, unknown_method};
use crate::node::api::Header;
use crate::runtime::Runtime;
use crate::types::Member;

/// Serves one request of the service.
pub async fn serve<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let node = call.node;
    match call.path() {
        "/etcdserverpb.Cluster/MemberList" => {
            let (pb::MemberListRequest { linearizable }, context) = call.open().await?;
            let (header, members) = listed(node.member_list(linearizable, context).await.map_err(status)?);
            call.respond(&pb::MemberListResponse { header, members })
        }
        "/etcdserverpb.Cluster/MemberAdd" => {
            let (pb::MemberAddRequest { peer_ur_ls, is_learner }, context) = call.open().await?;
            let (member, members, header) =
                node.member_add(peer_ur_ls, is_learner, context).await.map_err(status)?;
            let (header, members) = listed((members, header));
            call.respond(&pb::MemberAddResponse { header, member: Some(convert::member(&member)), members })
        }
        "/etcdserverpb.Cluster/MemberRemove" => {
            let (pb::MemberRemoveRequest { id }, context) = call.open().await?;
            let (header, members) = listed(node.member_remove(id, context).await.map_err(status)?);
            call.respond(&pb::MemberRemoveResponse { header, members })
        }
        "/etcdserverpb.Cluster/MemberUpdate" => {
            let (pb::MemberUpdateRequest { id, peer_ur_ls }, context) = call.open().await?;
            let (header, members) =
                listed(node.member_update(id, peer_ur_ls, context).await.map_err(status)?);
            call.respond(&pb::MemberUpdateResponse { header, members })
        }
        "/etcdserverpb.Cluster/MemberPromote" => {
            let (pb::MemberPromoteRequest { id }, context) = call.open().await?;
            let (header, members) = listed(node.member_promote(id, context).await.map_err(status)?);
            call.respond(&pb::MemberPromoteResponse { header, members })
        }
        other => Err(unknown_method(other)),
    }
}

/// The fields that all responses have.
fn listed((members, header): (Vec<Member>, Header)) -> (Option<pb::ResponseHeader>, Vec<pb::Member>) {
    (Some(convert::response_header(&header)), members.iter().map(convert::member).collect())
}
