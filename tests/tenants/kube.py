"""A real kube-apiserver that is one tenant of a cluster."""

import contextlib
import json
import os
from pathlib import Path

from lib.commands import eventually, run
from lib.members import free_port

from client import Client
from cluster import Cluster


def allow_compaction(root: Client, users: list[str]) -> None:
    """As in docs/operate/tenants.md. Whatever their prefixes, all kube-apiservers agree on compactions in one key."""
    root.etcdctl("role add etched:compact")
    for user in users:
        root.etcdctl(f"role grant-permission {user} readwrite compact_rev_key")
        root.etcdctl(f"user grant-role {user} etched:compact")


class Apiserver:
    """It logs in as the user NAME, and has the prefix /NAME/."""

    def __init__(self, cluster: Cluster, name: str, *flags: str) -> None:
        port, (certificate, key) = free_port(), cluster.certificate(name)
        url, self.name, self.config = f"https://127.0.0.1:{port}", name, cluster.folder / f"{name}.kubeconfig"
        self.admin = Client([f"--endpoints={url}", *cluster.credentials("admin")])
        user = dict(zip(["client-certificate", "client-key"], map(str, cluster.certificate("admin"))))
        self.config.write_text(json.dumps({
            "clusters": [{"name": name, "cluster": {"server": url, "certificate-authority": str(cluster.authority)}}],
            "users": [{"name": "admin", "user": user}],
            "contexts": [{"name": name, "context": {"cluster": name, "user": "admin"}}],
            "current-context": name,
        }))
        self.process = cluster.spawn(
            f"apiserver-{name}", "kube-apiserver", *flags,
            f"--etcd-servers={','.join(it.url for it in cluster.members)}", f"--etcd-prefix=/{name}",
            f"--etcd-cafile={cluster.authority}", f"--etcd-certfile={certificate}", f"--etcd-keyfile={key}",
            f"--client-ca-file={cluster.authority}", f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}",
            f"--service-account-issuer={url}", f"--service-account-key-file={certificate}",
            f"--service-account-signing-key-file={key}",
            "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", f"--secure-port={port}",
            "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24", "--authorization-mode=RBAC")

    def kubectl_command(self, command: str) -> list[str | Path]:
        return ["kubectl", f"--kubeconfig={self.config}", f"--cache-dir={self.config}.cache", *command.split()]

    def kubectl(self, command: str, text: str | None = None) -> str:
        return run(*self.kubectl_command(command), text=text)

    def ready(self) -> Apiserver:
        eventually(f"the apiserver {self.name}", lambda: self.process.poll() is not None or self.kubectl("get --raw /readyz"), 300, 1)
        assert self.process.poll() is None, f"the apiserver {self.name} exited with {self.process.returncode}"
        return self

    def lower_priority(self, by: int) -> None:
        for thread in Path(f"/proc/{self.process.pid}/task").iterdir():
            with contextlib.suppress(ProcessLookupError):
                os.setpriority(os.PRIO_PROCESS, int(thread.name), os.nice(0) + by)
