//! The client API of whole members in virtual time, mostly tested with the generated clients.

mod alarms;
mod auth;
mod certificates;
mod connections;
mod coordination;
mod every_route;
mod gateway;
mod gateway_streams;
mod grpc;
mod health;
mod insight;
mod kubernetes;
mod kv;
mod lease;
mod maintenance;
mod minority;
mod monitoring;
mod ranges;
mod v2;
mod watch;
mod web_pages;

use std::path::PathBuf;
use std::time::Duration;

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::{Code, Status};

use super::{ServerOptions, serve};
use crate::api::client::GrpcChannel;
use crate::embed::{self, Config, Exit};
use crate::node::{InitialMember, Node, NodeConfig};
use crate::runtime::{Listener, Net, Runtime, timeout};
use crate::tests::{TestHost, TestNet, TestRuntime, block_on};

/// A running member that serves clients.
struct Member {
    node: Node<TestRuntime>,
    address: String,
    running: embed::Member<TestRuntime>,
    data_dir: PathBuf,
}

impl Member {
    /// Starts a cluster of `size` and stops all members but one. Without the others it has no leader.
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
        let initial = initial_members(size);
        let mut configs: Vec<NodeConfig> =
            initial.iter().map(|it| config(&it.name, initial.clone())).collect();
        change(&mut configs[0]);
        let mut members = Member::open_all(name, configs, &options).await;
        for other in members.split_off(1) {
            other.stop().await;
        }
        let member = members.remove(0);
        while size > 1 && member.node.has_leader() {
            TestRuntime::sleep(Duration::from_millis(100)).await;
        }
        member
    }

    /// Starts the three members of one cluster.
    async fn cluster(name: &str) -> Vec<Member> {
        let initial = initial_members(3);
        let configs = initial.iter().map(|it| config(&it.name, initial.clone())).collect();
        Member::open_all(name, configs, &ServerOptions::default()).await
    }

    /// Starts members with empty data directories. `name` must be unique among all tests.
    async fn open_all(name: &str, configs: Vec<NodeConfig>, options: &ServerOptions) -> Vec<Member> {
        let open = |config: NodeConfig| {
            let folder = format!("etched-server-{}-{name}-{}", std::process::id(), config.name);
            let data_dir = std::env::temp_dir().join(folder);
            let _ = std::fs::remove_dir_all(&data_dir);
            Member::open(data_dir, config, options.clone())
        };
        futures_util::future::join_all(configs.into_iter().map(open)).await
    }

    async fn open(data_dir: PathBuf, node: NodeConfig, server: ServerOptions) -> Member {
        let flags = vec![
            format!("--data-dir={}", data_dir.display()),
            "--listen-client-urls=http://127.0.0.1:0".to_owned(),
        ];
        let mut config = Config::read(TestHost, flags, Vec::new()).expect("valid flags");
        (config.options.node, config.options.server) = (node, server);
        let running = embed::Member::start(config);
        let address = running.ready().await.expect("the member starts").remove(0);
        Member { node: running.node().await.expect("it runs"), address, running, data_dir }
    }

    /// Stops the member and starts it again with its data. All clients must be dropped.
    async fn restart(self) -> Member {
        let config = self.node.config().clone();
        assert_eq!(self.running.stop().await, Ok(Exit::Stopped));
        drop(self.node);
        Member::open(self.data_dir, config, ServerOptions::default()).await
    }

    async fn channel(&self) -> GrpcChannel {
        GrpcChannel::connect::<TestRuntime>(&TestNet, &self.address).await.expect("a connection")
    }

    async fn kv(&self) -> KvClient<GrpcChannel> {
        KvClient::new(self.channel().await)
    }

    async fn stop(self) {
        assert_eq!(self.running.stop().await, Ok(Exit::Stopped));
        let _ = std::fs::remove_dir_all(self.data_dir);
    }
}

fn config(name: &str, initial: Vec<InitialMember>) -> NodeConfig {
    let listen_peer = initial.iter().find(|member| member.name == name).expect("a member").peer_urls.clone();
    NodeConfig { listen_peer, segment_bytes: 8 << 20, ..NodeConfig::new(name, initial) }
}

/// Members `n0`, `n1` ... on free ports.
fn initial_members(count: usize) -> Vec<InitialMember> {
    let url = || format!("http://127.0.0.1:{}", TestNet::free_port());
    (0..count).map(|n| InitialMember { name: format!("n{n}"), peer_urls: vec![url()] }).collect()
}

/// Sends an HTTP/1.1 request and returns the response as text.
async fn http1(address: &str, method_and_path: &str) -> String {
    let mut stream = TestNet.dial(address).await.expect("a connection");
    let request = format!("{method_and_path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    // The first byte arrives alone, so that protocol detection has to wait.
    stream.write_all(&request.as_bytes()[..1]).await.expect("sent");
    TestRuntime::sleep(Duration::from_millis(5)).await;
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
