//! `watch:created`: the response to a create request has the watch id that the client chose, or the next free
//! one from 0 on, and nothing else (etcd:W1, etcd:W4).

use etched_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};

use super::Stream;
use crate::violation::{Checked, violation};

impl Stream {
    pub(super) fn check_created(
        &mut self,
        stream: u64,
        create: &WatchCreateRequest,
        response: &WatchResponse,
    ) -> Checked {
        let id = match create.watch_id {
            0 => self.next_free_id(),
            chosen => chosen,
        };
        let expected = WatchResponse {
            header: response.header,
            watch_id: id,
            created: true,
            ..WatchResponse::default()
        };
        if self.watches.contains_key(&id) {
            violation!("watch:created", "stream {stream}: {create:?} is accepted although its id is in use");
        }
        if *response != expected {
            violation!(
                "watch:created",
                "stream {stream}: {create:?} has the response {response:?}, not {expected:?}"
            );
        }
        Ok(())
    }

    fn next_free_id(&mut self) -> i64 {
        while self.watches.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }
}
