//! A member's process on its host.

use std::path::Path;
use std::sync::Arc;

use etched::embed::{Config, Exit, Host, Member, PlainDirectory};
use etched::internals::Options;
use etched::node::NodeConfig;
use etched::runtime::{Either, select};
use tokio::task::LocalSet;

use crate::disk::SimDisk;
use crate::machine::Machine;
use crate::process::{Process, Running};
use crate::runtime::SimRuntime;
use crate::simulator::Simulator;

/// The settings of a member.
#[derive(Clone)]
pub struct MemberConfig {
    pub node: NodeConfig,
    /// Address to listen on for clients.
    pub listen_client: String,
}

/// turmoil's TCP sends nothing again: after a partition, a connection is silent for ever. madsim's sends again, but only
/// after the partition. So both ends look for silence more often than by default.
const KEEP_ALIVE: [&str; 3] =
    ["--grpc-keepalive-min-time=100ms", "--grpc-keepalive-interval=4s", "--grpc-keepalive-timeout=2s"];

/// A host with one disk.
#[derive(Clone)]
struct SimHost<S: Simulator>(SimDisk<S>);

impl<S: Simulator> etched::runtime::Machine for SimHost<S> {
    type Runtime = SimRuntime<S>;

    fn net(&self) -> S::Net {
        S::Net::default()
    }
}

impl<S: Simulator> Host for SimHost<S> {
    type Directory = PlainDirectory<SimDisk<S>>;
    type Workers = ();

    /// The settings always name the cluster.
    fn knows_its_cluster(&self, _data_dir: &Path) -> bool {
        false
    }

    async fn claim(&self, _options: &Options) -> Result<Self::Directory, String> {
        Ok(PlainDirectory(self.0.clone()))
    }
}

/// Runs the member until it ends by itself. Errors: it cannot go on.
pub async fn run<S: Simulator>(machine: Arc<Machine>, config: MemberConfig) -> Result<(), String> {
    let disk = SimDisk::<S>::new(machine.disk_after_power_cut(), machine.sync_time());
    loop {
        let process = Process::new(machine.clone(), S::now());
        let program = run_process(process.clone(), config.clone(), disk.clone());
        match Running::new(process, program).await {
            Ok(Exit::Restart) => tracing::info!(host = machine.name(), "the member starts again"),
            Ok(_) => return Ok(()),
            Err(reason) => return Err(format!("etcd member {} ended: {reason}", machine.name())),
        }
    }
}

/// Runs one process. Its tasks end with it.
async fn run_process<S: Simulator>(
    process: Arc<Process>,
    config: MemberConfig,
    disk: SimDisk<S>,
) -> Result<Exit, String> {
    let tasks = LocalSet::new();
    let program = async {
        let listen = format!("--listen-client-urls={}", config.listen_client);
        let flags = KEEP_ALIVE.map(str::to_owned).into_iter().chain([listen]).collect();
        let mut read = Config::read(SimHost(disk), flags, Vec::new()).map_err(|error| error.to_string())?;
        (read.options.node, read.options.server.preface_timeout_ms) = (config.node, 5000);
        let member = Member::start(read);
        match select(process.failed(), member.ended()).await {
            Either::First(reason) => Err(reason),
            Either::Second(end) => end.map_err(|error| error.to_string()),
        }
    };
    tasks.run_until(program).await
}
