//! Pods at each stage of their life, and their events.

use super::message::{Message, Metadata};
use super::random::Random;
use super::workload::{Container, Shape, Workload, identity};
use super::{EPOCH, NODES, node_name};

/// The versions of a pod. It is created as version 0, and its containers restart with each version after `READY`.
const SCHEDULED: u64 = 1;
const STARTING: u64 = 2;
const RUNNING: u64 = 3;
pub const READY: u64 = 4;
/// The sizes of consecutive workloads.
const REPLICAS: [u64; 10] = [1, 3, 8, 2, 1, 4, 16, 2, 6, 3];
const STATUS_FIELDS: &str = r#"{"f:status":{"f:conditions":{"k:{\"type\":\"ContainersReady\"}":{".":{},"f:lastProbeTime":{},"f:lastTransitionTime":{},"f:status":{},"f:type":{}},"k:{\"type\":\"Initialized\"}":{".":{},"f:lastProbeTime":{},"f:lastTransitionTime":{},"f:status":{},"f:type":{}},"k:{\"type\":\"PodReadyToStartContainers\"}":{".":{},"f:lastProbeTime":{},"f:lastTransitionTime":{},"f:status":{},"f:type":{}},"k:{\"type\":\"Ready\"}":{".":{},"f:lastProbeTime":{},"f:lastTransitionTime":{},"f:status":{},"f:type":{}}},"f:containerStatuses":{},"f:hostIP":{},"f:hostIPs":{},"f:phase":{},"f:startTime":{},"f:podIP":{},"f:podIPs":{".":{},"k:{\"ip\":\""#;
const EVENT_FIELDS: &str = r#"{"f:count":{},"f:firstTimestamp":{},"f:involvedObject":{},"f:lastTimestamp":{},"f:message":{},"f:reason":{},"f:reportingComponent":{},"f:reportingInstance":{},"f:source":{"f:component":{},"f:host":{}},"f:type":{}}"#;

pub struct Pod {
    number: u64,
    pub workload: Workload,
    name: String,
    uid: String,
    node: u64,
    pub created: u64,
    address: String,
    token: String,
}

/// The workload of pod `number`, and the pod's place among the replicas.
pub fn owner(number: u64) -> (u64, u64) {
    let cycle: u64 = REPLICAS.iter().sum();
    let (mut kind, mut replica) = (0, number % cycle);
    while replica >= REPLICAS[kind] {
        replica -= REPLICAS[kind];
        kind += 1;
    }
    (number / cycle * REPLICAS.len() as u64 + kind as u64, replica)
}

/// The namespace and the name of pod `number`.
fn names(number: u64) -> (String, String) {
    let (workload, replica) = owner(number);
    let [namespace, name, hash] = identity(workload);
    // The last character keeps the replicas apart.
    (namespace, format!("{name}-{hash}-{}{replica:x}", Random::new("replica", number).suffix(4)))
}

pub fn key(number: u64) -> String {
    let (namespace, name) = names(number);
    format!("/registry/pods/{namespace}/{name}")
}

impl Pod {
    pub fn new(number: u64, shape: Shape) -> Pod {
        let mut random = Random::new("pod", number);
        let node = random.below(NODES);
        Pod {
            number,
            workload: Workload::new(owner(number).0, shape),
            name: names(number).1,
            uid: random.uid(),
            node,
            created: EPOCH + number + random.below(4),
            address: format!("10.{}.{}.{}", 128 + node / 256, node % 256, 2 + random.below(250)),
            token: format!("kube-api-access-{}", random.suffix(5)),
        }
    }

    /// The time of `version`.
    fn time(&self, version: u64) -> u64 {
        self.created + 5 * version + Random::new("time", self.number).fork(version).below(5)
    }

    pub fn value(&self, version: u64) -> Vec<u8> {
        let Pod { workload, name, uid, created, .. } = self;
        let metadata = Metadata { name, namespace: &workload.namespace, uid, created: *created };
        let replica_set = format!("{}-{}", workload.name, workload.hash);
        Message::object("v1", "Pod", |pod| {
            pod.metadata(&metadata, |it| {
                it.text(2, &replica_set).pairs(11, &workload.labels).pairs(12, &workload.annotations);
                it.nested(13, |it| it.text(1, "ReplicaSet").text(3, &replica_set).text(4, &workload.uid));
                it.managed_fields("kube-controller-manager", *created, &workload.fields());
                if version >= STARTING {
                    let fields = [STATUS_FIELDS, &self.address, r#"\"}":{".":{},"f:ip":{}}}}}"#].concat();
                    it.managed_fields("kubelet", self.time(version), &fields);
                }
                it
            });
            pod.nested(2, |spec| {
                let node = if version >= SCHEDULED { node_name(self.node) } else { String::new() };
                workload.spec(spec, Some(&self.token)).text(10, node);
                let taints = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
                spec.each(22, taints, |it, key| {
                    it.text(1, key).text(2, "Exists").text(4, "NoExecute").number(5, 300)
                });
                spec.text(24, "").number(25, 0).number(30, 1).text(31, "PreemptLowerPriority")
            });
            pod.nested(3, |status| self.status(status, version))
        })
    }

    fn status<'a>(&self, status: &'a mut Message, version: u64) -> &'a mut Message {
        status.text(1, if version >= RUNNING { "Running" } else { "Pending" });
        // Each condition with the version from which it is reported, and that from which it holds.
        let conditions = [
            ("PodReadyToStartContainers", STARTING, RUNNING),
            ("Initialized", STARTING, STARTING),
            ("Ready", STARTING, version.max(READY)),
            ("ContainersReady", STARTING, version.max(READY)),
            ("PodScheduled", SCHEDULED, SCHEDULED),
        ];
        status.each(2, conditions.into_iter().filter(|it| version >= it.1), |it, (kind, reported, holds)| {
            if version >= holds {
                return it.text(1, kind).text(2, "True").text(3, "").time(4, self.time(holds)).text(5, "");
            }
            it.text(1, kind)
                .text(2, "False")
                .text(3, "")
                .time(4, self.time(reported))
                .text(5, "ContainersNotReady");
            it.text(6, format!("containers with unready status: [{}]", self.workload.name))
        });
        if version >= STARTING {
            let host = format!("10.0.{}.{}", self.node / 250, 2 + self.node % 250);
            status.text(5, &host).text(6, &self.address).time(7, self.time(STARTING));
            let mut ids = Random::new("container", self.number).fork(version.max(READY));
            status.each(8, &self.workload.containers, |it, container| {
                self.container_status(it, container, version, &mut ids)
            });
            status.nested(12, |it| it.text(1, &self.address)).nested(16, |it| it.text(1, &host));
        }
        status.text(9, "Burstable")
    }

    fn container_status<'a>(
        &self,
        status: &'a mut Message,
        container: &Container,
        version: u64,
        ids: &mut Random,
    ) -> &'a mut Message {
        status.text(1, &container.name).number(4, u64::from(version >= READY));
        status.number(5, version.saturating_sub(READY)).text(6, &container.image);
        if version >= RUNNING {
            let started = self.time(if version > READY { version } else { RUNNING });
            status.nested(2, |it| it.nested(2, |it| it.time(1, started))).text(7, &container.image_id);
            status.text(8, format!("containerd://{}", ids.hex(64))).nested(11, |it| container.resources(it));
        } else {
            status.nested(2, |it| it.nested(1, |it| it.text(1, "ContainerCreating")));
        }
        status.each(12, container.mounts_with(Some(&self.token)), |it, (name, path)| {
            it.text(1, name).text(2, path).number(3, 1).text(4, "Disabled")
        })
    }

    /// The key and the value of an event. Each container has three.
    pub fn event(&self, index: u64) -> (String, Vec<u8>) {
        let Workload { namespace, containers, .. } = &self.workload;
        let container = &containers[index as usize / 3 % containers.len()];
        let mut random = Random::new("event", self.number).fork(index);
        let (reason, message) = match index % 3 {
            0 => (
                "Pulled",
                format!("Successfully pulled image {:?} in {}ms", container.image, random.below(9000)),
            ),
            1 => ("Created", format!("Created container: {}", container.name)),
            _ => ("Started", format!("Started container {}", container.name)),
        };
        let (created, node) = (self.time(RUNNING), node_name(self.node));
        let name =
            format!("{}.{:x}", self.name, created * 1_000_000_000 + (index << 24) + random.below(1 << 24));
        let value = Message::object("v1", "Event", |event| {
            let metadata = Metadata { name: &name, namespace, uid: &random.uid(), created };
            event.metadata(&metadata, |it| it.managed_fields("kubelet", created, EVENT_FIELDS));
            event.nested(2, |it| {
                it.text(1, "Pod").text(2, namespace).text(3, &self.name).text(4, &self.uid).text(5, "v1");
                it.text(6, (12 * self.number).to_string())
                    .text(7, format!("spec.containers{{{}}}", container.name))
            });
            event.text(3, reason).text(4, message).nested(5, |it| it.text(1, "kubelet").text(2, &node));
            event
                .time(6, created)
                .time(7, created)
                .number(8, 1)
                .text(9, "Normal")
                .text(14, "kubelet")
                .text(15, &node)
        });
        (format!("/registry/events/{namespace}/{name}"), value)
    }
}
