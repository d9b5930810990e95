//! A request from its start to its end.

use std::sync::Arc;
use std::time::Duration;

use super::record::{Details, Kind, Outcome, Record, Scope, Subject};
use crate::node::Node;
use crate::node::tenants::UNPACED_BYTES;
use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock};
use crate::state::insight::Api;
use crate::state::insight::pb::Load;
use crate::types::KeyRange;

/// Counts and logs its request when it is dropped, however that ends.
pub(crate) struct Tracked<R: Runtime> {
    node: Node<R>,
    pub outcome: Outcome,
    response_bytes: usize,
    /// Whether the load of the response is counted elsewhere.
    is_watch: bool,
}

impl<R: Runtime> Node<R> {
    pub(crate) fn track(&self, api: Api, method: &'static str, kind: Kind) -> Tracked<R> {
        let client = self.scope.client().cloned().unwrap_or_default();
        let details = Mutex::new(Details { kind, ..Details::default() });
        let record = Record {
            client,
            api,
            method,
            began: R::now(),
            details,
            meter: Default::default(),
            large_response: Default::default(),
        };
        let node = Node { inner: self.inner.clone(), scope: Scope::Request(Arc::new(record)) };
        Tracked { node, outcome: Outcome::Abandoned, response_bytes: 0, is_watch: kind == Kind::Watch }
    }

    /// Counts and logs a watcher that was refused, although its stream goes on.
    pub(crate) fn note_refused_watcher(&self, range: &KeyRange, reason: &str) {
        // A lock handles the refusal of its own watcher.
        let Some(stream) = self.scope.record().filter(|it| lock(&it.details).kind == Kind::Watch) else {
            return;
        };
        let mut refusal = self.track(stream.api, stream.method, Kind::Stream);
        refusal.node.note_user(&self.user_name(stream));
        refusal.node.note_subject(Subject::new(&range.key, &range.range_end), 0);
        refusal.outcome = Outcome::Rejected(reason.to_owned());
    }
}

impl<R: Runtime> Tracked<R> {
    /// The handle with which to serve the request.
    pub fn node(&self) -> &Node<R> {
        &self.node
    }

    /// Charges a part of the response to its user's rate. Returns how long the next part has to wait.
    pub fn pace(&self, bytes: usize) -> Option<Duration> {
        let pause = self.node.meter()?.spend_bytes(bytes as u64, R::now());
        Some(pause).filter(|pause| !pause.is_zero() && self.response_bytes > UNPACED_BYTES)
    }

    /// Counts a part of the response.
    pub fn sent(&mut self, bytes: usize) {
        self.response_bytes += bytes;
        if !self.is_watch {
            self.node.count_load(Load { sent_bytes: bytes as u64, ..Load::default() });
        }
    }

    fn final_load(&self, details: &Details) -> Load {
        let is_counted = matches!(details.kind, Kind::Stream | Kind::Watch);
        Load {
            requests: u64::from(!is_counted),
            errors: u64::from(matches!(self.outcome, Outcome::Rejected(_) | Outcome::TimedOut(_))),
            received_bytes: if is_counted { 0 } else { details.request_bytes as u64 },
            scanned_keys: details.scanned_keys,
            ..Load::default()
        }
    }
}

impl<R: Runtime> Drop for Tracked<R> {
    fn drop(&mut self) {
        let record = self.node.scope.record().expect("a tracked request has a record");
        if self.node.inner.windows.is_open() {
            let load = self.final_load(&lock(&record.details));
            self.node.count_load(load);
        }
        self.node.log_request(record, &self.outcome, self.response_bytes);
    }
}
