//! etcdserverpb.Maintenance.

use etched_proto::etcdserverpb as pb;
use http::Response;
use pb::alarm_request::AlarmAction;
use pb::downgrade_request::DowngradeAction;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use super::snapshot;
use crate::api::convert::response_header;
use crate::api::grpc::status::{status, unknown_method};
use crate::runtime::Runtime;
use crate::types::{Alarm, AlarmCause, AlarmChange, AlarmKind, ClusterVersion, Error};

/// Serves one request of the service.
pub async fn serve<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let node = call.node;
    match call.path() {
        "/etcdserverpb.Maintenance/Status" => member_status(call).await,
        "/etcdserverpb.Maintenance/Alarm" => alarm(call).await,
        "/etcdserverpb.Maintenance/Downgrade" => downgrade(call).await,
        "/etcdserverpb.Maintenance/Snapshot" => snapshot::serve(call).await,
        "/etcdserverpb.Maintenance/HashKV" => {
            let (pb::HashKvRequest { revision }, context) = call.open().await?;
            let (hash, header) = node.hash_kv(revision, context).await.map_err(status)?;
            call.respond(&pb::HashKvResponse {
                header: Some(response_header(&header)),
                hash: hash.hash,
                compact_revision: hash.compact_revision,
                hash_revision: hash.hash_revision,
            })
        }
        "/etcdserverpb.Maintenance/Hash" => {
            let (pb::HashRequest {}, context) = call.open().await?;
            let (hash, header) = node.hash_all(context).await.map_err(status)?;
            call.respond(&pb::HashResponse { header: Some(response_header(&header)), hash })
        }
        "/etcdserverpb.Maintenance/Defragment" => {
            let (pb::DefragmentRequest {}, context) = call.open().await?;
            node.defragment_files(context).await.map_err(status)?;
            call.respond(&pb::DefragmentResponse::default())
        }
        "/etcdserverpb.Maintenance/MoveLeader" => {
            let (pb::MoveLeaderRequest { target_id }, context) = call.open().await?;
            node.move_leader(target_id, context).await.map_err(status)?;
            call.respond(&pb::MoveLeaderResponse::default())
        }
        other => Err(unknown_method(other)),
    }
}

async fn member_status<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let (pb::StatusRequest {}, context) = call.open().await?;
    let (member, header) = call.node.status(context).map_err(status)?;
    call.respond(&pb::StatusResponse {
        header: Some(response_header(&header)),
        version: member.version,
        db_size: member.db_size,
        leader: member.leader,
        raft_index: member.raft_index,
        raft_term: member.raft_term,
        raft_applied_index: member.raft_applied_index,
        errors: member.errors,
        db_size_in_use: member.db_size_in_use,
        is_learner: member.is_learner,
        storage_version: member.storage_version,
        db_size_quota: member.db_size_quota,
        downgrade_info: Some(pb::DowngradeInfo {
            enabled: member.downgrade_target.is_some(),
            target_version: member.downgrade_target.unwrap_or_default(),
        }),
    })
}

async fn alarm<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let (pb::AlarmRequest { action, member_id: member, alarm }, context) = call.open().await?;
    let (node, kind) = (call.node, AlarmKind(alarm));
    let alarm = Alarm { kind, member, cause: AlarmCause::Operator };
    let result = match AlarmAction::try_from(action) {
        Ok(AlarmAction::Get) => node.alarms(kind, context).await,
        Ok(AlarmAction::Activate) => node.change_alarm(AlarmChange::Raise(alarm), context).await,
        Ok(AlarmAction::Deactivate) => node.change_alarm(AlarmChange::Disarm { kind, member }, context).await,
        Err(_) => return Err(Status::invalid_argument(format!("unknown alarm action {action}"))),
    };
    let (alarms, header) = result.map_err(status)?;
    let alarms = alarms.iter().map(|alarm| pb::AlarmMember { member_id: alarm.member, alarm: alarm.kind.0 });
    call.respond(&pb::AlarmResponse { header: Some(response_header(&header)), alarms: alarms.collect() })
}

async fn downgrade<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    let (pb::DowngradeRequest { action, version }, context) = call.open().await?;
    let changed = match DowngradeAction::try_from(action) {
        Ok(DowngradeAction::Validate) => call.node.validate_downgrade(&version, context).await,
        Ok(DowngradeAction::Enable) => call.node.enable_downgrade(&version, context).await,
        Ok(DowngradeAction::Cancel) => call.node.cancel_downgrade(context).await,
        Err(_) => call.node.permit_admin(context).and(Err(Error::UnknownDowngradeAction)),
    };
    let (ClusterVersion { major, minor }, header) = changed.map_err(status)?;
    let header = Some(response_header(&header));
    call.respond(&pb::DowngradeResponse { header, version: format!("{major}.{minor}") })
}
