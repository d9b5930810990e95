//! The keys and values of a Kubernetes cluster.

use bytes::Bytes;

use crate::generator::pod::{self, Pod, READY};
use crate::generator::random::Random;
use crate::generator::workload::{Shape, TYPICAL};
use crate::generator::{lease, lease_key};

const EVENTS_PER_POD: u64 = 6;
/// Pods from which the mean size is estimated.
const SAMPLE_PODS: u64 = 20_000;

/// A kind of objects. An API server has a connection and a watch for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Pod,
    /// The heartbeat of a node.
    NodeLease,
    Event,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Values {
    Realistic,
    /// Random bytes of the same length, as with encryption at rest.
    Incompressible,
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

    /// The key and a value of object `number`. Each `version` has another value, but events have only one.
    pub fn object(self, number: u64, version: u64, values: Values) -> (Bytes, Bytes) {
        let (key, value) = match self {
            Resource::Pod => (pod::key(number), ready_pod(number, version, TYPICAL)),
            Resource::NodeLease => (lease_key(number), lease(number, version)),
            Resource::Event => Pod::new(number / EVENTS_PER_POD, TYPICAL).event(number % EVENTS_PER_POD),
        };
        let value = match values {
            Values::Realistic => value,
            Values::Incompressible => Random::new(&key, version).bytes(value.len()),
        };
        (key.into(), value.into())
    }
}

/// A pod whose containers have restarted `version` times.
pub fn ready_pod(number: u64, version: u64, shape: Shape) -> Vec<u8> {
    Pod::new(number, shape).value(READY + version)
}

/// The number of pods whose values have about `bytes` together.
pub fn pods_in(bytes: u64, shape: Shape) -> u64 {
    let sample: usize = (0..SAMPLE_PODS).map(|number| ready_pod(number, 0, shape).len()).sum();
    bytes * SAMPLE_PODS / sample as u64
}
