//! openraft's conformance suites for its runtime, log and state machine traits.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, Stream, StreamExt, stream};
use openraft::StorageError;
use openraft::storage::{EntryResponder, RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft_rt::AsyncRuntime;

use super::{Directory, NoSink, block_on};
use crate::os::OsRuntime;
use crate::raft::adapter::log_store::LogStore;
use crate::raft::adapter::runtime::RaftRuntime;
use crate::raft::adapter::snapshot::{Snapshot, SnapshotBuilder, SnapshotData};
use crate::raft::adapter::state_machine::StateMachine;
use crate::raft::adapter::type_config::{
    Entry, EntryPayload, LogId, SnapshotMeta, StoredMembership, TypeConfig, log_id,
};
use crate::raft::peer::{Origin, Roster};
use crate::runtime::channel::watch;
use crate::state::State;
use crate::state::members::Members;
use crate::store::checkpoint::Tables;
use crate::store::wal::{Wal, WalOptions};
use crate::store::{CheckpointLimits, Cluster, RemovalPace, Store};
use crate::tests::TestRuntime;
use crate::types::LogPosition;

#[test]
fn runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let _entered = runtime.enter();
    let handle = runtime.handle().clone();
    let (done, ended) = tokio::sync::oneshot::channel::<()>();
    #[expect(
        clippy::disallowed_methods,
        reason = "the suite blocks this thread, so another one must run the tasks"
    )]
    let driver = std::thread::spawn(move || runtime.block_on(ended));
    let _inside = handle.enter();
    openraft_rt::testing::Suite::test_all_on(&mut RaftRuntime::<OsRuntime>::new(1));
    drop(done);
    let _ = driver.join();
}

/// The suite leaves gaps between the entries that it applies, which the state machine refuses. This fills them with blanks.
struct WithoutGaps(StateMachine<TestRuntime>);

impl RaftStateMachine<TypeConfig<TestRuntime>> for WithoutGaps {
    type SnapshotData = Box<SnapshotData>;
    type SnapshotBuilder = SnapshotBuilder<TestRuntime>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        self.0.applied_state().await
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig<TestRuntime>>>> + Unpin + Send,
    {
        let mut next = self.0.applied_state().await?.0.map_or(0, |last| last.index + 1);
        let mut filled = Vec::new();
        while let Some((entry, responder)) = entries.next().await.transpose()? {
            filled.extend((next..entry.log_id.index).map(|index| Ok((blank(entry.log_id, index), None))));
            next = entry.log_id.index + 1;
            filled.push(Ok((entry, responder)));
        }
        self.0.apply(stream::iter(filled)).await
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        self.0.get_snapshot_builder().await
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: Box<SnapshotData>) -> io::Result<()> {
        self.0.install_snapshot(meta, data).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.0.get_current_snapshot().await
    }
}

/// A blank entry at `index`, in the term of `like`.
fn blank(like: LogId, index: u64) -> Entry {
    Entry { log_id: LogId::new(like.leader_id, index), payload: EntryPayload::Blank }
}

/// A state machine that has applied the entries 0 and 1.
async fn after_two_entries(builder: &Builder) -> (StateMachine<TestRuntime>, LogId) {
    let ((), _, mut machine) = builder.build().await.expect("a store");
    let last = log_id(LogPosition { term: 1, leader: 0, index: 1 });
    machine.apply(stream::iter([Ok((blank(last, 1), None))])).await.expect("two entries");
    (machine.0, last)
}

#[test]
#[should_panic(expected = "without gaps")]
fn a_gap_between_applied_entries_stops_the_member() {
    block_on(async {
        let builder = Builder(Directory::new("gap"));
        let (mut machine, last) = after_two_entries(&builder).await;
        let _ = machine.apply(stream::iter([Ok((blank(last, 3), None))])).await;
    });
}

#[test]
#[should_panic(expected = "moves the state forward")]
fn a_snapshot_that_does_not_move_forward_stops_the_member() {
    block_on(async {
        let builder = Builder(Directory::new("backward"));
        let (mut machine, last) = after_two_entries(&builder).await;
        let meta = SnapshotMeta { last_log_id: Some(last), last_membership: StoredMembership::default() };
        let data = SnapshotData { view: State::new().view(), received: Some(State::new()), staged: None };
        let _ = machine.install_snapshot(&meta, Box::new(data)).await;
    });
}

/// A cluster without other members.
struct Alone;

impl Cluster for Alone {
    fn applied(&self, _: &Members, _: u64) {}

    fn others(&self) -> Vec<u64> {
        Vec::new()
    }

    fn ask_for_values(&self, member: u64, _: Bytes) -> BoxFuture<'_, Option<Bytes>> {
        unreachable!("there is no member {member}")
    }
}

/// Creates stores in a directory.
struct Builder(Directory);

impl StoreBuilder<TypeConfig<TestRuntime>, LogStore<TestRuntime>, WithoutGaps> for Builder {
    async fn build(
        &self,
    ) -> Result<((), LogStore<TestRuntime>, WithoutGaps), StorageError<TypeConfig<TestRuntime>>> {
        let disk = self.0.disk();
        let origin = Origin { members: Default::default(), has_left_restore: Box::new(|| false) };
        let roster =
            Arc::new(Roster::open(disk.clone(), 1, || 0, || false, origin).await.expect("no contacts"));
        let options = WalOptions { segment_bytes: 64 * 1024, ..WalOptions::default() };
        let (wal, _) = Wal::open(disk.clone(), options).await.expect("a log");
        let opened = Tables::open(&disk, 1 << 20).await.expect("a checkpoint");
        let limits = CheckpointLimits { entries: u64::MAX, bytes: u64::MAX, slow_disk_bytes: u64::MAX };
        let store = Store::new(opened, wal.clone(), (Arc::new(NoSink), None), Arc::new(Alone), limits);
        store.spawn_driver(RemovalPace { batch: 1000, pause: Duration::ZERO }).detach();
        store.end_replay();
        // The suite purges entries without a checkpoint.
        let (_, durable) = watch::channel(Some(LogPosition { term: 0, leader: 0, index: u64::MAX }));
        let log = LogStore::new(wal, durable, roster);
        let machine =
            StateMachine::new(store, log.clone(), crate::types::limits::MAX_LEVEL, Duration::from_secs(1));
        Ok(((), log, WithoutGaps(machine)))
    }
}

#[test]
fn only_a_purge_beyond_the_log_waits_for_the_disk() {
    block_on(async {
        let builder = Builder(Directory::new("purge-waits"));
        let ((), mut store, _) = builder.build().await.expect("a store");
        let at = |index| log_id(LogPosition { term: 1, leader: 0, index });
        let entries = (0..3).map(|index| Entry { log_id: at(index), payload: EntryPayload::Blank });
        store.blocking_append(entries).await.expect("appended");
        let waits = [1, 2, 3].map(|index| store.purge(at(index)).now_or_never().is_none());
        assert_eq!(waits, [false, false, true]);
    });
}

type Checks = Suite<TypeConfig<TestRuntime>, LogStore<TestRuntime>, WithoutGaps, Builder, ()>;

/// One test for each of openraft's checks. Left out are checks whose log begins in the middle: the
/// write-ahead log begins at 0 or after a purge.
macro_rules! checks {
    ($($name:ident)*) => {$(
        #[test]
        fn $name() {
            block_on(async {
                let builder = Builder(Directory::new(stringify!($name)));
                let ((), store, machine) = builder.build().await.expect("a store");
                Checks::$name(store, machine).await.expect("openraft's check holds");
            });
        }
    )*};
}

checks! {
    last_membership_in_log_initial
    get_membership_initial
    get_membership_from_empty_log_and_sm
    get_initial_state_without_init
    get_initial_state_membership_from_empty_log_and_sm
    get_initial_state_membership_from_log_insm_is_smaller
    get_initial_state_with_state
    get_initial_state_last_log_gt_sm
    get_initial_state_log_ids
    save_vote
    get_log_entries
    limited_get_log_entries
    leader_bounded_stream
    entries_stream
    try_get_log_entry
    log_reader_reads_new_entries
    initial_logs
    get_log_state
    get_log_id
    last_id_in_log
    last_applied_state
    purge_logs_upto_0
    purge_logs_upto_5
    purge_logs_upto_20
    delete_logs_after_11
    delete_logs_after_5
    delete_logs_after_0
    delete_logs_after_none
    append_to_log
    snapshot_meta
    snapshot_meta_optional
    apply_single
    apply_multiple
}
