//! Receives snapshots from the leader, verifies them and installs them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::RaftMember;
use super::adapter::memory_wait::no_memory;
use super::adapter::snapshot::{Snapshot, SnapshotData};
use super::adapter::type_config::{self, SnapshotMeta, StoredMembership};
use super::peer::SnapshotHandler;
use super::snapshot_memory::SnapshotMemory;
use crate::codec::peer::{Reply, Request};
use crate::codec::snapshot::{self, Receiver};
use crate::runtime::{Runtime, timeout};
use crate::state::State;
use crate::types::{LogPosition, Vote};

/// Maximum time for which the beginning of a snapshot waits for the previous one or for the disk. The leader then begins
/// again, and its connection may have ended long before.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The receiving end of one snapshot connection.
pub(super) struct SnapshotReceiver<R: Runtime> {
    member: Arc<RaftMember<R>>,
    transfer: Option<Transfer>,
}

/// A snapshot that is being received.
struct Transfer {
    vote: Vote,
    last: Option<LogPosition>,
    membership: StoredMembership,
    receiver: Receiver,
    memory: SnapshotMemory,
    /// The decoded snapshot, after its last piece.
    snapshot: Option<snapshot::Snapshot>,
}

impl<R: Runtime> SnapshotHandler for SnapshotReceiver<R> {
    fn handle(&mut self, request: Request) -> BoxFuture<'_, Reply> {
        Box::pin(async move {
            let reply = match request {
                Request::SnapshotBegin { vote, last, membership } => {
                    self.begin(vote, last, &membership).await
                }
                Request::SnapshotPiece(piece) => self.receive(&piece).await,
                Request::SnapshotEnd => self.install().await,
                _ => Err("this link only accepts snapshots".to_string()),
            };
            reply.unwrap_or_else(Reply::Failed)
        })
    }
}

impl<R: Runtime> SnapshotReceiver<R> {
    pub fn new(member: Arc<RaftMember<R>>) -> Self {
        SnapshotReceiver { member, transfer: None }
    }

    /// Takes no snapshot before the previous one is installed, since each holds a whole state in memory.
    async fn begin(
        &mut self,
        vote: Vote,
        last: Option<LogPosition>,
        membership: &[u8],
    ) -> Result<Reply, String> {
        if !self.member.is_possible(vote.term) {
            return Err("the term is too high".to_owned());
        }
        if self.member.replica.refuses_entries() || self.member.lacks_memory_for_snapshot() {
            return Ok(no_memory::<R>().await);
        }
        let membership = type_config::decode_stored(membership).map_err(|error| error.to_string())?;
        sometimes!("a snapshot begins again before its end", self.transfer.is_some());
        self.transfer = None;
        let is_held = timeout::<R, _>(BEGIN_TIMEOUT, async {
            drop(self.member.installation.lock().await);
            self.commit_if_held(vote, last).await
        });
        if is_held.await.ok_or("the member is waiting for its disk")? {
            return Ok(Reply::Installed(vote));
        }
        let (receiver, memory, snapshot) = Default::default();
        self.transfer = Some(Transfer { vote, last, membership, receiver, memory, snapshot });
        Ok(Reply::PieceTaken)
    }

    /// Whether this member follows the leader with `vote` and durably holds the entries up to `last`, which it then commits.
    /// openraft would confirm such a snapshot before those entries are durable, or install it beneath entries that it is
    /// about to apply. Returns only after openraft has finished installing any earlier snapshot.
    async fn commit_if_held(&self, vote: Vote, last: Option<LogPosition>) -> bool {
        self.member.append(vote, last, Vec::new(), last).await == Reply::Appended
    }

    async fn receive(&mut self, piece: &[u8]) -> Result<Reply, String> {
        let transfer = self.transfer.as_mut().ok_or("a piece of a snapshot that did not begin")?;
        if !transfer.memory.take(&self.member, piece.len(), transfer.receiver.items()).await {
            self.transfer = None;
            R::release_memory();
            return Ok(no_memory::<R>().await);
        }
        let snapshot = transfer.receiver.chunk(piece).map_err(|error| error.to_string())?;
        transfer.snapshot = snapshot.or(transfer.snapshot.take());
        Ok(Reply::PieceTaken)
    }

    /// Verifies the received snapshot and gives it to openraft.
    async fn install(&mut self) -> Result<Reply, String> {
        let arrived = R::now();
        let transfer = self.transfer.take().ok_or("the end of a snapshot that did not begin")?;
        let snapshot = transfer.snapshot.ok_or("the snapshot ended before its last piece")?;
        let (digest, leases, records) = (snapshot.digest, snapshot.leases, snapshot.records);
        if Some(snapshot.meta.applied) != transfer.last {
            let (found, announced) = (snapshot.meta.applied, transfer.last);
            return Err(format!("the snapshot is at {found:?}, but was announced at {announced:?}"));
        }
        // With two snapshots in its queue, openraft may apply entries that the second one has purged.
        let _installation = self.member.installation.lock().await;
        let meta = snapshot.meta.state;
        let restored = R::spawn_blocking("restore snapshot", move || {
            State::restore(meta, leases, records.into_iter()).map_err(|error| error.to_string())
        });
        let state = restored.await.map_err(|error| error.to_string())??;
        if state.digest() != digest && !mutant!(SnapshotDigestIgnored) {
            return Err(format!("the snapshot has digest {:032x}, not {digest:032x}", state.digest()));
        }
        let vote = type_config::raft_vote(transfer.vote).ok_or("a vote without a candidate")?;
        if self.commit_if_held(transfer.vote, transfer.last).await {
            return Ok(Reply::Installed(transfer.vote));
        }
        let meta = SnapshotMeta {
            last_log_id: transfer.last.map(type_config::log_id),
            last_membership: transfer.membership,
        };
        let data = Box::new(SnapshotData { view: state.view(), received: Some(state) });
        let installed = self.member.raft.install_full_snapshot(vote, Snapshot { meta, snapshot: data }).await;
        self.member.leadership.note_contact(arrived.max(self.member.failover.last_heard()));
        let response = installed.map_err(|error| error.to_string())?;
        // openraft skips the snapshot if late appends have just brought its entries, and does not wait for their sync.
        self.member.wal.flush().await.map_err(|error| error.to_string())?;
        Ok(Reply::Installed(type_config::vote(&response.vote)))
    }
}
