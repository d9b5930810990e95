//! Create requests and responses of the Watch service.

use std::sync::Arc;

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::watch_create_request::FilterType;
use etched_proto::mvccpb::Event;

use super::{event, response_header};
use crate::node::api::{Header, SharedEvent, WatchCreate, WatchFilter, WatchOutput};
use crate::types::KeyRange;

/// A create request. Unknown filters are ignored.
pub fn watch_create(request: pb::WatchCreateRequest) -> WatchCreate {
    let filter = |filter: i32| match FilterType::try_from(filter) {
        Ok(FilterType::Noput) => Some(WatchFilter::NoPut),
        Ok(FilterType::Nodelete) => Some(WatchFilter::NoDelete),
        Err(_) => None,
    };
    WatchCreate {
        range: KeyRange { key: request.key, range_end: request.range_end },
        start_revision: request.start_revision,
        progress_notify: request.progress_notify,
        filters: request.filters.into_iter().filter_map(filter).collect(),
        prev_kv: request.prev_kv,
        watch_id: if mutant!(ChosenWatchIdIgnored if request.watch_id != 0) { 0 } else { request.watch_id },
        fragment: request.fragment,
    }
}

/// One output as one response. The header is `of` with the revision of the output.
pub fn watch_response(output: &WatchOutput, of: &Header) -> pb::WatchResponse {
    let empty = |watch_id: i64, revision: i64| pb::WatchResponse {
        header: Some(response_header(&Header { revision, ..*of })),
        watch_id,
        ..pb::WatchResponse::default()
    };
    match *output {
        WatchOutput::Created { watch_id, revision } => {
            pb::WatchResponse { created: true, ..empty(watch_id, revision) }
        }
        WatchOutput::Refused { revision, reason } => pb::WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: reason.to_string(),
            ..empty(-1, revision)
        },
        WatchOutput::Events { watch_id, revision, ref events, prev_kv, .. } => {
            let converted = |shared: &Arc<SharedEvent>| {
                let event = event(shared.event());
                if prev_kv { event } else { Event { prev_kv: None, ..event } }
            };
            pb::WatchResponse {
                events: events.as_slice().iter().map(converted).collect(),
                ..empty(watch_id, revision)
            }
        }
        WatchOutput::Canceled { watch_id, revision, compact_revision, reason } => pb::WatchResponse {
            canceled: true,
            compact_revision,
            cancel_reason: reason.to_string(),
            ..empty(watch_id, revision)
        },
        WatchOutput::Progress { watch_id, revision } => empty(watch_id, revision),
    }
}
