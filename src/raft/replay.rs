//! Replays the log at a start. A member that waits for a value meanwhile serves its own values, because the member that
//! it waits for may be waiting too.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};

use super::adapter::state_machine::StateMachine;
use super::peer::{self, LocalMember, RequestHandler, Roster, SharedLimits, SnapshotHandler};
use crate::runtime::{Either, Runtime, select};
use crate::store::Store;
use crate::store::codec::peer::{Reply, Request};
use crate::store::codec::{join, repair};
use crate::transport::tls::SecureListener;

const POLL: Duration = Duration::from_millis(200);
const STARTING: &str = "the member is starting";

pub(super) async fn replay<R: Runtime>(
    machine: StateMachine<R>,
    store: &Arc<Store<R>>,
    (listeners, local, roster): (&mut [SecureListener<R>], LocalMember, &Arc<Roster<R>>),
) -> StateMachine<R> {
    let serving = async {
        while !store.lacks_value() {
            R::sleep(POLL).await;
        }
        let handler = Arc::new(Starting(store.clone()));
        join_all(listeners.iter_mut().map(|it| peer::serve(it, local, roster.clone(), handler.clone())))
            .await;
        std::future::pending().await
    };
    let (Either::First(machine) | Either::Second(machine)) = select(machine.replayed(), serving).await;
    machine
}

/// Answers questions for values, and refuses all other requests.
struct Starting<R: Runtime>(Arc<Store<R>>);

/// The delay keeps a leader from retrying in a tight loop.
async fn refusal<R: Runtime>() -> Reply {
    R::sleep(POLL).await;
    Reply::Failed(STARTING.to_owned())
}

impl<R: Runtime> RequestHandler for Starting<R> {
    fn handle(self: Arc<Self>, _: Request) -> BoxFuture<'static, Reply> {
        Box::pin(refusal::<R>())
    }

    fn read(&self, question: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let (values, view) = (self.0.values.clone(), self.0.lock().state.view());
        let revisions = repair::decode_question(&question);
        Box::pin(async move { values.answer(view, revisions?).await })
    }

    fn snapshot(self: Arc<Self>) -> Box<dyn SnapshotHandler> {
        Box::new(Starting(self.0.clone()))
    }

    fn required_level(&self, _held: u64) -> Option<u32> {
        None
    }

    fn join(self: Arc<Self>, _: join::Question) -> BoxFuture<'static, Result<join::Cluster, String>> {
        Box::pin(async { Err(STARTING.to_owned()) })
    }

    fn page(&self, _path: &str) -> Option<String> {
        None
    }

    /// A request is dropped as soon as it has arrived, and answers have a limit of their own.
    fn limits(&self) -> SharedLimits {
        SharedLimits::default()
    }
}

impl<R: Runtime> SnapshotHandler for Starting<R> {
    fn handle(&mut self, _: Request) -> BoxFuture<'_, Reply> {
        Box::pin(refusal::<R>())
    }

    fn answer(&mut self, _: Bytes) -> BoxFuture<'_, Reply> {
        Box::pin(refusal::<R>())
    }

    fn give_up(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}
