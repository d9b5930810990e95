//! A file that cannot be seen for a moment does not count as missing.

use std::fs;
use std::path::{Path, PathBuf};

use super::*;
use crate::node::directory::Startup;
use crate::node::directory::flags::Flags;
use crate::node::directory::plan::{Answers, Plan};
use crate::tests::{GOOD_LOOKUPS, LOOKUP_FAILURE};

/// The data directory of a single member that has saved a key.
async fn stopped_member(cluster: &Cluster) -> PathBuf {
    let node = cluster.start(0).await;
    node.put(put("key", "v"), RequestContext::default()).await.expect("a put");
    storage::evict_all(&node).await;
    node.stop().await;
    drop(node);
    TestRuntime::sleep(Duration::from_millis(50)).await;
    cluster.root.join("n0")
}

fn remove_files(folder: &Path) {
    fs::read_dir(folder).unwrap().for_each(|file| fs::remove_file(file.unwrap().path()).unwrap());
}

/// Fails each lookup of `decide` in turn. It must report that failure or come to its usual outcome, which has the
/// `expected` text.
async fn assert_not_misled<T: std::fmt::Debug>(expected: &str, decide: impl AsyncFn() -> T) {
    let usual = format!("{:?}", decide().await);
    assert!(usual.contains(expected), "{usual}");
    for good_lookups in 0.. {
        GOOD_LOOKUPS.set(Some(good_lookups));
        let outcome = format!("{:?}", decide().await);
        assert!(outcome == usual || outcome.contains(LOOKUP_FAILURE), "lookup {good_lookups}: {outcome}");
        if GOOD_LOOKUPS.take().is_some() {
            assert!(good_lookups > 0, "nothing was looked up");
            break;
        }
    }
}

/// The first step of a start.
async fn first_plan(cluster: &Cluster, path: &Path) -> Result<Plan, OpenError> {
    let (config, disk) = (&cluster.configs[0], TestDisk::at(path));
    let (flags, net) =
        (Flags { config, intended: &config.initial_cluster }, peer_net::<TestRuntime>(config, TestNet)?);
    Startup::new(flags, &net, Answers::default()).decide(&disk, None).await.map(|decision| decision.0)
}

#[test]
fn a_founder_without_its_log_never_begins_an_empty_cluster() {
    block_on(async {
        let cluster = Cluster::new("lookup-founder", 1);
        let path = stopped_member(&cluster).await;
        remove_files(&path.join(crate::store::checkpoint::DIRECTORY));
        remove_files(&path.join(crate::store::wal::DIRECTORY));
        fs::remove_file(path.join(crate::store::wal::NEWEST_SEGMENT)).unwrap();
        assert_not_misled("is its disk mounted?", async || first_plan(&cluster, &path).await).await;
    });
}

#[test]
fn a_checkpoint_that_is_marked_as_corrupt_is_never_opened() {
    block_on(async {
        let cluster = Cluster::new("lookup-mark", 1);
        let path = stopped_member(&cluster).await;
        fs::write(path.join("checkpoint/corrupt"), "").unwrap();
        let opens = async || first_plan(&cluster, &path).await.map(|plan| matches!(plan, Plan::Open { .. }));
        assert_not_misled("Ok(false)", opens).await;
    });
}

#[test]
fn a_survivor_keeps_its_data() {
    block_on(async {
        let cluster = Cluster::new("lookup-survivor", 1);
        let path = stopped_member(&cluster).await;
        let read = async || Survivor::read::<TestRuntime>(&TestDisk::at(&path)).await.map(|it| it.last);
        assert_not_misled("Ok(Some(", read).await;
    });
}
