//! `watch:fragments`: only watches that asked for fragments get them, and the fragments of a response follow
//! each other (etcd:W15).

use etched_proto::etcdserverpb as pb;

use super::Stream;
use crate::violation::{Checked, violation};

impl Stream {
    pub(super) fn check_fragments(
        &mut self,
        stream: u64,
        response: &pb::WatchResponse,
        revision: i64,
    ) -> Checked {
        let response_id = (response.watch_id, revision);
        if let Some(begun) = self.unfinished.take()
            && (begun != response_id || response.events.is_empty())
        {
            violation!("watch:fragments", "stream {stream}: {response:?} interrupts the response {begun:?}");
        }
        if !response.fragment {
            return Ok(());
        }
        let is_requested = self.watches.get(&response.watch_id).is_some_and(|watch| watch.create.fragment);
        if !is_requested || response.events.is_empty() {
            violation!(
                "watch:fragments",
                "stream {stream}: a fragment that is empty or was not requested: {response:?}"
            );
        }
        self.unfinished = Some(response_id);
        Ok(())
    }
}
