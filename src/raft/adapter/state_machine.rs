//! openraft's state machine: passes committed entries and snapshots to the store.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt, TryStreamExt};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftStateMachine};

use super::log_store::LogStore;
use super::network::entry_bytes;
use super::snapshot::{Snapshot, SnapshotBuilder, SnapshotData, snapshot_meta};
use super::type_config::{
    self, Entry, EntryPayload, LogId, NoResponse, SnapshotMeta, StoredMembership, TypeConfig,
};
use crate::runtime::{Runtime, yield_to_io};
use crate::store::codec::log::fingerprint;
use crate::store::{Applier, Committed, Store};

/// Entries that are read before they are applied.
const BATCH: usize = 1024;
/// Size of the entries after which a batch ends early. They stay in memory until they are applied.
const BATCH_BYTES: usize = 1024 * 1024;

/// openraft's handle of the store.
pub struct StateMachine<R: Runtime> {
    store: Arc<Store<R>>,
    applier: Applier<R>,
    log: LogStore<R>,
    /// The checkpoint that was loaded. It is the snapshot until openraft runs: the checkpoint does not hold the entries
    /// that are applied again, so they must not be purged.
    loaded: SnapshotMeta,
}

impl<R: Runtime> StateMachine<R> {
    /// See [`Applier::new`].
    pub fn new(store: Arc<Store<R>>, log: LogStore<R>, newest_level: u32, slow_apply: Duration) -> Self {
        let loaded = {
            let replica = store.lock();
            snapshot_meta(replica.applied, &replica.membership)
        };
        StateMachine { applier: Applier::new(store.clone(), newest_level, slow_apply), store, log, loaded }
    }

    /// Applies the committed entries of the log before openraft starts, which would read 64 at a time, of any size.
    /// openraft continues where this ends, and reports what is wrong with the log.
    pub async fn replayed(mut self) -> Self {
        let wal = &self.log.wal;
        let next = self.store.lock().applied.map_or(0, |at| at.index + 1);
        if let Some(committed) = wal.committed().filter(|at| wal.position(at.index) == Some(*at))
            && next <= committed.index
            && wal.purged().is_none_or(|purged| purged.index < next)
        {
            let entries = self.log.clone().stream(next, committed.index + 1);
            let _ = self.apply(pin!(entries.map_ok(|entry| (entry, None)))).await;
        }
        self
    }
}

fn committed<R: Runtime>(entry: Entry) -> Committed {
    let hash = if R::observing() { fingerprint(&type_config::log_entry(entry.clone())).hash } else { 0 };
    let (command, membership) = match entry.payload {
        EntryPayload::Unread => unreachable!("an entry is read before it is applied"),
        EntryPayload::Blank => (None, None),
        EntryPayload::Normal(command) => (Some(command), None),
        EntryPayload::Membership(membership, command) => (
            command,
            Some(type_config::encode_stored(&StoredMembership::new(Some(entry.log_id), membership))),
        ),
    };
    let (position, command) = (type_config::position(&entry.log_id), command.map(|it| it.0));
    Committed { position, command, membership, hash }
}

impl<R: Runtime> RaftStateMachine<TypeConfig<R>> for StateMachine<R> {
    type SnapshotData = Box<SnapshotData>;
    type SnapshotBuilder = SnapshotBuilder<R>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let replica = self.store.lock();
        let meta = snapshot_meta(replica.applied, &replica.membership);
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig<R>>, io::Error>> + Unpin + OptionalSend,
    {
        let mut stored = None;
        if (0..2).all(|_| buggify!("slow apply")) {
            R::sleep(Duration::from_millis(60)).await;
        }
        loop {
            let (mut batch, mut responders, mut bytes, mut is_full) = (Vec::new(), Vec::new(), 0, false);
            while !is_full && let Some(next) = entries.next().await {
                let (mut entry, responder) = next?;
                if let Entry { log_id, payload: EntryPayload::Unread } = entry {
                    let end = entries.size_hint().1.map_or(u64::MAX, |rest| log_id.index + 1 + rest as u64);
                    let stored =
                        stored.get_or_insert_with(|| Box::pin(self.log.clone().stream(log_id.index, end)));
                    entry = stored.next().await.expect("the log keeps an entry until it is applied")?;
                    assert_eq!(entry.log_id, log_id, "a committed entry is never replaced");
                }
                bytes += entry_bytes(&entry);
                batch.push(committed::<R>(entry));
                responders.push(responder);
                is_full = batch.len() == knob!(BATCH, 2) || bytes >= BATCH_BYTES;
            }
            let mut responders = responders.into_iter();
            let respond =
                |count| responders.by_ref().take(count).flatten().for_each(|it| it.send(NoResponse));
            self.applier.apply(batch, respond).await?;
            if !is_full {
                return Ok(());
            }
            // Other tasks must run while a member applies a long log.
            yield_to_io::<R>().await;
        }
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder<R> {
        SnapshotBuilder::new(self.store.clone())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: Box<SnapshotData>) -> io::Result<()> {
        let Some(state) = data.received else {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "a snapshot without a state"));
        };
        let Some(position) = meta.last_log_id.as_ref().map(type_config::position) else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a snapshot without a log position"));
        };
        let membership = type_config::encode_stored(&meta.last_membership);
        self.store.install(state, position, membership, data.staged.as_deref()).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let replica = self.store.lock();
        let meta = match self.store.is_replaying() {
            true => self.loaded.clone(),
            false => snapshot_meta(replica.applied, &replica.membership),
        };
        let snapshot = || SnapshotData::to_send(replica.state.view());
        Ok(meta.last_log_id.is_some().then(|| Snapshot { meta, snapshot: snapshot() }))
    }
}
