//! A simulated machine as the host of a member.

use std::io;
use std::path::Path;

use etched::cli::{Options, UtilHost};
use etched::embed::{self, Claim, Host, Imported, Takeover};
use etched::runtime::{Disk, Machine, Runtime};
use sim_world::{NodeId, SimDisk, SimNet, SimRuntime, World};

/// The size of a log segment, unless the seed chooses another.
pub const SEGMENT_BYTES: u64 = 64 * 1024;

/// The machine `node`. The path `/mnt/nN` is the disk of machine N, on all machines.
#[derive(Clone)]
pub struct SimHost {
    pub world: World,
    pub node: NodeId,
    pub open_files: u64,
}

/// The machine whose disk has `path`, and the path on that disk.
pub fn locate(path: &Path) -> Option<(NodeId, &str)> {
    let path = path.to_str()?.strip_prefix("/mnt/n")?;
    let (number, inside) = path.split_once('/').unwrap_or((path, ""));
    Some((NodeId(number.parse().ok()?), inside))
}

/// Sets host and port of each SRV record of `name`.
pub fn set_services(world: &World, name: &str, records: Vec<(String, u16)>) {
    world.write_file(&format!("dns/{name}"), serde_json::json!(records).to_string().into_bytes());
}

/// Sets an environment variable on all machines.
pub fn set_variable(world: &World, name: &str, value: &str) {
    world.write_file(&format!("environment/{name}"), value.into());
}

impl Machine for SimHost {
    type Runtime = SimRuntime;

    fn net(&self) -> SimNet {
        self.world.net_of(self.node)
    }

    fn open_file_limit(&self) -> io::Result<u64> {
        Ok(self.open_files)
    }

    fn variable(&self, name: &str) -> Option<String> {
        String::from_utf8(SimRuntime::read_file(&format!("environment/{name}")).ok()?).ok()
    }

    fn directory(&self, path: &Path) -> io::Result<SimDisk> {
        let (node, inside) = locate(path).ok_or(io::ErrorKind::NotFound)?;
        let disk = self.world.disk_of(node);
        Ok(if inside.is_empty() { disk } else { disk.subdirectory(inside) })
    }

    fn span_provider(&self, collector: &str) -> Option<opentelemetry_sdk::trace::TracerProviderBuilder> {
        Some(super::spans::provider(&self.world, collector))
    }

    /// As from a name server, the records come in varying order.
    async fn services(&self, name: &str) -> io::Result<Vec<(String, u16)>> {
        let Ok(zone) = SimRuntime::read_file(&format!("dns/{name}")) else { return Ok(Vec::new()) };
        let mut records: Vec<(String, u16)> = serde_json::from_slice(&zone)?;
        let first = self.node.0 as usize % records.len();
        records.rotate_left(first);
        Ok(records)
    }

    fn write_file(&self, path: &str, content: &[u8], _mode: u32) -> io::Result<()> {
        self.world.write_file(path, content.to_vec());
        Ok(())
    }
}

impl Host for SimHost {
    type Directory = Claim<SimHost>;
    type Workers = ();

    fn knows_its_cluster(&self, data_dir: &Path) -> bool {
        embed::knows_its_cluster(self, data_dir)
    }

    fn check_directories(&self, options: &Options) -> Result<(), String> {
        embed::check_directories(self, options)
    }

    async fn claim(&self, options: &Options) -> Result<Self::Directory, String> {
        Claim::take(self, options).await
    }

    async fn take_over(
        &self,
        directory: &mut Self::Directory,
        start: Takeover<'_, Self::Runtime>,
    ) -> Result<Option<Imported<Self::Runtime>>, String> {
        directory.take_over(start).await
    }
}

impl UtilHost for SimHost {
    fn adjust(&self, options: &mut Options) {
        options.node.segment_bytes = SEGMENT_BYTES;
        options.node.bcrypt_cost = 4;
    }
}
