//! etchedpb.Insight: what fills the member, who loads it, and who has written its keys.

use std::time::Duration;

use http::Response;
use tonic::Status;
use tonic::body::Body;

use super::call::Call;
use crate::api::convert::response_header;
use crate::api::grpc::status::{status, unknown_method};
use crate::runtime::Runtime;
use crate::state::insight::history::Inquiry;
use crate::state::insight::{Grouping, MAX_WINDOW, pb};

fn checked(grouping: Option<pb::Grouping>) -> Result<Grouping, Status> {
    Grouping::new(&grouping.unwrap_or_default()).map_err(Status::invalid_argument)
}

/// Serves one request of the service.
pub async fn serve<R: Runtime>(call: &Call<'_, R>) -> Result<Response<Body>, Status> {
    match call.path() {
        "/etchedpb.Insight/Usage" => {
            let (pb::UsageRequest { grouping }, context) = call.open().await?;
            let (usage, header) = call.node.usage(checked(grouping)?, context).await.map_err(status)?;
            call.respond(&pb::UsageResponse { header: Some(response_header(&header)), ..usage })
        }
        "/etchedpb.Insight/Activity" => {
            let (pb::ActivityRequest { grouping, window_ms }, context) = call.open().await?;
            let window = Duration::from_millis(window_ms.into());
            if window > MAX_WINDOW {
                let text = format!("window_ms must be at most {}", MAX_WINDOW.as_millis());
                return Err(Status::invalid_argument(text));
            }
            let (activity, header) =
                call.node.activity(checked(grouping)?, window, context).await.map_err(status)?;
            call.respond(&pb::ActivityResponse { header: Some(response_header(&header)), ..activity })
        }
        "/etchedpb.Insight/History" => {
            let (request, context): (pb::HistoryRequest, _) = call.open().await?;
            let inquiry = Inquiry::new(&request).map_err(Status::invalid_argument)?;
            call.node.note_key(&request.key);
            let (history, header) =
                call.node.history(inquiry, request.times_ms, context).await.map_err(status)?;
            call.respond(&pb::HistoryResponse { header: Some(response_header(&header)), ..history })
        }
        other => Err(unknown_method(other)),
    }
}
