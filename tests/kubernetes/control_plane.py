"""A Kubernetes control plane on three members, and a client of it."""

import functools
import json
import os
import re
import shutil
import sys
import threading
import time

from lib.commands import eventually, run
from lib.gateway import fetch
from lib.members import Member, form_cluster, free_port

os.environ["ETCD_VALUE_CACHE_BYTES"] = "1000000"
PROGRAMS = ["kubeadm", "kube-apiserver", "kube-controller-manager", "kubectl"]
SOURCES = "https://dl.k8s.io, or micromamba create -p DIR -c conda-forge kubernetes-server kubernetes-client"
# The address for which kubeadm writes its files. Nothing is sent to it.
NODE = "10.0.0.1"
MEMBERS = {"a": "127.0.0.11", "b": "127.0.0.12", "c": "127.0.0.13"}
CONFIGURATION = """
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: {node}, bindPort: {port}}}
nodeRegistration: {{name: node, criSocket: "unix://{folder}/unused.sock"}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: {version}
certificatesDir: {folder}/pki
apiServer: {{certSANs: [127.0.0.1]}}
etcd: {{local: {{dataDir: {folder}/data, serverCertSANs: {members}, peerCertSANs: {members}}}}}
"""
CUSTOM_RESOURCE = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "ships.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "ships", "singular": "ship", "kind": "Ship"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {
            "type": "object", "x-kubernetes-preserve-unknown-fields": True}}}],
    },
}
POD = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
DEPLOYMENT = {"replicas": 3, "selector": {"matchLabels": {"app": "web"}}, "template": POD}

wait_for = functools.partial(eventually, seconds=300)


class Cluster:
    """The programs of a control plane, with the flags of kubeadm."""

    def __init__(self, program, site):
        self.site = site
        self.folder = folder = site.folder
        self.port, self.proxy_port = free_port(), free_port()
        version = run("kubeadm", "version", "-o", "short")
        text = CONFIGURATION.format(node=NODE, port=self.port, folder=folder, version=version.strip(),
                                    members=json.dumps(list(MEMBERS.values())))
        (folder / "kubeadm.yaml").write_text(text)
        self.kubeadm("certs", "all")
        for name in ["super-admin", "controller-manager"]:
            self.kubeadm("kubeconfig", name, f"--kubeconfig-dir={folder}")
            file = folder / f"{name}.conf"
            file.write_text(file.read_text().replace(NODE, "127.0.0.1"))
        self.kubeadm("etcd", "local", "--dry-run")
        self.kubeadm("control-plane", "all", "--dry-run")
        self.members = form_cluster([Member(site, [program], name, self.flags("etcd"), f"https://{address}")
                                     for name, address in MEMBERS.items()])

    def kubeadm(self, *phase):
        command = ["kubeadm", "init", "phase", *phase, f"--config={self.folder}/kubeadm.yaml"]
        # With --dry-run the manifests are written to this folder.
        run(*command, KUBEADM_INIT_DRYRUN_DIR=str(self.folder))

    def flags(self, manifest):
        text = (self.folder / f"{manifest}.yaml").read_text()
        return re.findall(r"^    - (--.*)$", text.replace("/etc/kubernetes/", f"{self.folder}/"), re.MULTILINE)

    def leader(self):
        return next(member for member in self.members if member.metric("etcd_server_is_leader"))

    def start_kubernetes(self, compaction_interval: str = "30s"):
        servers = ",".join(member.url for member in self.members)
        flags = [flag.replace("https://127.0.0.1:2379", servers) for flag in self.flags("kube-apiserver")]
        flags += ["--bind-address=127.0.0.1", f"--etcd-compaction-interval={compaction_interval}"]
        self.apiserver = self.site.spawn("kube-apiserver", "kube-apiserver", *flags)
        self.site.spawn("kubectl", "kubectl", "--kubeconfig=super-admin.conf", "proxy", f"--port={self.proxy_port}")
        wait_for("kube-apiserver", lambda: self.open("/readyz"))
        manager = "kube-controller-manager"
        self.site.spawn(manager, manager, *self.flags(manager), f"--secure-port={free_port()}")

    def open(self, path, method="GET", body=None):
        return fetch(f"http://127.0.0.1:{self.proxy_port}{path}", body or None, method, seconds=120)

    def call(self, path, method="GET", **body):
        return json.load(self.open(path, method, body))

    def metric(self, name):
        """The sum of a metric of the apiserver."""
        lines = self.open("/metrics").read().decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if re.match(name + r"[ {]", line))


class Client:
    """Changes one object again and again, lists it, and watches it."""

    PATH = "/api/v1/namespaces/test/configmaps"

    def __init__(self, cluster):
        self.cluster = cluster
        self.written, self.watched, self.failures, self.slowest = [], [], [], 0
        self.is_stopping = False
        created = cluster.call(self.PATH, "POST", metadata={"name": "counter"}, data={"count": "0"})
        version = created["metadata"]["resourceVersion"]
        self.events = cluster.open(f"{self.PATH}?watch=1&resourceVersion={version}")
        self.threads = [threading.Thread(target=run, daemon=True) for run in [self.write, self.watch]]
        for thread in self.threads:
            thread.start()

    def write(self):
        count = 0
        while not self.is_stopping:
            count += 1
            start = time.monotonic()
            try:
                changed = self.cluster.call(f"{self.PATH}/counter", "PUT", metadata={"name": "counter"},
                                            data={"count": str(count)})
                self.written.append(changed["metadata"]["resourceVersion"])
                listed = self.cluster.call(self.PATH)["items"]
                if str(count) not in [item["data"].get("count") for item in listed]:
                    self.failures.append(f"a list lacks change {count}")
            except (ValueError, OSError) as error:
                self.failures.append(str(error))
            self.slowest = max(self.slowest, time.monotonic() - start)

    def watch(self):
        for line in self.events:
            event = json.loads(line)
            if event["object"]["metadata"].get("name") == "counter":
                self.watched.append(event["object"]["metadata"]["resourceVersion"])

    def stop(self):
        self.is_stopping = True
        self.threads[0].join()
        wait_for(f"the watch of {len(self.written)} changes", lambda: len(self.watched) >= len(self.written), seconds=10)


def create_objects(cluster):
    cluster.call("/api/v1/namespaces", "POST", metadata={"name": "test"})
    cluster.call("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "POST", **CUSTOM_RESOURCE)
    ships = "/apis/example.com/v1/namespaces/test/ships"
    wait_for("the new kind of resource", lambda: cluster.open(ships))
    cluster.call(ships, "POST", apiVersion="example.com/v1", kind="Ship", metadata={"name": "one"}, length=12)
    for number in range(100):
        cluster.call("/api/v1/namespaces/test/secrets", "POST", metadata={"name": f"s{number}"}, stringData={"a": "b"})
    cluster.call("/apis/apps/v1/namespaces/test/deployments", "POST", metadata={"name": "web"}, spec=DEPLOYMENT)
    pods = "/api/v1/namespaces/test/pods"
    wait_for("the pods of a deployment", lambda: len(cluster.call(pods)["items"]) == 3)


def require_programs() -> None:
    missing = [program for program in PROGRAMS if not shutil.which(program)]
    if missing:
        sys.exit(f"not on the PATH: {', '.join(missing)}. They come from {SOURCES}")
