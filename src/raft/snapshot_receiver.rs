//! Receives snapshots from the leader, verifies them and installs them.
//!
//! A piece with records is answered once it is decoded. It is written while the next one arrives and is decoded, and
//! that one's reply reports a failure.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::OwnedMutexGuard;

use super::RaftMember;
use super::adapter::snapshot::{Snapshot, SnapshotData};
use super::adapter::type_config::{self, SnapshotMeta, StoredMembership};
use super::peer::SnapshotHandler;
use super::snapshot_donor::Donor;
use super::snapshot_memory::{SnapshotMemory, no_memory};
use super::snapshot_pieces::{Failure, Pieces};
use crate::runtime::{Runtime, Task, timeout};
use crate::store::Inbox;
use crate::store::codec::peer::{Reply, Request};
use crate::store::codec::{resume, snapshot};
use crate::types::{KeyValue, LogPosition, Vote};

/// Delay of the refusal of a member whose disk is full. The leader tries again at once.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(1);
/// Maximum time for which the beginning of a snapshot waits for the previous one or for the disk. The leader then begins
/// again, and its connection may have ended long before.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The receiving end of one snapshot connection.
pub(super) struct SnapshotReceiver<R: Runtime> {
    member: Arc<RaftMember<R>>,
    transfer: Option<Box<Transfer>>,
    /// Has the transfer meanwhile, and gives it back or returns why it has ended.
    writing: Option<Task<Result<Box<Transfer>, String>>>,
    /// Set if the other member pulls a snapshot instead.
    donor: Option<Donor>,
}

/// A snapshot that is being received.
struct Transfer {
    vote: Vote,
    last: Option<LogPosition>,
    membership: StoredMembership,
    /// See [`Inbox::owner`].
    number: u64,
    pieces: Pieces,
    memory: SnapshotMemory,
}

/// A transfer with the inbox, which it owns. Both move to other threads and back.
struct Step<R: Runtime> {
    member: Arc<RaftMember<R>>,
    transfer: Box<Transfer>,
    inbox: OwnedMutexGuard<Inbox<R>>,
}

impl<R: Runtime> Step<R> {
    async fn blocking<T: Send + 'static>(
        mut self,
        work: impl FnOnce(&mut Self) -> T + Send + 'static,
    ) -> (T, Self) {
        let done = R::spawn_blocking("snapshot", move || (work(&mut self), self)).await;
        done.unwrap_or_else(|_| R::crash("receiving a snapshot panicked"))
    }

    /// Returns the reason for the sender.
    async fn fail(mut self, failure: Failure) -> String {
        match failure {
            Failure::Refused(reason) => reason,
            Failure::Differs(reason) => {
                sometimes!("a snapshot cannot build on what the member holds");
                self.inbox.distrusts_own = true;
                self.inbox.discard().await;
                reason
            }
            Failure::Disk(error) if error.is_refusal() => {
                self.member.store.note_refused_snapshot(&error);
                // Tables that no record refers to are removed at once.
                let Step { transfer, mut inbox, .. } = self;
                drop(transfer);
                inbox.discard().await;
                R::sleep(FULL_DISK_PAUSE).await;
                "the disk of the member is full".to_owned()
            }
            Failure::Disk(error) => R::crash(&format!("the checkpoint cannot store the snapshot: {error}")),
        }
    }

    /// Writes the `new` records of a piece, and takes memory for them. Errors: the reason for the sender.
    async fn store(mut self, new: Vec<KeyValue>) -> Result<Box<Transfer>, String> {
        if self.transfer.pieces.begins_afresh(&new)
            && let Err(error) = self.inbox.incoming.reset(0).await
        {
            return Err(self.fail(error.into()).await);
        }
        if !new.is_empty() {
            let mut added;
            (added, self) =
                self.blocking(move |step| step.transfer.pieces.add(new, &mut step.inbox.incoming)).await;
            if added.is_ok() {
                added = self.inbox.incoming.list_full_tables().await.map_err(Failure::Disk);
            }
            if let Err(failure) = added {
                return Err(self.fail(failure).await);
            }
        }
        let Transfer { memory, pieces, .. } = &mut *self.transfer;
        if !memory.take(&self.member, pieces.resident_bytes, pieces.items()).await {
            drop(self.transfer);
            self.inbox.discard().await;
            R::release_memory();
            return Err(no_memory::<R>().await);
        }
        Ok(self.transfer)
    }
}

impl<R: Runtime> SnapshotHandler for SnapshotReceiver<R> {
    fn handle(&mut self, request: Request) -> BoxFuture<'_, Reply> {
        Box::pin(async move {
            let reply = match request {
                Request::SnapshotBegin { vote, last, membership } => {
                    self.begin(vote, last, &membership).await
                }
                Request::SnapshotPiece(piece) => self.receive(piece).await,
                Request::SnapshotEnd => self.install().await,
                _ => Err("this link only accepts snapshots".to_string()),
            };
            reply.unwrap_or_else(Reply::Failed)
        })
    }

    fn answer(&mut self, question: Bytes) -> BoxFuture<'_, Reply> {
        Box::pin(async move {
            let answer = match resume::decode_pull(&question) {
                Some(held) => {
                    self.donor.get_or_insert_with(|| Donor::new(&self.member.store, held)).next_chunk().await
                }
                None => self.find_held().await,
            };
            answer.map_or_else(Reply::Failed, Reply::Read)
        })
    }

    fn give_up(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _ = self.finish_writing().await;
            self.transfer = None;
        })
    }
}

impl<R: Runtime> SnapshotReceiver<R> {
    pub fn new(member: Arc<RaftMember<R>>) -> Self {
        SnapshotReceiver { member, transfer: None, writing: None, donor: None }
    }

    /// Takes no snapshot before the previous one is installed, since each holds a whole index in memory.
    async fn begin(
        &mut self,
        vote: Vote,
        last: Option<LogPosition>,
        membership: &[u8],
    ) -> Result<Reply, String> {
        let arrived = R::now();
        if !self.member.is_possible(vote.term) {
            return Err("the term is too high".to_owned());
        }
        if self.member.store.refuses_entries() || self.member.lacks_memory_for_snapshot() {
            return Err(no_memory::<R>().await);
        }
        let membership = type_config::decode_stored(membership).map_err(|error| error.to_string())?;
        sometimes!(
            "a snapshot begins again before its end",
            self.transfer.is_some() || self.writing.is_some()
        );
        self.give_up().await;
        let appended = timeout::<R, _>(BEGIN_TIMEOUT, async {
            drop(self.member.installation.lock().await);
            // The member may hold all of it, for example if the last connection broke during the installation.
            self.member.append_arrived(arrived, vote, last, Vec::new(), last).await
        });
        match appended.await.ok_or("the member is waiting for its disk")? {
            Reply::Appended => return Ok(Reply::Installed(vote)),
            // A former leader must not take the inbox from the current one.
            Reply::HigherVote(higher) => return Ok(Reply::Installed(higher)),
            _ => {}
        }
        let mut inbox = self.member.store.inbox.lock().await;
        inbox.owner += 1;
        let (pieces, memory) = Default::default();
        self.transfer =
            Some(Box::new(Transfer { vote, last, membership, number: inbox.owner, pieces, memory }));
        Ok(Reply::PieceTaken)
    }

    /// Must precede dropping the task, because the inbox needs a reset after a failed write.
    async fn finish_writing(&mut self) -> Result<(), String> {
        if let Some(writing) = self.writing.take() {
            self.transfer =
                Some(writing.await.unwrap_or_else(|_| R::crash("receiving a snapshot panicked"))?);
        }
        Ok(())
    }

    /// The transfer ends unless it is put back.
    async fn step(&mut self) -> Result<Step<R>, String> {
        self.finish_writing().await?;
        let transfer = self.transfer.take().ok_or("a part of a snapshot that did not begin")?;
        let mut inbox = self.member.store.inbox.clone().lock_owned().await;
        if inbox.owner != transfer.number {
            return Err("another snapshot has begun".to_owned());
        }
        inbox.last_use = R::now();
        Ok(Step { member: self.member.clone(), transfer, inbox })
    }

    async fn find_held(&mut self) -> Result<Bytes, String> {
        let mut step = self.step().await?;
        let base = if step.inbox.distrusts_own { 0 } else { self.member.store.activity.saved_revision() };
        let incoming = &mut step.inbox.incoming;
        if (incoming.is_empty() || incoming.held().main <= base)
            && let Err(error) = incoming.reset(base).await
        {
            return Err(step.fail(error.into()).await);
        }
        self.transfer = Some(step.transfer);
        Ok(resume::encode_answer(step.inbox.incoming.held()))
    }

    async fn receive(&mut self, piece: Bytes) -> Result<Reply, String> {
        if snapshot::has_rows(&piece) {
            return self.receive_rows(piece).await;
        }
        let step = self.step().await?;
        let own = self.member.store.lock().state.view();
        match step.blocking(move |step| step.transfer.pieces.decode(&piece, &step.inbox.incoming, &own)).await
        {
            (Ok(new), step) => self.transfer = Some(step.store(new).await?),
            (Err(failure), step) => return Err(step.fail(failure).await),
        }
        Ok(Reply::PieceTaken)
    }

    async fn receive_rows(&mut self, piece: Bytes) -> Result<Reply, String> {
        let decoded = R::spawn_blocking("snapshot", move || snapshot::decode_rows(&piece)).await;
        let decoded = decoded.unwrap_or_else(|_| R::crash("receiving a snapshot panicked"));
        let mut step = self.step().await?;
        match step.transfer.pieces.count(decoded) {
            Ok(new) => self.writing = Some(R::spawn("snapshot writer", step.store(new))),
            Err(failure) => return Err(step.fail(failure).await),
        }
        Ok(Reply::PieceTaken)
    }

    /// Verifies the received snapshot and gives it to openraft.
    async fn install(&mut self) -> Result<Reply, String> {
        let (arrived, member) = (R::now(), self.member.clone());
        // With two snapshots in its queue, openraft may apply entries that the second one has purged.
        let _installation = member.installation.lock().await;
        let (data, mut step) = match self.step().await?.blocking(verify).await {
            (Ok(data), step) => (data, step),
            (Err(failure), step) => return Err(step.fail(failure).await),
        };
        let Transfer { vote, last, membership, .. } = *step.transfer;
        let raft_vote = type_config::raft_vote(vote).ok_or("a vote without a candidate")?;
        member.succession.heard(vote.term, arrived);
        let meta = SnapshotMeta { last_log_id: last.map(type_config::log_id), last_membership: membership };
        let installed = member.raft.install_full_snapshot(raft_vote, Snapshot { meta, snapshot: data }).await;
        member.leadership.note_contact(arrived.max(member.succession.last_heard()));
        let response = installed.map_err(|error| error.to_string())?;
        // If openraft has refused the vote, the next leader's snapshot may build on these records.
        if response.vote == raft_vote || member.store.applied.get() >= last.map(|at| at.index) {
            step.inbox.distrusts_own = false;
            step.inbox.discard().await;
        }
        Ok(Reply::Installed(type_config::vote(&response.vote)))
    }
}

/// Builds the state of a complete snapshot, and makes its tables durable. Blocks.
fn verify<R: Runtime>(Step { transfer, inbox, .. }: &mut Step<R>) -> Result<Box<SnapshotData>, Failure> {
    let (state, staged) = transfer.pieces.finish(transfer.last, &mut inbox.incoming)?;
    let staged = Some(Arc::new(staged));
    Ok(Box::new(SnapshotData { view: state.view(), received: Some(state), staged }))
}
