//! The client API of whole members over real sockets, mostly tested with the generated clients.

mod alarms;
mod auth;
mod connections;
mod coordination;
mod gateway;
mod grpc;
mod health;
mod kubernetes;
mod kv;
mod lease;
mod maintenance;
mod minority;
mod monitoring;
mod ranges;
mod retries;
mod watch;

use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::{Code, Status};

use super::{ServerOptions, serve};
use crate::grpc_client::GrpcChannel;
use crate::node::{InitialMember, Node, NodeConfig};
use crate::os::{OsDisk, OsNet, OsRuntime};
use crate::runtime::{Listener, Net, Runtime, Task, timeout};

/// Runs a test. Panics after a minute.
pub(super) fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime")
        .block_on(timeout::<OsRuntime, _>(Duration::from_secs(60), future))
        .expect("the test ends in time")
}

/// A running member that serves clients.
struct Member {
    node: Node<OsRuntime>,
    address: String,
    server: Task<()>,
    data_dir: PathBuf,
}

impl Member {
    /// Starts one member of a cluster of `size`. Without the others it has no leader.
    async fn start(name: &str, size: usize) -> Member {
        Member::with(name, size, |_| {}, ServerOptions::default()).await
    }

    /// Like [`Member::start`], with a changed configuration.
    async fn with(
        name: &str,
        size: usize,
        change: impl FnOnce(&mut NodeConfig),
        options: ServerOptions,
    ) -> Member {
        let mut config = config("n0", initial_members(size).await);
        change(&mut config);
        Member::open(name, config, options).await
    }

    /// Starts the three members of one cluster.
    async fn cluster(name: &str) -> Vec<Member> {
        let initial = initial_members(3).await;
        let mut members = Vec::new();
        for n in 0..3 {
            let config = config(&format!("n{n}"), initial.clone());
            members.push(Member::open(&format!("{name}-{n}"), config, ServerOptions::default()).await);
        }
        members
    }

    /// Starts a member with an empty data directory. `name` must be unique among all tests.
    async fn open(name: &str, mut config: NodeConfig, options: ServerOptions) -> Member {
        let data_dir = std::env::temp_dir().join(format!("etched-server-{}-{name}", std::process::id()));
        let _ = std::fs::remove_dir_all(&data_dir);
        let own = config.initial_cluster.iter().find(|member| member.name == config.name);
        config.listen_peer = vec![own.expect("a member").peer_urls[0].replace("http://", "")];
        let disk = OsDisk::open(&data_dir, true).expect("a directory");
        let node = Node::<OsRuntime>::open(config, OsNet, disk).await.expect("the node opens");
        Member::serve(node, data_dir, options).await
    }

    async fn serve(node: Node<OsRuntime>, data_dir: PathBuf, options: ServerOptions) -> Member {
        let listener = OsNet.listen("127.0.0.1:0").await.expect("a port");
        let address = listener.local_address();
        let server = OsRuntime::spawn("server", serve(node.clone(), listener, options));
        Member { node, address, server, data_dir }
    }

    /// Stops the member and starts it again with its data. All clients must be dropped.
    async fn restart(self) -> Member {
        let (data_dir, config) = (self.data_dir, self.node.config().clone());
        self.node.stop().await;
        self.server.await.expect("the server ends with its node");
        drop(self.node);
        loop {
            let disk = OsDisk::open(&data_dir, true).expect("a directory");
            match Node::<OsRuntime>::open(config.clone(), OsNet, disk).await {
                Ok(node) => return Member::serve(node, data_dir, ServerOptions::default()).await,
                // The old node holds the lock of the directory until its last connection is closed.
                Err(error) if error.to_string().contains("in use") => {
                    OsRuntime::sleep(Duration::from_millis(20)).await;
                }
                Err(error) => panic!("{error}"),
            }
        }
    }

    async fn channel(&self) -> GrpcChannel {
        GrpcChannel::connect::<OsRuntime>(&OsNet, &self.address).await.expect("a connection")
    }

    async fn kv(&self) -> KvClient<GrpcChannel> {
        KvClient::new(self.channel().await)
    }

    async fn stop(self) {
        self.node.stop().await;
        self.server.await.expect("the server ends with its node");
        let _ = std::fs::remove_dir_all(self.data_dir);
    }
}

fn config(name: &str, initial: Vec<InitialMember>) -> NodeConfig {
    NodeConfig { segment_bytes: 8 << 20, ..NodeConfig::new(name, initial) }
}

/// Members `n0`, `n1` ... on free ports.
async fn initial_members(count: usize) -> Vec<InitialMember> {
    let mut listeners = Vec::new();
    for _ in 0..count {
        listeners.push(OsNet.listen("127.0.0.1:0").await.expect("a port"));
    }
    let urls = listeners.iter().map(|listener| vec![format!("http://{}", listener.local_address())]);
    urls.enumerate().map(|(n, peer_urls)| InitialMember { name: format!("n{n}"), peer_urls }).collect()
}

/// Sends an HTTP/1.1 request and returns the response as text.
async fn http1(address: &str, method_and_path: &str) -> String {
    let mut stream = OsNet.dial(address).await.expect("a connection");
    let request = format!("{method_and_path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    // The first byte arrives alone, so that protocol detection has to wait.
    stream.write_all(&request.as_bytes()[..1]).await.expect("sent");
    OsRuntime::sleep(Duration::from_millis(5)).await;
    stream.write_all(&request.as_bytes()[1..]).await.expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("a response");
    response
}

fn put(key: &str, value: &str) -> pb::PutRequest {
    let (key, value) = (key.to_string().into(), value.to_string().into());
    pb::PutRequest { key, value, ..Default::default() }
}

fn get(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_string().into(), ..Default::default() }
}

fn refusal<T: std::fmt::Debug>(result: Result<T, Status>) -> (Code, String) {
    let status = result.expect_err("a refusal");
    (status.code(), status.message().to_string())
}

fn refused_with(code: Code, text: &str) -> (Code, String) {
    (code, text.to_string())
}
