//! v3lockpb.Lock (etcd:E5–E7).

use etched_proto::v3lockpb as pb;
use tonic::{Request, Response, Status};

use crate::api::convert::response_header;
use crate::api::grpc::metadata::embedded_client_context;
use crate::api::grpc::status::embedded_client_status;
use crate::node::Node;
use crate::node::api::Header;
use crate::runtime::Runtime;
use crate::types::{DeleteRangeRequest, Error, KeyRange};

/// The Lock service of one member.
pub struct Lock<R: Runtime>(pub Node<R>);

#[tonic::async_trait]
impl<R: Runtime> pb::lock_server::Lock for Lock<R> {
    async fn lock(&self, request: Request<pb::LockRequest>) -> Result<Response<pb::LockResponse>, Status> {
        let context = embedded_client_context(&self.0, request.metadata()).await?;
        let pb::LockRequest { name, lease } = request.into_inner();
        let turn = self.0.lock(name, lease, context).await.map_err(embedded_client_status)?;
        // Clients use the revision of the header as the fencing token.
        let header = Header { revision: turn.revision, ..turn.header };
        mutant!(LockTokenFromHeader if turn.revision != turn.header.revision => let header = turn.header);
        Ok(Response::new(pb::LockResponse { header: Some(response_header(&header)), key: turn.key }))
    }

    async fn unlock(
        &self,
        request: Request<pb::UnlockRequest>,
    ) -> Result<Response<pb::UnlockResponse>, Status> {
        let context = embedded_client_context(&self.0, request.metadata()).await?;
        let key = request.into_inner().key;
        if key.is_empty() {
            return Err(embedded_client_status(Error::EmptyKey));
        }
        let delete = DeleteRangeRequest { range: KeyRange::single(key), prev_kv: false };
        let (_, header) = self.0.delete_range(delete, context).await.map_err(embedded_client_status)?;
        Ok(Response::new(pb::UnlockResponse { header: Some(response_header(&header)) }))
    }
}
