"""Stands in for the kubelets: writes their nodes, leases, events and the status of their pods, but runs nothing."""

import hashlib
import threading
import time
import uuid
from dataclasses import dataclass, field
from datetime import UTC, datetime
from random import choice, randrange, uniform

from lib.gateway import Json

from .api import Api, collection, path_of
from .manifests import chance, digits

NODE_CONDITIONS = [("MemoryPressure", "False", "KubeletHasSufficientMemory", "kubelet has sufficient memory available"),
                   ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
                   ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
                   ("Ready", "True", "KubeletReady", "kubelet is posting ready status")]


def now(precision: str = "seconds") -> str:
    return datetime.now(UTC).isoformat(timespec=precision).replace("+00:00", "Z")


def image_id(image: str) -> str:
    return f"{image.split(':')[0]}@sha256:{hashlib.sha256(image.encode()).hexdigest()}"


class Node:
    def __init__(self, api: Api, number: int) -> None:
        self.api, self.number, self.name, self.address = api, number, f"pool-{digits(8)}-{digits(4)}", f"192.0.2.{number + 10}"
        self.images: dict[str, int] = {}
        self.since, self.lease_due, self.status_due = now(), time.monotonic() + uniform(0, 10), 0.0
        labels = {"kubernetes.io/hostname": self.name, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64",
                  "topology.kubernetes.io/zone": f"zone-{choice('abc')}", "node.kubernetes.io/instance-type": choice(["large", "xlarge"])}
        room = {"cpu": "32", "memory": f"{randrange(130_000_000, 131_000_000)}Ki", "pods": "110", "ephemeral-storage": "200Gi"}
        system = {"machineID": digits(32), "systemUUID": str(uuid.uuid4()), "bootID": str(uuid.uuid4()), "kernelVersion": "6.12.43",
                  "osImage": "Debian GNU/Linux 13 (trixie)", "containerRuntimeVersion": "containerd://2.1.4", "kubeletVersion": "v1.34.3",
                  "operatingSystem": "linux", "architecture": "amd64"}
        addresses = [{"type": "InternalIP", "address": self.address}, {"type": "Hostname", "address": self.name}]
        node = api.send("POST", "/api/v1/nodes", {"metadata": {"name": self.name, "labels": labels}, "status": {
            "capacity": room, "allocatable": room, "nodeInfo": system, "addresses": addresses}})
        assert node, f"node {self.name} was not created"
        owner = {"apiVersion": "v1", "kind": "Node", "name": self.name, "uid": node["metadata"]["uid"]}
        self.lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
                      "metadata": {"name": self.name, "namespace": "kube-node-lease", "ownerReferences": [owner]},
                      "spec": {"holderIdentity": self.name, "leaseDurationSeconds": 40, "renewTime": now("microseconds")}}
        api.send("POST", collection(self.lease), self.lease)

    def pull(self, image: str) -> str:
        """Returns the event's message."""
        if image in self.images:
            return f'Container image "{image}" already present on machine'
        self.images[image], self.status_due = randrange(10**7, 10**9), min(self.status_due, time.monotonic() + 30)
        seconds = f"{uniform(0.3, 20):.3f}s"
        return f'Successfully pulled image "{image}" in {seconds} ({seconds} including waiting). Image size: {self.images[image]} bytes.'

    def step(self) -> None:
        if time.monotonic() > self.lease_due:
            self.lease_due = time.monotonic() + 10
            self.api.patch(path_of(self.lease), {"spec": {"renewTime": now("microseconds")}})
        if time.monotonic() > self.status_due:
            self.status_due = time.monotonic() + 300
            largest = sorted(self.images.items(), key=lambda it: -it[1])[:50]
            self.api.patch(f"/api/v1/nodes/{self.name}/status", {"status": {
                "images": [{"names": [image_id(image), image], "sizeBytes": size} for image, size in largest],
                "conditions": [{"type": kind, "status": status, "reason": reason, "message": message, "lastHeartbeatTime": now(),
                                "lastTransitionTime": self.since} for kind, status, reason, message in NODE_CONDITIONS]}})


@dataclass
class Pod:
    """`stage` goes from new through creating, running and ready to finished."""

    manifest: Json
    node: Node
    stage: str = "new"
    due: float = 0
    times: dict[str, str] = field(default_factory=dict)
    container_ids: dict[str, str] = field(default_factory=dict)
    address: str = ""

    def container_status(self, container: Json, stage: str) -> Json:
        mounts = [{"name": it["name"], "mountPath": it["mountPath"]} | ({"readOnly": True, "recursiveReadOnly": "Disabled"} if it.get("readOnly") else {})
                  for it in container.get("volumeMounts", [])]
        status = {"name": container["name"], "image": container["image"], "imageID": "", "restartCount": 0, "volumeMounts": mounts,
                  "ready": stage == "ready", "started": stage in ("running", "ready")}
        if stage == "creating":
            return status | {"state": {"waiting": {"reason": "ContainerCreating"}}}
        identity = {"containerID": self.container_ids.setdefault(container["name"], f"containerd://{digits(64)}")}
        start = {"startedAt": self.times.setdefault("running", now())}
        end = {"exitCode": 0, "reason": "Completed", "finishedAt": self.times.get("finished", start["startedAt"])}
        return status | identity | {
            "state": {"terminated": start | end | identity} if stage == "finished" else {"running": start}, "imageID": image_id(container["image"]),
            "resources": container["resources"], "allocatedResources": container["resources"]["requests"]}

    def report(self, stage: str) -> None:
        self.stage, self.times[stage], spec = stage, now(), self.manifest["spec"]
        start, names = self.times.setdefault("creating", now()), " ".join(it["name"] for it in spec["containers"])
        why = {"ready": {"reason": None, "message": None}, "finished": {"reason": "PodCompleted", "message": None}}.get(
            stage, {"reason": "ContainersNotReady", "message": f"containers with unready status: [{names}]"})
        conditions = [{"type": "PodReadyToStartContainers", "status": str(stage in ("running", "ready")), "lastTransitionTime": self.times.get("running", start)},
                      {"type": "Initialized", "status": "True", "lastTransitionTime": start}]
        conditions += [{"type": it, "status": str(stage == "ready"), "lastTransitionTime": start if stage == "running" else now()} | why
                       for it in ["Ready", "ContainersReady"]]
        status = {"phase": {"creating": "Pending", "finished": "Succeeded"}.get(stage, "Running"), "startTime": start, "conditions": conditions,
                  "hostIP": self.node.address, "hostIPs": [{"ip": self.node.address}],
                  "containerStatuses": [self.container_status(it, stage) for it in spec["containers"]],
                  "initContainerStatuses": [self.container_status(it, stage if stage == "creating" else "finished") for it in spec.get("initContainers", [])]}
        if stage == "running":
            self.address = f"10.244.{self.node.number}.{randrange(2, 255)}"
            status |= {"podIP": self.address, "podIPs": [{"ip": self.address}]}
        self.node.api.patch(f"{path_of(self.manifest)}/status", {"status": status})

    def event(self, container: Json, reason: str, message: str) -> None:
        metadata = self.manifest["metadata"]
        subject = {it: metadata[it] for it in ["namespace", "name", "uid", "resourceVersion"]}
        self.node.api.send("POST", f"/api/v1/namespaces/{metadata['namespace']}/events", {
            "metadata": {"name": f"{metadata['name']}.{time.time_ns():x}"}, "reason": reason, "message": message, "count": 1,
            "involvedObject": subject | {"kind": "Pod", "apiVersion": "v1", "fieldPath": f"spec.containers{{{container['name']}}}"},
            "type": "Warning" if reason == "Unhealthy" else "Normal", "firstTimestamp": now(), "lastTimestamp": now(),
            "source": {"component": "kubelet", "host": self.node.name}, "reportingComponent": "kubelet", "reportingInstance": self.node.name})

    def step(self) -> None:
        if time.monotonic() < self.due:
            return
        spec, self.due = self.manifest["spec"], time.monotonic() + uniform(1, 6)
        if "deletionTimestamp" in self.manifest["metadata"]:
            if self.stage != "finished":
                for container in spec["containers"]:
                    self.event(container, "Killing", f"Stopping container {container['name']}")
                self.report("finished")
            self.node.api.send("DELETE", f"{path_of(self.manifest)}?gracePeriodSeconds=0")
        elif self.stage == "new":
            self.report("creating")
        elif self.stage == "creating":
            for container in spec.get("initContainers", []) + spec["containers"]:
                self.event(container, "Pulled", self.node.pull(container["image"]))
                self.event(container, "Created", f"Created container: {container['name']}")
                self.event(container, "Started", f"Started container {container['name']}")
            self.report("running")
        elif self.stage == "running" and chance(0.1):
            self.event(spec["containers"][0], "Unhealthy", f"Readiness probe failed: dial tcp {self.address}:8080: connect: connection refused")
        elif self.stage == "running":
            self.report("ready")
        elif self.stage == "ready" and spec["restartPolicy"] == "Never" and chance(0.3):
            self.report("finished")


class Kubelets:
    def __init__(self, api: Api, watcher: Api, count: int) -> None:
        self.nodes = {node.name: node for node in (Node(api, number) for number in range(count))}
        self.pods: dict[str, Pod] = {}
        threading.Thread(target=self.follow, args=[watcher], daemon=True).start()

    def follow(self, watcher: Api) -> None:
        for event in watcher.watch("/api/v1/pods"):
            manifest = event["object"]
            if event["type"] == "DELETED":
                self.pods.pop(manifest["metadata"]["uid"], None)
            elif node := self.nodes.get(manifest["spec"].get("nodeName")):
                self.pods.setdefault(manifest["metadata"]["uid"], Pod(manifest, node)).manifest = manifest

    def step(self) -> None:
        for part in [*self.nodes.values(), *self.pods.values()]:
            part.step()
