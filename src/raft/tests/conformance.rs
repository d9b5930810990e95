//! openraft's conformance suites for its runtime, log and state machine traits.

use std::sync::Arc;
use std::time::Duration;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft_rt::AsyncRuntime;

use super::{Directory, NoSink, block_on};
use crate::checkpoint::Checkpoint;
use crate::os::OsRuntime;
use crate::raft::adapter::log_store::LogStore;
use crate::raft::adapter::replica::{CheckpointLimits, Replica};
use crate::raft::adapter::runtime::RaftRuntime;
use crate::raft::adapter::state_machine::StateMachine;
use crate::raft::adapter::type_config::TypeConfig;
use crate::raft::open::recover;
use crate::raft::peer::Roster;
use crate::tests::TestRuntime;
use crate::types::LogPosition;
use crate::wal::{Wal, WalOptions};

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

/// Creates stores in a directory.
struct Builder(Directory);

impl StoreBuilder<TypeConfig<TestRuntime>, LogStore<TestRuntime>, StateMachine<TestRuntime>> for Builder {
    async fn build(
        &self,
    ) -> Result<((), LogStore<TestRuntime>, StateMachine<TestRuntime>), StorageError<TypeConfig<TestRuntime>>>
    {
        let disk = self.0.disk();
        let roster = Arc::new(Roster::open(disk.clone(), 1, || 0).await.expect("no contacts"));
        let options = WalOptions { segment_bytes: 64 * 1024, ..WalOptions::default() };
        let (wal, _) = Wal::open(disk.clone(), options).await.expect("a log");
        let (checkpoint, loaded) = Checkpoint::open(disk).await.expect("a checkpoint");
        let limits = CheckpointLimits { entries: u64::MAX, bytes: u64::MAX };
        let state = recover(loaded).expect("a state");
        let replica = Replica::new(state, Arc::new(NoSink), checkpoint, limits);
        // The suite purges entries without a checkpoint.
        replica.set_durable(LogPosition { term: 0, leader: 0, index: u64::MAX });
        replica.set_started();
        let store = LogStore::new(wal, 1, replica.durable.subscribe(), roster.clone());
        let machine =
            StateMachine::new(replica, roster, crate::types::limits::MAX_LEVEL, Duration::from_secs(1));
        Ok(((), store, machine))
    }
}

type Checks = Suite<TypeConfig<TestRuntime>, LogStore<TestRuntime>, StateMachine<TestRuntime>, Builder, ()>;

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
