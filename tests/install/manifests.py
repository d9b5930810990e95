"""The Kubernetes manifests, validated by a kube-apiserver that stores its data in Etched."""

from pathlib import Path

from lib.commands import ROOT, eventually, passed, run
from lib.members import Member, Site, free_port


def validate(binary: Path, site: Site) -> None:
    member, port, work = Member(site, [binary]).start(), free_port(), site.folder
    run("openssl", "genrsa", "-out", "key.pem", cwd=work)
    (work / "tokens.csv").write_text("token,admin,1,system:masters\n")
    flags = [f"--etcd-servers={member.url}", f"--secure-port={port}", "--bind-address=127.0.0.1"]
    flags += ["--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--cert-dir=.", "--token-auth-file=tokens.csv"]
    flags += ["--service-account-issuer=test", "--service-account-key-file=key.pem", "--service-account-signing-key-file=key.pem"]
    flags += ["--service-cluster-ip-range=10.96.0.0/24", "--disable-admission-plugins=ServiceAccount"]
    site.spawn("kube-apiserver", "kube-apiserver", *flags)

    def kubectl(*arguments: str, text: str | None = None) -> str:
        access = [f"--server=https://127.0.0.1:{port}", "--token=token", "--insecure-skip-tls-verify"]
        return run("kubectl", *access, "--kubeconfig=/dev/null", f"--cache-dir={work}/cache", *arguments, text=text)

    def apply(name: str, *arguments: str) -> None:
        text = (ROOT / "deploy" / name).read_text().replace("REGISTRY", "localhost")
        kubectl("apply", "--validate=strict", *arguments, "--filename=-", text=text)

    eventually("kube-apiserver", lambda: kubectl("get", "--raw=/readyz") and kubectl("get", "namespace", "default"))
    apply("campaign.yaml")
    kubectl("label", "namespace", "default", "pod-security.kubernetes.io/warn=restricted")
    apply("statefulset.yaml", "--warnings-as-errors")
    passed("kube-apiserver accepts the manifests, and the StatefulSet meets the restricted pod security standard")
