//! Writes the history of a growing Kubernetes cluster to standard output, in the format that `history.py` describes.
//!
//! `generate MEGABYTES`. Each pod is written five times on its way to readiness, between the writes of other pods. Its
//! events, the status of its ReplicaSet and Deployment, secrets and the heartbeats of nodes come with it.

#[path = "../shared/generator/mod.rs"]
mod generator;

use std::io::{self, BufWriter, StdoutLock, Write};

use generator::message::{Message, Metadata};
use generator::pod::{self, Pod, READY};
use generator::random::Random;
use generator::workload::{TYPICAL, Workload};
use generator::{NODES, lease, lease_key};

/// Pods that are starting at the same time. The fewer there are, the better the history compresses in revision order.
const STARTING_PODS: u64 = 40;

struct History {
    output: BufWriter<StdoutLock<'static>>,
    /// Those of all values so far.
    bytes: u64,
}

fn main() -> io::Result<()> {
    let megabytes = std::env::args().nth(1).and_then(|argument| argument.parse::<u64>().ok());
    let megabytes = megabytes.ok_or_else(|| io::Error::other("usage: generate MEGABYTES"))?;
    let mut history = History { output: BufWriter::with_capacity(1 << 16, io::stdout().lock()), bytes: 0 };
    let mut random = Random::new("order", 0);
    // The number and the next version of each.
    let mut starting: Vec<_> = (0..STARTING_PODS).map(|number| (number, 0)).collect();
    let mut next = STARTING_PODS;
    while history.bytes < megabytes * 1_000_000 {
        let (number, version) = &mut starting[random.below(STARTING_PODS) as usize];
        history.advance(*number, *version)?;
        *version += 1;
        if *version > READY {
            (*number, *version) = (next, 0);
            next += 1;
        }
    }
    history.output.flush()
}

impl History {
    fn put(&mut self, key: &str, value: &[u8]) -> io::Result<()> {
        self.bytes += value.len() as u64;
        let lengths = [key.len(), value.len()].map(|length| (length as u32).to_le_bytes());
        let parts: [&[u8]; 5] = [b"P", &[0; 8], lengths.as_flattened(), key.as_bytes(), value];
        parts.into_iter().try_for_each(|part| self.output.write_all(part))
    }

    /// Writes a version of a pod, and what comes with it.
    fn advance(&mut self, number: u64, version: u64) -> io::Result<()> {
        let (pod, (owner, replica)) = (Pod::new(number, TYPICAL), pod::owner(number));
        let Workload { namespace, name, containers, .. } = &pod.workload;
        if (version, replica) == (0, 0) {
            self.put(&format!("/registry/secrets/{namespace}/{name}-{owner}"), &secret(&pod, owner))?;
        }
        self.put(&pod::key(number), &pod.value(version))?;
        if version == READY - 1 {
            for (key, value) in (0..3 * containers.len() as u64).map(|index| pod.event(index)) {
                self.put(&key, &value)?;
            }
        }
        if version == READY || (version, replica) == (0, 0) {
            for kind in ["ReplicaSet", "Deployment"] {
                let key = format!("/registry/{}s/{namespace}/{name}-{owner}", kind.to_lowercase());
                self.put(&key, &controller(kind, &pod, owner, replica + version / READY))?;
            }
        }
        if version == 0 {
            self.put(&lease_key(number % NODES), &lease(number % NODES, number / NODES))?;
        }
        Ok(())
    }
}

/// The ReplicaSet or the Deployment of `pod`.
fn controller(kind: &str, pod: &Pod, owner: u64, ready: u64) -> Vec<u8> {
    let Workload { name, namespace, labels, annotations, .. } = &pod.workload;
    let (uid, created) = (Random::new(kind, owner).uid(), generator::EPOCH + owner);
    Message::object("apps/v1", kind, |object| {
        object.metadata(&Metadata { name, namespace, uid: &uid, created }, |it| {
            it.pairs(11, labels).managed_fields(
                "kube-controller-manager",
                pod.created,
                &pod.workload.fields(),
            )
        });
        object.nested(2, |spec| {
            spec.nested(2, |selector| selector.pairs(1, labels)).nested(3, |template| {
                template.nested(1, |it| it.pairs(11, labels).pairs(12, annotations));
                template.nested(2, |it| pod.workload.spec(it, None))
            })
        });
        object.nested(3, |status| status.number(1, 1).number(4, ready).number(5, ready).time(6, pod.created))
    })
}

fn secret(pod: &Pod, owner: u64) -> Vec<u8> {
    let (Workload { name, namespace, labels, .. }, mut random) =
        (&pod.workload, Random::new("secret", owner));
    let data = random.several(4, |it| {
        let length = it.pick(&[16, 32, 64, 1200, 2400, 9000]);
        (it.word(), it.bytes(length))
    });
    Message::object("v1", "Secret", |secret| {
        let metadata = Metadata { name, namespace, uid: &random.uid(), created: pod.created };
        secret.metadata(&metadata, |it| it.pairs(11, labels));
        secret.each(2, data, |it, (name, value)| it.text(1, name).text(2, value)).text(3, "Opaque")
    })
}
