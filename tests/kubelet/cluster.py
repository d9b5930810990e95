"""Makes a Kubernetes cluster of nodes with kubeadm. Every node is in the control plane, and takes pods."""

import json
import re
from pathlib import Path

from lib import programs
from lib.commands import eventually
from lib.gateway import Json

from .archives import Image
from .lab import Node

KUBEADM = "kubeadm.k8s.io/v1beta4"
# A node has neither the kernel's configuration nor a registry.
REGISTRATION = {"taints": [], "imagePullPolicy": "Never", "ignorePreflightErrors": ["SystemVerification"]}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "cgroupDriver": "cgroupfs",
    "cgroupRoot": "/pods",
    "featureGates": {"KubeletInUserNamespace": True},
    "oomScoreAdj": 0,
    "failSwapOn": False,
    "makeIPTablesUtilChains": False,
    # The disk is the machine's, and an image that is collected cannot be pulled again.
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%", "nodefs.inodesFree": "0%"},
}
PROXY = {
    "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
    "kind": "KubeProxyConfiguration",
    "clientConnection": {"kubeconfig": "/etc/kubernetes/admin.conf"},
    "mode": "nftables",
    "clusterCIDR": "10.244.0.0/16",
    "oomScoreAdj": 0,
    "featureGates": {"KubeletInUserNamespace": True},
    # These would be written to /proc/sys.
    "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
}


def write_documents(node: Node, path: str, *documents: Json) -> str:
    """Writes YAML with a line for each top-level key."""
    texts = ("".join(f"{key}: {json.dumps(value)}\n" for key, value in it.items()) for it in documents)
    node.path(path).write_text("---\n".join(texts))
    return path


def configure(node: Node, etcd: Json) -> str:
    """Writes the file for `kubeadm init`, in which `etcd` is etcd.local. Returns its path in the node."""
    first = {"apiVersion": KUBEADM, "kind": "InitConfiguration", "nodeRegistration": REGISTRATION}
    first["localAPIEndpoint"] = {"advertiseAddress": node.address}
    settings = {
        "apiVersion": KUBEADM,
        "kind": "ClusterConfiguration",
        "kubernetesVersion": f"v{programs.KUBERNETES_RELEASE}",
        "imageRepository": "localhost",
        "controlPlaneEndpoint": f"{node.address}:6443",
        # Its pod is privileged, and would get a writable /proc/sys. start_services runs it as a process.
        "proxy": {"disabled": True},
        "etcd": {"local": etcd},
    }
    return write_documents(node, "/tmp/kubeadm.yaml", first, settings, KUBELET)


def image_settings(etcd: Image) -> Json:
    return {"imageRepository": etcd.repository.removesuffix("/etcd"), "imageTag": etcd.tag}


def init(node: Node, etcd: Image) -> None:
    """The node must have archives.kubernetes() and `etcd`."""
    node.run("kubeadm", "init", "--config", configure(node, image_settings(etcd)), seconds=600)
    finish_init(node)


def finish_init(node: Node) -> None:
    """CoreDNS cannot run before start_services."""
    node.kubectl("--namespace=kube-system", "scale", "deployment/coredns", "--replicas=0")
    wait_until_ready(node)


def join(node: Node, first: Node) -> None:
    key = first.run("kubeadm", "init", "phase", "upload-certs", "--upload-certs", "--config=/tmp/kubeadm.yaml").split()[-1]
    token = first.run("kubeadm", "token", "create").strip()
    discovery = {"apiServerEndpoint": f"{first.address}:6443", "token": token, "unsafeSkipCAVerification": True}
    settings = {"apiVersion": KUBEADM, "kind": "JoinConfiguration", "nodeRegistration": REGISTRATION}
    settings["discovery"] = {"bootstrapToken": discovery}
    settings["controlPlane"] = {"localAPIEndpoint": {"advertiseAddress": node.address}, "certificateKey": key}
    node.run("kubeadm", "join", "--config", write_documents(node, "/tmp/join.yaml", settings), seconds=600)
    wait_until_ready(node)


def wait_until_ready(node: Node) -> None:
    eventually(f"{node.name} to be ready", lambda: node.kubectl("wait", "--for=condition=Ready", f"node/{node.name}"), 300)


def start_services(*nodes: Node) -> None:
    """Starts kube-proxy on each node, and CoreDNS."""
    for node in nodes:
        node.spawn("kube-proxy", "kube-proxy", "--config", write_documents(node, "/tmp/proxy.yaml", PROXY))
    system, kubectl = "--namespace=kube-system", nodes[0].kubectl
    settings = json.loads(kubectl(system, "get", "configmap/coredns", "--output=json"))
    # kubeadm turns the cache off for the cluster's names, with options that this CoreDNS lacks.
    settings["data"]["Corefile"] = re.sub(r"cache 30 \{[^}]*\}", "", settings["data"]["Corefile"])
    kubectl("replace", "--filename=-", text=json.dumps(settings))
    kubectl(system, "scale", "deployment/coredns", "--replicas=1")
    kubectl(system, "rollout", "status", "deployment/coredns")


def add_volume(node: Node, name: str, claim: str = "", namespace: str = "default") -> Path:
    """Makes an empty local volume, reserved for `claim` if one is given. Returns its directory, as node.path does."""
    folder = f"/var/lib/volumes/{name}"
    node.path(folder).mkdir(parents=True)
    on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node.name]}
    spec: Json = {"capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"], "local": {"path": folder}}
    spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}}
    if claim:
        spec["claimRef"] = {"namespace": namespace, "name": claim}
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
    node.kubectl("create", "--filename=-", text=json.dumps(volume))
    return node.path(folder)
