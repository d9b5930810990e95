//! A cluster of one member.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use etched::internals::GrpcChannel;
use etched::os::{OsNet, OsRuntime};
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;

use crate::exit_with_usage;
use crate::launch::{Process, free_address, initial_cluster, member_flags};

/// A server process with its own data directory.
pub struct Server {
    pub process: Process,
    pub address: String,
    pub directory: PathBuf,
}

impl Server {
    /// Starts `program` and waits until it accepts writes.
    pub async fn start(program: &str, name: &str) -> Server {
        let directory = std::env::temp_dir().join(format!("etched-bench-{}-{name}", std::process::id()));
        let _ = std::fs::remove_dir_all(&directory);
        let (address, peer) = (free_address(), format!("http://{}", free_address()));
        let mut command = Command::new(program);
        command
            .args(member_flags(0, &directory, &format!("http://{address}"), &peer))
            .arg(initial_cluster([peer]));
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let child =
            child.unwrap_or_else(|error| exit_with_usage(&format!("cannot start {program}: {error}")));
        let server = Server { process: Process(child), address, directory };
        for _ in 0..200 {
            if let Ok(channel) = GrpcChannel::connect::<OsRuntime>(&OsNet, &server.address).await
                && KvClient::new(channel)
                    .put(pb::PutRequest { key: "ready".into(), ..Default::default() })
                    .await
                    .is_ok()
            {
                return server;
            }
            OsRuntime::sleep(Duration::from_millis(50)).await;
        }
        panic!("{program} does not accept writes");
    }

    pub async fn channel(&self) -> GrpcChannel {
        GrpcChannel::connect::<OsRuntime>(&OsNet, &self.address).await.expect("a connection")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.0.kill();
        let _ = self.process.0.wait();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}
