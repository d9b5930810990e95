"""Members that hold a history, and what the kernel says about them."""

import contextlib
import functools
import os
import re
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from lib.commands import eventually, run
from lib.gateway import encode, fetch
from lib.members import Member, Site

import history
from history import Record
from table import ETCD

SHORT, LONG, LARGE = "five minutes", "whole recording", "large set"
FLAGS = [f"--quota-backend-bytes={1 << 40}", "--log-level=warn"]
CLIENTS = 32
CHECKPOINTS = "etched_storage_checkpoint_duration_seconds_count"
# The time for which the files must stay the same before background work counts as finished.
SETTLE_SECONDS = 5
SNAPSHOT_SENT = re.compile(rb"\netcd_network_snapshot_send_success\S* [1-9]")
LONGEST_WAIT_SECONDS = 1200


def cpu_seconds(member: Member) -> float:
    fields = Path(f"/proc/{member.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def memory_mib(member: Member, kind: str) -> float:
    return int(Path(f"/proc/{member.process.pid}/status").read_text().split(f"\n{kind}:")[1].split()[0]) / 1024


def loopback_bytes() -> int:
    return int(Path("/proc/net/dev").read_text().split("lo:")[1].split()[0])


def stored_files(member: Member) -> list[os.stat_result]:
    """The state, without the log and the disk reserve."""
    folder, found = member.site.folder / member.name / "member", []
    for file in [folder / "snap/db", *folder.glob("checkpoint/*")]:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            found += [file.stat()] * (file.name != "reserve")
    return found


def stored_bytes(member: Member) -> int:
    return sum(512 * file.st_blocks for file in stored_files(member))


def settle(member: Member) -> None:
    before = None
    while before != (before := stored_bytes(member)):
        time.sleep(SETTLE_SECONDS)


def stop(member: Member) -> float:
    """Stops a member cleanly, and returns the CPU time of its whole life."""
    member.process.send_signal(signal.SIGTERM)
    os.waitid(os.P_PID, member.process.pid, os.WEXITED | os.WNOWAIT)
    seconds = cpu_seconds(member)
    assert member.process.wait() in (0, -signal.SIGTERM), f"member {member.name} has not stopped cleanly"
    return seconds


def discard(member: Member) -> None:
    shutil.rmtree(member.site.folder / member.name)


def revision(member: Member) -> int:
    assert member.process.poll() is None, f"member {member.name} has exited"
    return int(member.call("kv/range", key=encode("revision"), serializable=True)["header"]["revision"])


def wait_for(member: Member, wanted: int, pause: float) -> None:
    """Waits until `member` serves the revision `wanted`."""
    eventually(member.name, lambda: member.process.poll() is not None or revision(member) >= wanted, LONGEST_WAIT_SECONDS, pause)
    assert member.process.poll() is None, f"member {member.name} has exited"


@contextlib.contextmanager
def running(member: Member, *flags: str) -> Iterator[Member]:
    wait_for(member.start(*flags), 1, 0.1)
    yield member.ready()
    stop(member)


@contextlib.contextmanager
def checkpointed(member: Member) -> Iterator[None]:
    """Runs a stopped member of Etched until its tables have all writes. A clean stop leaves the last ones in the log."""
    with running(member, "--snapshot-count=1"):
        # The first checkpoint may have begun before the log was applied.
        wanted = member.metric(CHECKPOINTS) + 2
        eventually("a checkpoint", lambda: member.put("tick", "") and member.metric(CHECKPOINTS) >= wanted)
        yield


@contextlib.contextmanager
def slow_link(rate: str) -> Iterator[None]:
    run("tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", rate, "burst", "256k", "latency", "20ms")
    yield
    run("tc", "qdisc", "del", "dev", "lo", "root")


@contextlib.contextmanager
def small_writes(leader: Member) -> Iterator[None]:
    """Without a write after its snapshot, a learner of etcd may never begin to serve."""
    done = threading.Event()

    def write() -> None:
        while not done.wait(0.1):
            with contextlib.suppress(OSError):
                leader.put("tick", "")

    (writer := threading.Thread(target=write)).start()
    try:
        yield
    finally:
        done.set()
        writer.join()


def catch_up(leader: Member) -> tuple[float, int]:
    """The seconds and the bytes that a new learner needs until it serves the leader's revision."""
    learner, wanted = Member(leader.site, leader.command, f"{leader.name}-learner", FLAGS), revision(leader)
    learner.cluster = [leader, learner]
    added = eventually("a place for the learner", lambda: leader.call("cluster/member/add", peerURLs=[learner.peer_url], isLearner=True))
    os.sync()
    began, sent = time.monotonic(), loopback_bytes()
    with small_writes(leader):
        wait_for(learner.start("--initial-cluster-state=existing"), wanted, 0.05)
        result = time.monotonic() - began, loopback_bytes() - sent
    eventually("proof of a snapshot", lambda: SNAPSHOT_SENT.search(fetch(f"{leader.url}/metrics").read()), 20)
    learner.stop(signal.SIGKILL)
    leader.call("cluster/member/remove", ID=added["member"]["ID"])
    discard(learner)
    return result


@dataclass
class Lab:
    site: Site
    # By the names of the table's columns.
    servers: dict[str, Path]
    client: Path
    generator: Path
    recording: Path
    megabytes: int

    def __post_init__(self) -> None:
        self.filled = functools.cache(self.fill)

    def member(self, server: str, purpose: str) -> Member:
        return Member(self.site, [self.servers[server]], f"{server}-{purpose.replace(' ', '-')}", FLAGS)

    def ask(self, member: Member, *command: str | int, text: str | None = None) -> str:
        return run(self.client, member.url, *map(str, command), text=text)

    def replay(self, member: Member, records: Iterable[Record], clients: int = 1, rate: int = 0) -> None:
        command = [self.client, member.url, "replay", str(clients), str(rate)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as client:
            client.stdin.writelines(map(Record.encode, records))
        assert client.returncode == 0, f"the replay to {member.name} has failed"

    def records(self, data: str) -> Iterator[Record]:
        if data == LARGE:
            return history.generated(self.generator, self.megabytes)
        return history.recorded(self.recording) if data == LONG else history.first_five_minutes(self.recording)

    def fill(self, server: str, data: str) -> Member:
        """A stopped member. `filled` returns the same one each time."""
        with running(self.member(server, data)) as member:
            self.replay(member, self.records(data), CLIENTS if data == LARGE else 1)
        if server != ETCD:
            with checkpointed(member):
                settle(member)
        return member
