//! v3lockpb.Lock (etcd:E5–E7).

use etched_proto::v3lockpb as pb;
use http::Response;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use crate::api::convert::response_header;
use crate::api::grpc::status::{embedded_client_status, unknown_method};
use crate::node::api::Header;
use crate::runtime::Runtime;
use crate::types::{DeleteRangeRequest, Error, KeyRange};

/// Serves one request of the service.
pub async fn serve<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let node = call.node;
    match call.path() {
        "/v3lockpb.Lock/Lock" => {
            let (pb::LockRequest { name, lease }, context) = call.open_embedded().await?;
            let turn = node.lock(name, lease, context).await.map_err(embedded_client_status)?;
            // Clients use the revision of the header as the fencing token.
            let header = Header { revision: turn.revision, ..turn.header };
            mutant!(LockTokenFromHeader if turn.revision != turn.header.revision => let header = turn.header);
            call.respond(&pb::LockResponse { header: Some(response_header(&header)), key: turn.key })
        }
        "/v3lockpb.Lock/Unlock" => {
            let (pb::UnlockRequest { key }, context) = call.open_embedded().await?;
            if key.is_empty() {
                return Err(embedded_client_status(Error::EmptyKey));
            }
            let delete = DeleteRangeRequest { range: KeyRange::single(key), prev_kv: false };
            let (_, header) = node.delete_range(delete, context).await.map_err(embedded_client_status)?;
            call.respond(&pb::UnlockResponse { header: Some(response_header(&header)) })
        }
        other => Err(unknown_method(other)),
    }
}
