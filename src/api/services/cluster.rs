//! etcdserverpb.Cluster: the member list and its changes.

use etched_proto::etcdserverpb as pb;
use tonic::{Request, Response, Status};

use crate::api::convert;
use crate::api::grpc::metadata::context;
use crate::api::grpc::status::status;
use crate::node::Node;
use crate::node::api::Header;
use crate::runtime::Runtime;
use crate::types::Member;

/// The Cluster service of one member.
pub struct Cluster<R: Runtime>(pub Node<R>);

#[tonic::async_trait]
impl<R: Runtime> pb::cluster_server::Cluster for Cluster<R> {
    async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Result<Response<pb::MemberListResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let linearizable = request.into_inner().linearizable;
        let (members, header) = self.0.member_list(linearizable, context).await.map_err(status)?;
        Ok(Response::new(pb::MemberListResponse {
            header: Some(convert::response_header(&header)),
            members: members.iter().map(convert::member).collect(),
        }))
    }

    async fn member_add(
        &self,
        request: Request<pb::MemberAddRequest>,
    ) -> Result<Response<pb::MemberAddResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let pb::MemberAddRequest { peer_ur_ls, is_learner } = request.into_inner();
        let (member, members, header) =
            self.0.member_add(peer_ur_ls, is_learner, context).await.map_err(status)?;
        Ok(Response::new(pb::MemberAddResponse {
            header: Some(convert::response_header(&header)),
            member: Some(convert::member(&member)),
            members: members.iter().map(convert::member).collect(),
        }))
    }

    async fn member_remove(
        &self,
        request: Request<pb::MemberRemoveRequest>,
    ) -> Result<Response<pb::MemberRemoveResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (members, header) = self.0.member_remove(request.get_ref().id, context).await.map_err(status)?;
        let (header, members) = changed(&members, &header);
        Ok(Response::new(pb::MemberRemoveResponse { header, members }))
    }

    async fn member_update(
        &self,
        request: Request<pb::MemberUpdateRequest>,
    ) -> Result<Response<pb::MemberUpdateResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let pb::MemberUpdateRequest { id, peer_ur_ls } = request.into_inner();
        let (members, header) = self.0.member_update(id, peer_ur_ls, context).await.map_err(status)?;
        let (header, members) = changed(&members, &header);
        Ok(Response::new(pb::MemberUpdateResponse { header, members }))
    }

    async fn member_promote(
        &self,
        request: Request<pb::MemberPromoteRequest>,
    ) -> Result<Response<pb::MemberPromoteResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (members, header) = self.0.member_promote(request.get_ref().id, context).await.map_err(status)?;
        let (header, members) = changed(&members, &header);
        Ok(Response::new(pb::MemberPromoteResponse { header, members }))
    }
}

/// The fields of a response to a change of the member list.
fn changed(members: &[Member], header: &Header) -> (Option<pb::ResponseHeader>, Vec<pb::Member>) {
    (Some(convert::response_header(header)), members.iter().map(convert::member).collect())
}
