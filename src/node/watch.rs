//! A watch stream: passes its client's requests to the hub, and takes its messages from there.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rand_chacha::rand_core::Rng;

use super::Node;
use super::api::{RequestContext, WatchCreate, WatchFilter, WatchOutput};
use super::requests::Listed;
use crate::runtime::channel::Notify;
use crate::runtime::{Instant, Runtime, select, yield_to_io};
use crate::state::View;
use crate::state::auth::AuthVersion;
use crate::state::watch::{Filters, Hub, SessionId, SharedHub, WatcherSpec};
use crate::types::limits::MIN_PROGRESS_INTERVAL_MS;
use crate::types::{Error, KeyRange, Login};

/// A watch stream of this member. Dropping it ends all its watchers.
pub struct WatchSession<R: Runtime> {
    node: Node<R>,
    context: RequestContext,
    /// Resolved for each new watcher.
    token: Option<String>,
    /// The user of the token when it was last resolved. Its watchers outlive the token's TTL.
    login: Option<Login>,
    /// The name in the client's certificate, if that is what identifies the user.
    certificate_user: Option<Arc<str>>,
    /// The version of users and roles at which the last check of all watchers began.
    permitted_at: Option<AuthVersion>,
    id: SessionId,
    listed: Option<Listed>,
    /// Wakes the stream when it has output.
    notifier: Arc<Notify>,
    /// `None` until the first watcher requests progress notifications.
    progress: Option<Progress<R>>,
}

impl<R: Runtime> Node<R> {
    /// Opens a watch stream for the user of `token`, or of `context` without a token.
    pub fn watch_session(&self, context: RequestContext, token: Option<String>) -> WatchSession<R> {
        let (id, notifier) = self.inner.published.open_session();
        let listed = self.list_watchers(Some(id));
        let is_by_certificate = token.is_none() && context.login == self.certificate_login();
        WatchSession {
            node: self.clone(),
            context,
            token,
            login: context.login,
            certificate_user: self.scope.certificate_user().filter(|_| is_by_certificate).cloned(),
            permitted_at: None,
            id,
            listed,
            notifier,
            progress: None,
        }
    }
}

impl<R: Runtime> WatchSession<R> {
    /// Registers a watcher. The response, also a refusal, comes from [`WatchSession::next`]. The watcher
    /// is canceled as soon as it loses its permission (etcd:A17).
    pub async fn create(&mut self, request: WatchCreate) {
        self.node.catch_up_with_shown().await;
        let identified = match &self.token {
            None => Ok(()),
            Some(token) => Box::pin(self.node.identify(token, self.context)).await.map(|it| self.login = it),
        };
        let identified = match identified {
            Ok(()) if self.login.is_some() => Box::pin(self.admit_watcher()).await,
            other => other,
        };
        // Copies, because the request's keys would keep the buffer of the connection alive.
        let key = if request.range.key.is_empty() { &[0] } else { request.range.key.as_ref() };
        let range_end = Bytes::copy_from_slice(&request.range.range_end);
        let filters = Filters {
            no_put: request.filters.contains(&WatchFilter::NoPut),
            no_delete: request.filters.contains(&WatchFilter::NoDelete),
        };
        let create = WatcherSpec {
            range: KeyRange { key: Bytes::copy_from_slice(key), range_end },
            start_revision: request.start_revision,
            watch_id: request.watch_id,
            filters,
            prev_kv: request.prev_kv,
            progress_notify: request.progress_notify,
            fragment: request.fragment,
        };
        if create.progress_notify {
            let interval_ms = self.node.inner.config.progress_interval_ms;
            self.progress.get_or_insert_with(|| Progress::new(interval_ms));
        }
        let mut hub = self.node.inner.published.hub();
        // A negative start revision is reported first, as in etcd (etcd:W9, etcd:W12).
        let range = create.range.clone();
        let has_room = || if self.has_room(&hub) { Ok(()) } else { Err(Error::TooManyRequests) };
        let permitted =
            identified.and_then(|()| self.permit()(hub.history(), &range)).and_then(|()| has_room());
        hub.set_user(self.id, self.login.map(|login| login.user));
        let objection = permitted.err().map(Error::text).or_else(|| hub.objection(self.id, &create));
        match permitted {
            Err(error) if create.start_revision >= 0 => hub.refuse(self.id, refusal_reason(error)),
            _ => hub.create(self.id, create),
        }
        drop(hub);
        if let Some(reason) = objection {
            self.node.note_refused_watcher(&range, reason);
        }
        self.notifier.notify_one();
    }

    /// Counts a message of the client towards its user's rate. Errors as [`Node::admit`].
    pub(crate) async fn admit(&self) -> Result<(), Error> {
        self.node.admit(RequestContext { login: self.login, ..self.context }).await
    }

    /// The same for a new watcher, which is refused just as slowly if the user has too many.
    async fn admit_watcher(&self) -> Result<(), Error> {
        self.admit().await?;
        let has_room = self.has_room(&self.node.inner.published.hub());
        if has_room { Ok(()) } else { Err(self.node.refuse(self.context).await) }
    }

    fn has_room(&self, hub: &Hub<View>) -> bool {
        let user = self.login.and_then(|login| hub.history().auth().limited(login.user));
        user.is_none_or(|user| hub.watchers_of(user.id) < user.limits().watchers)
    }

    /// Decides whether the stream's user may watch a range.
    fn permit(&self) -> impl Fn(&View, &KeyRange) -> Result<(), Error> + use<R> {
        let (certificate_user, login) = (self.certificate_user.clone(), self.login);
        move |view, range| {
            let by_certificate = certificate_user.as_ref().map(|name| view.certificate_login(name));
            view.permit_range(by_certificate.or(login), range)
        }
    }

    /// Calls `act` with a hub that gives this stream only permitted events. Events and users are published under the
    /// hub's lock, so no event that follows a revocation gets past this.
    fn with_permitted_watchers<T>(&mut self, act: impl FnOnce(&mut Hub<View>, SessionId) -> T) -> T {
        let mut permitted_at = self.permitted_at;
        let result = self.node.inner.published.change(|hub| {
            let version = Some(hub.history().auth().version());
            if permitted_at != version && !hub.is_rechecking(self.id) && !mutant!(WatchOutlivesPermission) {
                permitted_at = version;
                let permit = self.permit();
                hub.recheck(
                    self.id,
                    Box::new(move |view, range| permit(view, range).err().map(refusal_reason)),
                );
            }
            act(hub, self.id)
        });
        if std::mem::replace(&mut self.permitted_at, permitted_at) != permitted_at {
            self.node.follow_limits(self.login);
        }
        result
    }

    /// Refuses a watcher for which there is no memory.
    pub(crate) fn refuse(&self, range: &KeyRange) {
        self.node.note_refused_watcher(range, Error::TooManyRequests.text());
        self.node.inner.published.hub().refuse(self.id, refusal_reason(Error::TooManyRequests));
        self.notifier.notify_one();
    }

    /// Cancels a watcher. Unknown ids are ignored (etcd:W13).
    pub fn cancel(&self, watch_id: i64) {
        self.node.inner.published.change(|hub| hub.cancel(self.id, watch_id));
    }

    /// Requests a progress notification for the whole stream (etcd:W19).
    pub fn progress(&mut self) {
        // The events before a notification stay in the queue when their watcher is canceled.
        self.with_permitted_watchers(Hub::request_progress);
        self.notifier.notify_one();
    }

    /// Waits for the next output for the client, about `max_bytes` in total. `None` once the node stops.
    /// Cancellation-safe.
    pub async fn next(&mut self, max_bytes: usize) -> Option<Vec<WatchOutput>> {
        loop {
            if buggify!("slow catch-up") {
                select(R::sleep(Duration::from_millis(300)), self.node.stops_serving()).await;
            }
            if self.node.inner.published.have_watches_ended() {
                return None;
            }
            self.tick_progress();
            let mut outputs = Vec::new();
            let is_notifying = self.with_permitted_watchers(|hub, id| {
                hub.take(id, max_bytes, &mut outputs);
                hub.is_notifying(id)
            });
            if !outputs.is_empty() {
                self.node
                    .inner
                    .metrics
                    .sent_events
                    .add_size(outputs.iter().map(WatchOutput::event_count).sum());
                return Some(outputs);
            }
            if is_notifying { yield_to_io::<R>().await } else { self.wait().await }
        }
    }

    /// Waits until the stream has output or a progress notification is due.
    async fn wait(&mut self) {
        match &mut self.progress {
            None => self.notifier.notified().await,
            Some(progress) => {
                select(self.notifier.notified(), progress.sleep.as_mut()).await;
            }
        }
    }

    /// Queues progress notifications if they are due (etcd:W18).
    fn tick_progress(&mut self) {
        let Some(progress) = &mut self.progress else { return };
        if R::now() >= progress.due {
            progress.rearm();
            self.with_permitted_watchers(Hub::notify_progress);
        }
    }
}

/// The reason in the response to a watcher that is refused or has lost its permission (etcd:W12).
fn refusal_reason(error: Error) -> &'static str {
    match error {
        Error::InvalidAuthToken => "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
        Error::AuthOldRevision => {
            "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old"
        }
        Error::TooManyRequests => "rpc error: code = Unknown desc = etcdserver: too many requests",
        Error::UserEmpty => "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
        _ => "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    }
}

/// The timer of a stream's progress notifications. The interval differs between streams, to spread the load.
struct Progress<R: Runtime> {
    interval: Duration,
    due: Instant,
    sleep: Pin<Box<R::Sleep>>,
}

impl<R: Runtime> Progress<R> {
    /// Chooses an interval between `interval_ms` and 1.1 times that.
    fn new(interval_ms: u64) -> Self {
        let interval = Duration::from_millis(interval_ms.max(MIN_PROGRESS_INTERVAL_MS));
        let jitter = R::rng("watch progress").next_u32() >> 16;
        let interval = interval + interval / 10 * jitter / (1 << 16);
        let due = R::now() + interval;
        Progress { interval, due, sleep: Box::pin(R::sleep_until(due)) }
    }

    fn rearm(&mut self) {
        self.due = R::now() + self.interval;
        self.sleep = Box::pin(R::sleep_until(self.due));
    }
}

impl<R: Runtime> Drop for WatchSession<R> {
    fn drop(&mut self) {
        drop(self.listed.take());
        self.node.inner.published.close_session(self.id);
    }
}
