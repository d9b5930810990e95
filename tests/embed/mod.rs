//! A production member inside a program. `example.rs` is on the front page of the library.

mod example;

use std::path::PathBuf;

use etched::embed::{Error, Exit};
use etched::internals::KeysClient;
use etched::os::{OsNet, OsRuntime};
use etched::{Config, Member};
use etched_testkit::free_port;

/// A data directory that is removed at the end.
struct Directory(PathBuf);

impl Directory {
    fn new(name: &str) -> Directory {
        Directory(std::env::temp_dir().join(format!("etched-embed-{}-{name}", std::process::id())))
    }

    fn config(&self, more: &[&str]) -> Config {
        let data_dir = format!("--data-dir={}", self.0.display());
        let flags =
            [&data_dir, "--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"];
        Config::from_flags(flags.iter().chain(more).copied()).expect("valid flags")
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn block_on<T>(test: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(test)
}

async fn client(address: &str) -> KeysClient {
    KeysClient::connect::<OsRuntime>(&OsNet, address, None).await.expect("a connection")
}

async fn value(address: &str, key: &str) -> Vec<u8> {
    client(address).await.range(key, "").await.expect("a read").remove(0).value
}

#[test]
fn the_example_serves_and_keeps_its_data() {
    let directory = Directory::new("example");
    let (path, mut found) = (directory.0.to_str().expect("UTF-8"), Vec::new());
    let write = async |address: &str| client(address).await.put("a", "1").await.expect("a put");
    block_on(example::run(path, write)).expect("a clean run");
    block_on(example::run(path, async |address| found = value(address, "a").await)).expect("a clean run");
    assert_eq!(found, b"1");
}

#[test]
fn a_stopped_member_has_released_its_port_and_its_directory() {
    let (directory, other) = (Directory::new("released"), Directory::new("refused"));
    let flags = [&format!("--listen-client-urls=http://127.0.0.1:{}", free_port()), "--connection-threads=2"];
    block_on(async {
        let first = Member::start(directory.config(&flags));
        let address = first.ready().await.expect("ready").remove(0);
        let mut connected = client(&address).await;
        connected.put("a", "1").await.expect("a put");
        let refused = Member::start(other.config(&flags)).ready().await;
        assert!(matches!(&refused, Err(Error::Start(text)) if text.contains(&address)), "{refused:?}");
        assert!(!other.0.exists(), "a refused start leaves nothing behind");
        assert_eq!(first.stop().await, Ok(Exit::Stopped));
        let second = Member::start(directory.config(&flags));
        assert_eq!(second.ready().await, Ok(vec![address.clone()]));
        assert_eq!(value(&address, "a").await, b"1");
        assert_eq!(second.stop().await, Ok(Exit::Stopped));
    });
}

#[test]
fn a_member_that_waits_for_its_cluster_can_be_stopped() {
    let [own, absent] = [free_port(), free_port()].map(|port| format!("http://127.0.0.1:{port}"));
    let cluster = format!("default={own},absent={absent}");
    for state in ["new", "existing"] {
        let directory = Directory::new(state);
        let flags = [
            "--initial-advertise-peer-urls",
            &own,
            "--initial-cluster",
            &cluster,
            "--initial-cluster-state",
            state,
        ];
        let member = Member::start(directory.config(&flags));
        assert!(state == "existing" || block_on(member.node()).is_some());
        assert_eq!(block_on(member.stop()), Ok(Exit::Stopped));
        assert_eq!(block_on(member.ready()), Err(Error::Ended(Exit::Stopped)));
    }
}

#[test]
fn a_fatal_error_returns_to_the_caller_and_loses_no_write() {
    let directory = Directory::new("fatal");
    let (log, moved) = (directory.0.join("member/wal"), directory.0.join("moved"));
    block_on(async {
        let mut config = directory.config(&[]);
        config.options.node.segment_bytes = 64 * 1024;
        let member = Member::start(config);
        let mut keys = client(&member.ready().await.expect("ready")[0]).await;
        keys.put("0", "x").await.expect("a put");
        // The log cannot begin its next segment.
        std::fs::rename(&log, &moved).expect("moved");
        let mut acknowledged = 0;
        while keys.put(&(acknowledged + 1).to_string(), &"x".repeat(10_000)).await.is_ok() {
            acknowledged += 1;
        }
        let end = member.ended().await;
        assert!(matches!(&end, Err(Error::Fatal(text)) if text.contains("write or sync failed")), "{end:?}");
        std::fs::rename(&moved, &log).expect("moved back");
        let member = Member::start(directory.config(&[]));
        let address = member.ready().await.expect("recovered").remove(0);
        assert!(value(&address, &acknowledged.to_string()).await.starts_with(b"x"));
        assert_eq!(member.stop().await, Ok(Exit::Stopped));
    });
}

#[test]
fn wrong_flags_are_all_named() {
    let Err(Error::Config(problems)) = Config::from_flags(["--nmae=a", "--max-txn-ops=many"]) else {
        panic!("the flags are accepted");
    };
    assert!(problems[0].contains("--name") && problems[1].contains("--max-txn-ops"), "{problems:?}");
}
