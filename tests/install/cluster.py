"""Puts a build of the server through everything that depends on its platform: files, locks, sockets and signals.

Usage: python3 tests/install/cluster.py [EMULATOR] BINARY
"""

import shutil
import signal
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))
from lib.commands import PATIENCE_SECONDS, ROOT, eventually, passed, run
from lib.members import Member, Site, form_cluster, free_port


class Installation(Site):
    def __init__(self, command: list[str]) -> None:
        super().__init__()
        self.command = command
        self.written: dict[str, str] = {}

    def member(self, name: str) -> Member:
        return Member(self, self.command, name, ["--peer-auto-tls"], peer_url=f"https://localhost:{free_port()}")

    def write(self, member: Member, count: int) -> None:
        for _ in range(count):
            key = f"key-{len(self.written)}"
            self.written[key] = key * 100
            eventually(f"the put of {key}", lambda: member.put(key, self.written[key]))

    def check(self, *members: Member) -> None:
        for member in members:
            assert member.contents() == self.written, f"{member.name} has other data"

    @property
    def backup_url(self) -> str:
        # Wine shows the machine's root as drive Z.
        return f"file://{'/Z:' if self.command[-1].endswith('.exe') else ''}{self.folder}/backup"


def replicate(site: Installation) -> list[Member]:
    a, b, c = members = form_cluster([site.member(name) for name in "abc"])
    (site.folder / "backup").mkdir()
    for member in members:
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
    assert (site.folder / "a.trace").read_bytes().strip(b"\0")
    passed("the process has metrics and writes its trace")

    other = [f"--listen-{kind}-urls=http://127.0.0.1:{free_port()}" for kind in ["client", "peer"]]
    other.append("--advertise-client-urls=http://localhost:1")
    assert "in use" in run(*site.command, *other, "--data-dir=a", cwd=site.folder, code=1)
    taken = f"--listen-client-urls=http://127.0.0.1:{a.port}"
    assert str(a.port) in run(*site.command, *other, taken, "--data-dir=other", cwd=site.folder, code=1)
    passed("a second process gets neither the data directory nor the port")
    return members


def recover(site: Installation, a: Member, b: Member, c: Member) -> None:
    c.stop(signal.SIGKILL)
    site.write(b, 60)
    site.check(c.start())
    passed("a killed member catches up")

    for member in [a, b, c]:
        member.call("maintenance/defragment")
        site.write(member, 3)
    for member in [a, b, c]:
        member.stop(signal.SIGKILL)
    site.check(a.start(), b.start(), c.start())
    passed("no write is lost when all members are killed after a defragmentation")

    lost = c.call("maintenance/status")["header"]["member_id"]
    assert c.stop(signal.SIGINT) == 0
    shutil.rmtree(site.folder / "c")
    c.start()
    if "qemu" in site.command[0] and not Path("/proc/sys/fs/binfmt_misc/qemu-aarch64").exists():
        # The kernel cannot exec the binary, so the member asks to be restarted.
        assert c.process.wait(PATIENCE_SECONDS) == 1
        c.start()
    site.check(c)
    assert c.call("maintenance/status")["header"]["member_id"] != lost
    passed("a member stops gracefully, and is replaced after it has lost its data")


def restore(site: Installation) -> None:
    def restored() -> Member:
        member = site.member(f"restored-{len(site.processes)}")
        directory = f"--data-dir={member.name}"
        run(*site.command, "util", "backup", "restore", site.backup_url, *member.identity, directory, cwd=site.folder)
        return member.start()

    # The last upload may still be under way.
    eventually("a complete backup", lambda: restored().contents() == site.written)
    passed("a continuous backup restores all data")

    run("tar", "xzf", ROOT / "tests/runbooks/etcd-3.7.tar.gz", "single", cwd=site.folder)
    assert site.member("single").start().contents() == {"key": "saved"}
    passed("a data directory of etcd is taken over")


def exercise(command: list[str]) -> None:
    """`command` runs the server. The work directory stays after a failure."""
    with Installation(command) as site:
        recover(site, *replicate(site))
        restore(site)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    exercise([*sys.argv[1:-1], str(Path(sys.argv[-1]).resolve())])
