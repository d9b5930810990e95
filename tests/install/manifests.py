"""The Kubernetes manifests, validated by a kube-apiserver that stores its data in Etched."""

import json
import signal
import subprocess
from pathlib import Path
from typing import Any

from cluster import Member
from harness import ROOT, eventually, free_ports, passed, run


def validate(binary: Path, work: Path) -> dict[str, Any]:
    """Returns the StatefulSet with the API server's defaults."""
    member, (port,) = Member([str(binary)], work, "kubernetes"), free_ports(1)
    member.start()
    run("openssl", "genrsa", "-out", "key.pem", cwd=work)
    (work / "tokens.csv").write_text("token,admin,1,system:masters\n")
    flags = [f"--etcd-servers=http://127.0.0.1:{member.port}", f"--secure-port={port}", "--bind-address=127.0.0.1"]
    flags += ["--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--cert-dir=.", "--token-auth-file=tokens.csv"]
    flags += ["--service-account-issuer=test", "--service-account-key-file=key.pem", "--service-account-signing-key-file=key.pem"]
    flags += ["--service-cluster-ip-range=10.96.0.0/24", "--disable-admission-plugins=ServiceAccount"]
    with open(work / "kube-apiserver.log", "wb") as log:
        server = subprocess.Popen(["kube-apiserver", *flags], cwd=work, stdout=log, stderr=log)

    def kubectl(*arguments: str, text: str | None = None) -> str:
        access = [f"--server=https://127.0.0.1:{port}", "--token=token", "--insecure-skip-tls-verify"]
        return run("kubectl", *access, "--kubeconfig=/dev/null", f"--cache-dir={work}/cache", *arguments, text=text)

    def apply(name: str, *arguments: str) -> None:
        text = (ROOT / "deploy" / name).read_text().replace("REGISTRY", "localhost")
        kubectl("apply", "--validate=strict", *arguments, "--filename=-", text=text)

    try:
        eventually("kube-apiserver", lambda: kubectl("get", "--raw=/readyz") and kubectl("get", "namespace", "default"))
        apply("static-pod.yaml")
        apply("campaign.yaml")
        kubectl("label", "namespace", "default", "pod-security.kubernetes.io/warn=restricted")
        apply("statefulset.yaml", "--warnings-as-errors")
        passed("kube-apiserver accepts the manifests, and the StatefulSet meets the restricted pod security standard")
        return json.loads(kubectl("get", "statefulset", "etched", "--output=json"))
    finally:
        server.kill()
        member.stop(signal.SIGKILL)
