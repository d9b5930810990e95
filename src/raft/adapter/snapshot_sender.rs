//! Sends a snapshot in chunks, without the records that the receiver holds (`store/codec/resume`).
//!
//! No step has a time limit, because each may take any time on a slow link or disk, and would take as long again in the
//! next attempt. The link notices a member that has failed.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::snapshot::Snapshot;
use super::snapshot_chunks::{AppliedState, ChunkSink, send_chunks};
use super::type_config::{self, RaftVote};
use crate::raft::peer::{Link, LinkError, reply_of};
use crate::runtime::Runtime;
use crate::runtime::channel::oneshot;
use crate::store::codec::peer::{Reply, Request};
use crate::store::codec::resume;
use crate::store::{LoadError, Values};
use crate::types::Revision;

/// Maximum chunks without a reply: the receiver decodes one while others are on their way.
const MAX_UNANSWERED: usize = 8;
/// Pause before each question for the outcome of a snapshot.
const QUESTION_PAUSE: Duration = Duration::from_millis(100);

/// Pause after a value could not be read. openraft tries again at once.
const UNREAD_PAUSE: Duration = Duration::from_secs(1);

/// Sends the snapshot. Returns the last reply, or the first one that declines a part.
pub(super) async fn send<R: Runtime>(
    link: &Link,
    values: &Arc<Values<R>>,
    vote: &RaftVote,
    snapshot: Snapshot,
) -> Result<Reply, LinkError> {
    let view = snapshot.snapshot.view;
    let last = snapshot.meta.last_log_id.as_ref().map(type_config::position);
    let membership = type_config::encode_stored(&snapshot.meta.last_membership);
    let state = AppliedState { position: last.unwrap_or_default(), membership: membership.clone(), view };
    let begin = Request::SnapshotBegin { vote: type_config::vote(vote), last, membership };
    let mut reply = reply_of(link.submit(begin.clone())).await?;
    if reply == Reply::PieceTaken {
        reply = send_all(link, values, state).await.err().unwrap_or(Ok(reply))?;
    }
    if reply != Reply::PieceTaken {
        return Ok(reply);
    }
    match reply_of(link.submit(Request::SnapshotEnd)).await {
        Err(LinkError::Broken(_)) => outcome::<R>(link, &begin).await,
        replied => replied,
    }
}

/// The outcome of a transfer that has ended early.
type Ended = Result<Reply, LinkError>;

/// The chunks on their way.
struct Window<'a, R> {
    link: &'a Link,
    unanswered: VecDeque<oneshot::Receiver<Result<Reply, LinkError>>>,
    runtime: PhantomData<R>,
}

impl<R: Runtime> ChunkSink for Window<'_, R> {
    type Error = Ended;

    async fn send(&mut self, chunk: Bytes) -> Result<(), Ended> {
        self.shrink_to(MAX_UNANSWERED - 1).await?;
        self.unanswered.push_back(self.link.submit(Request::SnapshotPiece(chunk)));
        Ok(())
    }

    async fn fail(&mut self, error: LoadError) -> Ended {
        R::sleep(UNREAD_PAUSE).await;
        Err(LinkError::Broken(error.to_string()))
    }
}

impl<R> Window<'_, R> {
    async fn shrink_to(&mut self, chunks: usize) -> Result<(), Ended> {
        while self.unanswered.len() > chunks
            && let Some(receiver) = self.unanswered.pop_front()
        {
            match reply_of(receiver).await {
                Ok(Reply::PieceTaken) => {}
                ended => return Err(ended),
            }
        }
        Ok(())
    }
}

async fn send_all<R: Runtime>(
    link: &Link,
    values: &Arc<Values<R>>,
    state: AppliedState,
) -> Result<(), Ended> {
    let held = ask_what_is_held(link).await?;
    let mut window = Window::<R> { link, unanswered: VecDeque::new(), runtime: PhantomData };
    send_chunks(&mut window, values, state, held).await?;
    window.shrink_to(0).await
}

async fn ask_what_is_held(link: &Link) -> Result<Revision, Ended> {
    let broken = |reason: String| Err(LinkError::Broken(reason));
    match link.submit(Request::Read(resume::QUESTION)).await {
        Ok(Ok(Reply::Read(answer))) => {
            resume::decode_answer(&answer).map_err(|error| broken(error.to_string()))
        }
        Ok(Ok(reply)) => Err(Ok(reply)),
        Ok(Err(error)) => Err(Err(error)),
        Err(_) => Err(broken("the link was closed".to_owned())),
    }
}

/// Asks what became of a snapshot whose connection broke after its end, by beginning it again. openraft would send a
/// newer one, although the receiver goes on installing this one.
async fn outcome<R: Runtime>(link: &Link, begin: &Request) -> Result<Reply, LinkError> {
    loop {
        R::sleep(QUESTION_PAUSE).await;
        match reply_of(link.submit(begin.clone())).await {
            Ok(Reply::Failed(_)) | Err(LinkError::Broken(_)) => {}
            Ok(Reply::PieceTaken) => return Err(LinkError::Broken("the snapshot was lost".to_owned())),
            replied => return replied,
        }
    }
}
