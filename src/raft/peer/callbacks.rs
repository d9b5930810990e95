//! Connections that another member has dialled for this one, because this one cannot dial it.
//!
//! A member asks for callbacks in its reply to a probe. A link whose own dial fails takes one, and shakes hands on it
//! as usual. So two members work together as long as either can dial the other.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use super::LINKS_PER_MEMBER;
use crate::runtime::{Instant, Runtime, lock};
use crate::transport::tls::SecureStream;

/// Time for which a failed dial asks for callbacks, and for which they are kept. Their member waits a little longer
/// for the handshake.
const LIFETIME: Duration = Duration::from_secs(4);

/// The members whose last dial has failed.
pub(super) struct Callbacks<R: Runtime>(Mutex<BTreeMap<u64, Unreached<R>>>);

struct Unreached<R: Runtime> {
    failed: Instant,
    /// With the time of their arrival, oldest first.
    unused: Vec<(Instant, SecureStream<R>)>,
}

impl<R: Runtime> Default for Callbacks<R> {
    fn default() -> Self {
        Callbacks(Mutex::default())
    }
}

impl<R: Runtime> Callbacks<R> {
    /// Notes that a dial of `member` has failed. Returns a callback of it, if there is one.
    pub fn dial_failed(&self, member: u64) -> Option<SecureStream<R>> {
        self.expire();
        let (mut members, failed) = (lock(&self.0), R::now());
        let unreached = members.entry(member).or_insert(Unreached { failed, unused: Vec::new() });
        unreached.failed = failed;
        unreached.unused.pop().map(|(_, stream)| stream)
    }

    /// Notes that `member` can be dialled, and closes its callbacks.
    pub fn dial_succeeded(&self, member: u64) {
        lock(&self.0).remove(&member);
    }

    /// Whether `member` should call back.
    pub fn are_needed(&self, member: u64) -> bool {
        self.expire();
        lock(&self.0).get(&member).is_some_and(|unreached| unreached.unused.is_empty())
    }

    /// Keeps a callback of `member`, unless none is needed.
    pub fn add(&self, member: u64, stream: SecureStream<R>) {
        if let Some(unreached) = lock(&self.0).get_mut(&member)
            && unreached.unused.len() < LINKS_PER_MEMBER
        {
            unreached.unused.push((R::now(), stream));
        }
    }

    /// Forgets old failures, and closes old callbacks.
    pub fn expire(&self) {
        let now = R::now();
        lock(&self.0).retain(|_, unreached| {
            unreached.unused.retain(|(arrived, _)| now - *arrived < LIFETIME);
            now - unreached.failed < LIFETIME
        });
    }

    /// Closes all callbacks.
    pub fn close(&self) {
        lock(&self.0).clear();
    }
}
