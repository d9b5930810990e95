"""Puts a build of the server through everything that depends on its platform: files, locks, sockets and signals.

Usage: python3 tests/install/cluster.py [EMULATOR] BINARY
"""

import json
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

from harness import PATIENCE_SECONDS, ROOT, contents, eventually, fetch, free_ports, passed, put, run


@dataclass
class Member:
    """Its paths are relative to `work`, so they mean the same in an emulator."""

    command: list[str]
    work: Path
    name: str
    flags: list[str] = field(default_factory=list)
    ports: list[int] = field(default_factory=lambda: free_ports(2))
    process: subprocess.Popen[bytes] | None = None

    @property
    def port(self) -> int:
        return self.ports[0]

    @property
    def peer_url(self) -> str:
        return f"https://localhost:{self.ports[1]}"

    @property
    def identity(self) -> list[str]:
        return [f"--name={self.name}", f"--data-dir={self.name}", f"--initial-advertise-peer-urls={self.peer_url}"]

    def start(self, *flags: str) -> "Member":
        listen = [f"--listen-client-urls=http://127.0.0.1:{self.port}", f"--listen-peer-urls={self.peer_url}"]
        listen += [f"--advertise-client-urls=http://localhost:{self.port}", "--peer-auto-tls"]
        with open(self.work / f"{self.name}.log", "ab") as log:
            command = [*self.command, *self.identity, *listen, *self.flags, *flags]
            self.process = subprocess.Popen(command, cwd=self.work, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        return self

    def stop(self, how: signal.Signals) -> int:
        assert self.process
        self.process.send_signal(how)
        return self.process.wait(PATIENCE_SECONDS)

    def metric(self, name: str) -> float:
        found = re.search(rf"^{name} (\S+)$", fetch(self.port, "/metrics").decode(), re.MULTILINE)
        assert found, f"{name} is missing"
        return float(found[1])

    def id(self) -> str:
        return json.loads(fetch(self.port, "/v3/maintenance/status", {}))["header"]["member_id"]


@dataclass
class Site:
    command: list[str]
    work: Path
    members: list[Member] = field(default_factory=list)
    written: dict[str, str] = field(default_factory=dict)

    def member(self, name: str) -> Member:
        self.members.append(Member(self.command, self.work, name))
        return self.members[-1]

    def write(self, member: Member, count: int) -> None:
        for _ in range(count):
            key = f"key-{len(self.written)}"
            self.written[key] = key * 100
            put(member.port, key, self.written[key])

    def check(self, *members: Member) -> None:
        for member in members:
            assert contents(member.port) == self.written, f"{member.name} has other data"

    @property
    def backup_url(self) -> str:
        # Wine shows the machine's root as drive Z.
        return f"file://{'/Z:' if self.command[-1].endswith('.exe') else ''}{self.work}/backup"


def replicate(site: Site) -> list[Member]:
    a, b, c = members = [site.member(name) for name in "abc"]
    (site.work / "backup").mkdir()
    for member in members:
        member.flags = ["--initial-cluster=" + ",".join(f"{it.name}={it.peer_url}" for it in members)]
        member.flags += ["--snapshot-count=10", "--snapshot-catchup-entries=5", "--replace-lost-member"]
        member.flags += [f"--backup-url={site.backup_url}", "--connection-threads=2"]
    a.flags.append("--trace-file=a.trace")
    for member in members:
        member.start()
    site.write(a, 20)
    site.check(a, b, c)
    passed("three members replicate over TLS, and find each other by name")

    resident, cpu, start = (a.metric(f"process_{it}") for it in ["resident_memory_bytes", "cpu_seconds_total", "start_time_seconds"])
    # QEMU shows its guest a /proc/self/stat of zeros.
    assert "qemu" in site.command[0] or resident > 1 << 20 and cpu > 0 and abs(start - time.time()) < 3600
    assert (site.work / "a.trace").read_bytes().strip(b"\0")
    passed("the process has metrics and writes its trace")

    other = [f"--listen-{kind}-urls=http://127.0.0.1:{port}" for kind, port in zip(["client", "peer"], free_ports(2))]
    other.append("--advertise-client-urls=http://localhost:1")
    assert "in use" in run(*site.command, *other, "--data-dir=a", cwd=site.work, code=1)
    taken = f"--listen-client-urls=http://127.0.0.1:{a.port}"
    assert str(a.port) in run(*site.command, *other, taken, "--data-dir=other", cwd=site.work, code=1)
    passed("a second process gets neither the data directory nor the port")
    return members


def recover(site: Site, a: Member, b: Member, c: Member) -> None:
    c.stop(signal.SIGKILL)
    site.write(b, 60)
    site.check(c.start())
    passed("a killed member catches up")

    for member in [a, b, c]:
        fetch(member.port, "/v3/maintenance/defragment", {})
        site.write(member, 3)
    for member in [a, b, c]:
        member.stop(signal.SIGKILL)
    site.check(a.start(), b.start(), c.start())
    passed("no write is lost when all members are killed after a defragmentation")

    lost = c.id()
    assert c.stop(signal.SIGINT) == 0
    shutil.rmtree(site.work / "c")
    c.start()
    if "qemu" in site.command[0] and not Path("/proc/sys/fs/binfmt_misc/qemu-aarch64").exists():
        # The kernel cannot exec the binary, so the member asks to be restarted.
        assert c.process and c.process.wait(PATIENCE_SECONDS) == 1
        c.start()
    site.check(c)
    assert c.id() != lost
    passed("a member stops gracefully, and is replaced after it has lost its data")


def restore(site: Site) -> None:
    def restored() -> Member:
        member = site.member(f"restored-{len(site.members)}")
        cluster = f"--initial-cluster={member.name}={member.peer_url}"
        run(*site.command, "util", "backup", "restore", site.backup_url, *member.identity, cluster, cwd=site.work)
        return member.start()

    # The last upload may still be under way.
    eventually("a complete backup", lambda: contents(restored().port) == site.written)
    passed("a continuous backup restores all data")

    run("tar", "xzf", ROOT / "tests/runbooks/etcd-3.7.tar.gz", "single", cwd=site.work)
    assert contents(site.member("single").start().port) == {"key": "saved"}
    passed("a data directory of etcd is taken over")


def exercise(command: list[str]) -> None:
    """`command` runs the server. The work directory stays after a failure."""
    site = Site(command, Path(tempfile.mkdtemp(prefix="etched-install-")))
    try:
        recover(site, *replicate(site))
        restore(site)
    except BaseException:
        print(f"logs and data: {site.work}", file=sys.stderr)
        raise
    finally:
        for member in site.members:
            if member.process:
                member.stop(signal.SIGKILL)
    shutil.rmtree(site.work)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    exercise([*sys.argv[1:-1], str(Path(sys.argv[-1]).resolve())])
