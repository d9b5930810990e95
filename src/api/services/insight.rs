//! etchedpb.Insight: what fills the member, and who loads it.

use std::time::Duration;

use tonic::{Request, Response, Status};

use crate::api::convert::response_header;
use crate::api::grpc::metadata::context;
use crate::api::grpc::status::status;
use crate::node::Node;
use crate::runtime::Runtime;
use crate::state::insight::{Grouping, MAX_WINDOW, pb};

/// The Insight service of one member.
pub struct Insight<R: Runtime>(pub Node<R>);

fn checked(grouping: Option<pb::Grouping>) -> Result<Grouping, Status> {
    Grouping::new(&grouping.unwrap_or_default()).map_err(Status::invalid_argument)
}

#[tonic::async_trait]
impl<R: Runtime> pb::insight_server::Insight for Insight<R> {
    async fn usage(&self, request: Request<pb::UsageRequest>) -> Result<Response<pb::UsageResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let (usage, header) =
            self.0.usage(checked(request.into_inner().grouping)?, context).await.map_err(status)?;
        Ok(Response::new(pb::UsageResponse { header: Some(response_header(&header)), ..usage }))
    }

    async fn activity(
        &self,
        request: Request<pb::ActivityRequest>,
    ) -> Result<Response<pb::ActivityResponse>, Status> {
        let context = context(&self.0, request.metadata()).await?;
        let pb::ActivityRequest { grouping, window_ms } = request.into_inner();
        let window = Duration::from_millis(window_ms.into());
        if window > MAX_WINDOW {
            return Err(Status::invalid_argument(format!(
                "window_ms must be at most {}",
                MAX_WINDOW.as_millis()
            )));
        }
        let (activity, header) =
            self.0.activity(checked(grouping)?, window, context).await.map_err(status)?;
        Ok(Response::new(pb::ActivityResponse { header: Some(response_header(&header)), ..activity }))
    }
}
