//! The keys and values of a Kubernetes cluster.

use bytes::Bytes;

use crate::load::scatter;

/// Number of nodes, the most that Kubernetes supports.
pub const NODES: u64 = 5000;
const NAMESPACES: u64 = 100;
const LEAST_POD_BYTES: f64 = 1000.0;
const MOST_POD_BYTES: usize = 20_000;

/// A kind of objects. An API server has a connection and a watch for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Pod,
    /// The heartbeat of a node.
    NodeLease,
    Event,
}

impl Resource {
    pub const ALL: [Resource; 3] = [Resource::Pod, Resource::NodeLease, Resource::Event];

    /// The first key of the resource and the end of its range.
    pub fn range(self) -> (Bytes, Bytes) {
        (format!("{}/", self.folder()).into(), format!("{}0", self.folder()).into())
    }

    fn folder(self) -> &'static str {
        match self {
            Resource::Pod => "/registry/pods",
            Resource::NodeLease => "/registry/leases",
            Resource::Event => "/registry/events",
        }
    }

    /// The key of object `number`.
    pub fn key(self, number: u64) -> Bytes {
        let (folder, namespace) = (self.folder(), number % NAMESPACES);
        format!("{folder}/namespace-{namespace:03}/object-{:010x}-{number}", scatter(number)).into()
    }

    /// The size of object `number`. Pods have 1 to 20 kB, evenly on a logarithmic scale.
    pub fn value_bytes(self, number: u64) -> usize {
        let ratio = MOST_POD_BYTES as f64 / LEAST_POD_BYTES;
        match self {
            Resource::Pod => {
                (LEAST_POD_BYTES * ratio.powf((scatter(number) % 1000) as f64 / 1000.0)) as usize
            }
            Resource::NodeLease => 500,
            Resource::Event => 700,
        }
    }
}

/// Bytes from which all values are cut.
pub fn filler() -> Bytes {
    (0..MOST_POD_BYTES as u64).map(|at| scatter(at) as u8).collect()
}

/// The number of pods whose values have `megabytes` together.
pub fn pods_in(megabytes: u64) -> u64 {
    let totals = (0..).scan(0, |total, pod| {
        *total += Resource::Pod.value_bytes(pod) as u64;
        Some(*total)
    });
    totals.take_while(|total| *total <= megabytes * 1_000_000).count() as u64
}
