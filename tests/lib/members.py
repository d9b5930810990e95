"""Starts members and clusters of Etched or etcd."""

import contextlib
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import TypeVar

from .commands import PATIENCE_SECONDS, eventually
from .gateway import Gateway, fetch

# Below the ports that the system gives to clients, so that none is taken while its member restarts.
PORTS = random.sample(range(10000, 30000), 20000)

Self = TypeVar("Self")


def free_port() -> int:
    while True:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port := PORTS.pop())):
            return port


class Site:
    """A scratch directory, and processes that end with the `with` block. The directory stays after a failure."""

    def __init__(self) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="etched-test-"))
        self.processes: list[subprocess.Popen[bytes]] = []

    def spawn(self, name: str, *command: str | Path, **variables: str) -> subprocess.Popen[bytes]:
        with open(self.folder / f"{name}.log", "ab") as log:
            self.processes.append(subprocess.Popen(command, cwd=self.folder, env=os.environ | variables,
                                                   stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        return self.processes[-1]

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        for process in reversed(self.processes):
            process.kill()
            process.wait()
        if failure:
            print(f"the logs and the data are in {self.folder}", file=sys.stderr)
        else:
            shutil.rmtree(self.folder)


class Member(Gateway):
    """Its data directory has its name. Paths are relative to the site, so they mean the same in an emulator."""

    process: subprocess.Popen[bytes]

    def __init__(self, site: Site, command: Sequence[str | Path], name: str = "default", flags: Sequence[str] = (),
                 origin: str = "http://127.0.0.1", peer_url: str = "") -> None:
        self.site, self.command, self.name, self.flags = site, command, name, list(flags)
        self.port, self.peer_url, self.cluster = free_port(), peer_url or f"{origin}:{free_port()}", [self]
        super().__init__(f"{origin}:{self.port}")
        # Health and metrics are read without TLS.
        self.metrics_url = self.url if origin.startswith("http:") else f"http://127.0.0.1:{free_port()}"

    @property
    def identity(self) -> list[str]:
        """The flags that a restore needs, too."""
        cluster = ",".join(f"{it.name}={it.peer_url}" for it in self.cluster)
        return [f"--name={self.name}", f"--initial-advertise-peer-urls={self.peer_url}", f"--initial-cluster={cluster}"]

    def start(self, *flags: str, **variables: str) -> "Member":
        """The member's name, directory and URLs override `self.flags`, and `flags` override both."""
        own = [*self.identity, f"--data-dir={self.name}", f"--listen-peer-urls={self.peer_url}"]
        own += [f"--{kind}-client-urls={self.url}" for kind in ["listen", "advertise"]]
        own += [f"--listen-metrics-urls={self.metrics_url}"] * (self.metrics_url != self.url)
        self.process = self.site.spawn(self.name, *self.command, *self.flags, *own, *flags, **variables)
        return self

    def replace_etcd(self, program: Path) -> "Member":
        """Restarts this member of etcd as `program`, which runs that etcd until all members are replaced."""
        self.stop()
        folder, self.command = Path(self.command[0]).parent, [program]
        return self.start("--take-over-etcd", PATH=str(folder)).ready()

    def taken_over(self) -> "Member":
        eventually(f"the takeover of {self.name}", lambda: b"\netched_" in fetch(self.metrics_url + "/metrics").read())
        return self.ready()

    def ready(self, probe: str = "/health") -> "Member":
        eventually(f"member {self.name}", lambda: self.process.poll() is not None or fetch(self.metrics_url + probe))
        assert self.process.poll() is None, f"member {self.name} exited with {self.process.returncode}"
        return self

    def stop(self, how: signal.Signals = signal.SIGTERM) -> int:
        self.process.send_signal(how)
        return self.process.wait(PATIENCE_SECONDS)

    def metric(self, name: str) -> float:
        return float(fetch(f"{self.metrics_url}/metrics").read().decode().split(f"\n{name} ")[1].split()[0])

    def __enter__(self) -> "Member":
        return self.ready()

    def __exit__(self, *_: object) -> None:
        self.stop()


def form_cluster(members: list[Member]) -> list[Member]:
    for member in members:
        member.cluster = members
    return members
