"""Three members of Etched or etcd whose users have certificates."""

from pathlib import Path

from lib.commands import run
from lib.members import Member, Site, form_cluster, free_port

from client import Client


class Cluster(Site):
    def __init__(self) -> None:
        super().__init__()
        self.members: list[Member] = []
        self.authority = self.folder / "ca.pem"
        self.openssl("ca", "-addext", "basicConstraints=critical,CA:true")

    def openssl(self, name: str, *more: str) -> None:
        """The group makes every user an administrator of Kubernetes, and means nothing to the members."""
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
        subject = ["-subj", f"/O=system:masters/CN={name}", "-out", f"{name}.pem"]
        run("openssl", "req", "-x509", "-config", "/dev/null", *key, *subject, *more, cwd=self.folder)

    def certificate(self, name: str) -> tuple[Path, Path]:
        """The certificate and the key of a user or a server."""
        if not (self.folder / f"{name}.pem").exists():
            self.openssl(name, "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "subjectAltName=IP:127.0.0.1")
        return self.folder / f"{name}.pem", self.folder / f"{name}.key"

    def credentials(self, user: str) -> list[str]:
        certificate, key = self.certificate(user)
        return [f"--cacert={self.authority}", f"--cert={certificate}", f"--key={key}"]

    def client(self, user: str) -> Client:
        return Client.of(self.members, *self.credentials(user))

    def start(self, program: Path, *flags: str) -> Client:
        """Enables authentication, and returns root's client."""
        certificate, key = self.certificate("member")
        tls = [f"--cert-file={certificate}", f"--key-file={key}", f"--trusted-ca-file={self.authority}", "--client-cert-auth"]
        self.members = form_cluster([
            Member(self, [program], name, [*tls, *flags], "https://127.0.0.1", f"http://127.0.0.1:{free_port()}") for name in "abc"
        ])
        for member in [member.start() for member in self.members]:
            member.ready()
        root = self.client("root")
        for command in ["user add root --no-password", "role add root", "user grant-role root root", "auth enable"]:
            root.etcdctl(command)
        return root

    def add_tenant(self, name: str) -> Client:
        """Its prefix is /NAME/."""
        for command in [f"user add {name} --no-password", f"role add {name}", f"user grant-role {name} {name}",
                        f"role grant-permission {name} readwrite /{name}/ --prefix"]:
            self.client("root").etcdctl(command)
        return self.client(name)
