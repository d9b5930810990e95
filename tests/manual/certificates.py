"""Makes the certificates that a reader brings along."""

import subprocess
from pathlib import Path

from machine import Machine

REQUEST = ["req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]


def openssl(directory: Path, *arguments: str) -> None:
    done = subprocess.run(["openssl", *arguments], cwd=directory, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


class Authority:
    def __init__(self, directory: Path, name: str) -> None:
        self.directory = directory / name
        self.directory.mkdir()
        self.certificate = self.directory / "ca.pem"
        openssl(self.directory, *REQUEST, "-x509", "-subj", f"/CN={name}", "-keyout", "ca.key", "-out", "ca.pem")

    def issue(self, machine: Machine, path: str, usage: str) -> None:
        """Writes PATH.pem and PATH.key on the machine."""
        target = machine.path(path)
        target.parent.mkdir(exist_ok=True)
        # Connections to any loopback address come from 127.0.0.1.
        extensions = f"subjectAltName=IP:{machine.address},IP:127.0.0.1\nextendedKeyUsage={usage}\n"
        (self.directory / "extensions").write_text(extensions)
        openssl(self.directory, *REQUEST, "-subj", f"/CN={target.name}", "-keyout", f"{target}.key", "-out", "request")
        signing = ["-CA", "ca.pem", "-CAkey", "ca.key", "-CAcreateserial", "-extfile", "extensions"]
        openssl(self.directory, "x509", "-req", "-in", "request", *signing, "-out", f"{target}.pem")
