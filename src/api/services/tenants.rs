//! etchedpb.Tenants: quotas of prefixes and limits of users.

use etched_proto::etchedpb as pb;
use etched_proto::etchedpb::set_limits_request::Access;
use http::Response;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use crate::api::convert::response_header;
use crate::api::grpc::status::{status, unknown_method};
use crate::runtime::Runtime;
use crate::types::limits::MAX_QUOTA_PREFIX_BYTES;
use crate::types::{RuleChange, Standing};

/// Serves one request of the service.
pub async fn serve<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let (change, context) = match call.path() {
        "/etchedpb.Tenants/SetQuota" => {
            call.open().await.map(|(request, context)| (quota(request), context))?
        }
        "/etchedpb.Tenants/SetLimits" => {
            call.open().await.map(|(request, context)| (limits(request), context))?
        }
        "/etchedpb.Tenants/List" => {
            let (pb::ListRequest {}, context) = call.open().await?;
            let (allowances, header) = call.node.list_allowances(context).await.map_err(status)?;
            return call.respond(&pb::ListResponse { header: Some(response_header(&header)), allowances });
        }
        other => return Err(unknown_method(other)),
    };
    call.node.permit_admin(context).map_err(status)?;
    let header = call.node.change_rule(change?, context).await.map_err(status)?;
    call.respond(&pb::SetResponse { header: Some(response_header(&header)) })
}

fn quota(pb::SetQuotaRequest { prefix, bytes, keys }: pb::SetQuotaRequest) -> Result<RuleChange, Status> {
    if !(1..=MAX_QUOTA_PREFIX_BYTES).contains(&prefix.len()) {
        let text = format!("the prefix must have 1 to {MAX_QUOTA_PREFIX_BYTES} bytes, not {}", prefix.len());
        return Err(Status::invalid_argument(text));
    }
    Ok(RuleChange::Quota { prefix: prefix.to_vec(), bytes, keys })
}

fn limits(request: pb::SetLimitsRequest) -> Result<RuleChange, Status> {
    let pb::SetLimitsRequest { user, requests, bytes, leases, watchers, access } = request;
    let standing = match Access::try_from(access) {
        Ok(Access::Unchanged) => None,
        Ok(Access::Full) => Some(Standing::Full),
        Ok(Access::ReadOnly) => Some(Standing::ReadOnly),
        Ok(Access::Suspended) => Some(Standing::Suspended),
        Err(_) => return Err(Status::invalid_argument(format!("unknown access {access}"))),
    };
    if [requests, bytes].contains(&Some(0)) {
        return Err(Status::invalid_argument("a rate must be at least 1; to stop a user, suspend it"));
    }
    Ok(RuleChange::Limits { user, requests, bytes, leases, watchers, standing })
}
