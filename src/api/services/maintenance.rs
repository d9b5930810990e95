//! etcdserverpb.Maintenance, except for Snapshot.

use etched_proto::etcdserverpb as pb;
use pb::downgrade_request::DowngradeAction;
use tonic::{Request, Response, Status};

use super::snapshot;
use crate::api::convert;
use crate::api::grpc::metadata::context;
use crate::api::grpc::response::ResponseStream;
use crate::api::grpc::status::{status, unknown_method};
use crate::node::Node;
use crate::runtime::Runtime;
use crate::types::{Alarm, AlarmCause, AlarmChange, AlarmKind, ClusterVersion, Error};

/// The Maintenance service of one member.
pub struct Maintenance<R: Runtime>(pub Node<R>);

#[tonic::async_trait]
impl<R: Runtime> pb::maintenance_server::Maintenance for Maintenance<R> {
    async fn status(
        &self,
        request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (member, header) = self.0.status(context).map_err(status)?;
        Ok(Response::new(pb::StatusResponse {
            header: Some(convert::response_header(&header)),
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
        }))
    }

    async fn hash_kv(
        &self,
        request: Request<pb::HashKvRequest>,
    ) -> Result<Response<pb::HashKvResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let revision = request.into_inner().revision;
        let (hash, header) = self.0.hash_kv(revision, context).await.map_err(status)?;
        Ok(Response::new(pb::HashKvResponse {
            header: Some(convert::response_header(&header)),
            hash: hash.hash,
            compact_revision: hash.compact_revision,
            hash_revision: hash.hash_revision,
        }))
    }

    async fn alarm(&self, request: Request<pb::AlarmRequest>) -> Result<Response<pb::AlarmResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let pb::AlarmRequest { action, member_id: member, alarm } = request.into_inner();
        let kind = AlarmKind(alarm);
        let alarm = Alarm { kind, member, cause: AlarmCause::Operator };
        let result = match pb::alarm_request::AlarmAction::try_from(action) {
            Ok(pb::alarm_request::AlarmAction::Get) => self.0.alarms(kind, context).await,
            Ok(pb::alarm_request::AlarmAction::Activate) => {
                self.0.change_alarm(AlarmChange::Raise(alarm), context).await
            }
            Ok(pb::alarm_request::AlarmAction::Deactivate) => {
                self.0.change_alarm(AlarmChange::Disarm { kind, member }, context).await
            }
            Err(_) => return Err(Status::invalid_argument(format!("unknown alarm action {action}"))),
        };
        let (alarms, header) = result.map_err(status)?;
        let alarms =
            alarms.iter().map(|alarm| pb::AlarmMember { member_id: alarm.member, alarm: alarm.kind.0 });
        Ok(Response::new(pb::AlarmResponse {
            header: Some(convert::response_header(&header)),
            alarms: alarms.collect(),
        }))
    }

    async fn defragment(
        &self,
        request: Request<pb::DefragmentRequest>,
    ) -> Result<Response<pb::DefragmentResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        self.0.defragment_files(context).await.map_err(status)?;
        Ok(Response::new(pb::DefragmentResponse::default()))
    }

    async fn hash(&self, request: Request<pb::HashRequest>) -> Result<Response<pb::HashResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (hash, header) = self.0.hash_all(context).await.map_err(status)?;
        Ok(Response::new(pb::HashResponse { header: Some(convert::response_header(&header)), hash }))
    }

    type SnapshotStream = ResponseStream<pb::SnapshotResponse>;

    /// Never called: [`snapshot`] serves the method.
    async fn snapshot(
        &self,
        _: Request<pb::SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        Err(unknown_method(snapshot::PATH))
    }

    async fn move_leader(
        &self,
        request: Request<pb::MoveLeaderRequest>,
    ) -> Result<Response<pb::MoveLeaderResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        self.0.move_leader(request.get_ref().target_id, context).await.map_err(status)?;
        Ok(Response::new(pb::MoveLeaderResponse::default()))
    }

    async fn downgrade(
        &self,
        request: Request<pb::DowngradeRequest>,
    ) -> Result<Response<pb::DowngradeResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let request = request.into_inner();
        let changed = match DowngradeAction::try_from(request.action) {
            Ok(DowngradeAction::Validate) => self.0.validate_downgrade(&request.version, context).await,
            Ok(DowngradeAction::Enable) => self.0.enable_downgrade(&request.version, context).await,
            Ok(DowngradeAction::Cancel) => self.0.cancel_downgrade(context).await,
            Err(_) => self.0.permit_admin(context).and(Err(Error::UnknownDowngradeAction)),
        };
        let (ClusterVersion { major, minor }, header) = changed.map_err(status)?;
        let header = Some(convert::response_header(&header));
        Ok(Response::new(pb::DowngradeResponse { header, version: format!("{major}.{minor}") }))
    }
}
