//! Sends a snapshot in chunks.
//!
//! No step has a time limit, because each may take any time on a slow link or disk, and would take as long again in the
//! next attempt. The link notices a member that has failed.

use std::collections::VecDeque;
use std::time::Duration;

use super::snapshot::Snapshot;
use super::type_config::{self, RaftVote};
use crate::codec::meta::Meta;
use crate::codec::peer::{Reply, Request};
use crate::codec::snapshot;
use crate::raft::peer::{Link, LinkError, reply_of};
use crate::runtime::Runtime;
use crate::state::View;

/// Maximum chunks without a reply: the receiver decodes one while others are on their way.
const MAX_UNANSWERED: usize = 4;
/// Pause before each question for the outcome of a snapshot.
const QUESTION_PAUSE: Duration = Duration::from_millis(100);

/// Sends the snapshot. Returns the last reply, or the first one that declines a part.
pub(super) async fn send<R: Runtime>(
    link: &Link,
    vote: &RaftVote,
    snapshot: Snapshot,
) -> Result<Reply, LinkError> {
    let view = snapshot.snapshot.view;
    let last = snapshot.meta.last_log_id.as_ref().map(type_config::position);
    let membership = type_config::encode_stored(&snapshot.meta.last_membership);
    let meta = Meta {
        applied: last.unwrap_or_default(),
        membership: membership.clone(),
        state: view.meta(),
        rows: 0,
    };
    let begin = Request::SnapshotBegin { vote: type_config::vote(vote), last, membership };
    let mut reply = reply_of(link.submit(begin.clone())).await?;
    if reply == Reply::PieceTaken {
        reply = send_chunks(link, meta, view).await?;
    }
    if reply != Reply::PieceTaken {
        return Ok(reply);
    }
    match reply_of(link.submit(Request::SnapshotEnd)).await {
        Err(LinkError::Broken(_)) => outcome::<R>(link, &begin).await,
        replied => replied,
    }
}

/// Takes the view, so that it keeps no old records in memory while the receiver installs the snapshot.
async fn send_chunks(link: &Link, meta: Meta, view: View) -> Result<Reply, LinkError> {
    let mut chunks = snapshot::chunks(&meta, view.digest(), view.lease_records(), view.records());
    let mut unanswered = VecDeque::new();
    loop {
        while unanswered.len() < MAX_UNANSWERED
            && let Some(chunk) = chunks.next()
        {
            unanswered.push_back(link.submit(Request::SnapshotPiece(chunk)));
        }
        let Some(receiver) = unanswered.pop_front() else { return Ok(Reply::PieceTaken) };
        let reply = reply_of(receiver).await?;
        if reply != Reply::PieceTaken {
            return Ok(reply);
        }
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
