//! Generates Kubernetes objects as an API server stores them: in protobuf, with the JSON of their managed fields.
//!
//! Each object is a pure function of its number and version. Only the replicas of a workload share a template; names,
//! UIDs, addresses, times and container IDs are each object's own. `benches/compression/run calibration` checks that the
//! objects compress no better than those of a real control plane.

pub mod message;
pub mod pod;
pub mod random;
pub mod workload;

use message::{Message, Metadata};
use random::Random;

/// Number of nodes, the most that Kubernetes supports.
pub const NODES: u64 = 5000;
/// The Unix time at which the first object is created.
pub const EPOCH: u64 = 1_790_000_000;

pub fn node_name(node: u64) -> String {
    let mut random = Random::new("node", node);
    format!("pool-{}-{node:04x}", random.hex(8))
}

pub fn lease_key(node: u64) -> String {
    format!("/registry/leases/kube-node-lease/{}", node_name(node))
}

/// The heartbeat of a node.
pub fn lease(node: u64, version: u64) -> Vec<u8> {
    let (name, mut random) = (node_name(node), Random::new("lease", node));
    let (uid, owner, created) = (random.uid(), random.uid(), EPOCH - random.below(1_000_000));
    let renewed = EPOCH + 10 * version + random.below(10);
    let fields = format!(
        r#"{{"f:metadata":{{"f:ownerReferences":{{".":{{}},"k:{{\"uid\":\"{owner}\"}}":{{}}}}}},"f:spec":{{"f:holderIdentity":{{}},"f:leaseDurationSeconds":{{}},"f:renewTime":{{}}}}}}"#
    );
    let metadata = Metadata { name: &name, namespace: "kube-node-lease", uid: &uid, created };
    Message::object("coordination.k8s.io/v1", "Lease", |lease| {
        lease.metadata(&metadata, |it| {
            it.nested(13, |it| it.text(1, "Node").text(3, &name).text(4, &owner).text(5, "v1"));
            it.managed_fields("kubelet", renewed, &fields)
        });
        let nanoseconds = 1000 * random.fork(version).below(1_000_000);
        lease.nested(2, |spec| {
            spec.text(1, &name).number(2, 40).nested(4, |it| it.number(1, renewed).number(2, nanoseconds))
        })
    })
}
