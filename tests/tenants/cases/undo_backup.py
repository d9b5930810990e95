"""A prefix returns from an encrypted backup, beside a full restore. Another undo is killed, resumed and reverted."""

import json
import os
import resource
import secrets
import signal
import subprocess
import time
from argparse import Namespace
from dataclasses import dataclass
from pathlib import Path

from lib.commands import eventually
from lib.figures import figure
from lib.gateway import encode
from lib.members import Member, Site

from client import Client, wait_for_backup

# Enough that an undo can be caught in the middle.
INTERRUPTED_KEYS = 30_000


class Accident:
    """A member whose prefix /lost/ was deleted and compacted, so that only the backup has it."""

    def __init__(self, site: Site, etched: Path, keys: dict[str, int], size: int) -> None:
        (site.folder / "key").write_text(secrets.token_hex(32))
        self.url, self.key = f"file://{site.folder}/backup", f"--backup-key-file={site.folder}/key"
        self.member = Member(site, [etched]).start(f"--backup-url={self.url}", self.key, f"--quota-backend-bytes={1 << 40}").ready()
        self.client = Client.of([self.member])
        for prefix, count in keys.items():
            self.client.load("fill", prefix=prefix, count=count, size=size)
        self.digest, self.revision = self.client.load("digest", prefix="/lost/"), self.client.revision()
        self.client.etcdctl("del --prefix /lost/")
        self.last_revision = self.member.put("later", "kept")
        self.client.etcdctl(f"compact --physical {self.last_revision}")
        wait_for_backup(etched, self.url, self.last_revision, self.key)
        self.undo = ["undo", "--prefix=/lost/", f"--at={self.revision}", f"--backup={self.url}", self.key, "--yes"]

    def count(self, prefix: str = "/lost/") -> int:
        return int(self.member.call("kv/range", key=encode(prefix), range_end=encode(prefix[:-1] + "0"), count_only=True).get("count", 0))

    def assert_undone(self) -> None:
        assert self.client.load("digest", prefix="/lost/") == self.digest
        assert self.client.etcdctl("get later --print-value-only") == "kept\n"


@dataclass(frozen=True)
class Cost:
    output: bytes
    seconds: float
    # Its peak memory is at least that of this script, from which the process was forked.
    usage: resource.struct_rusage


def measure(*command: str | Path) -> Cost:
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        assert process.stdout
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, f"{command} has failed"
    return Cost(output, time.monotonic() - began, usage)


def compare_with_restore(site: Site, options: Namespace) -> None:
    tenth = max(1, options.megabytes * 100_000 // options.value_bytes)
    accident = Accident(site, options.etched, {"/before/": 4 * tenth, "/lost/": tenth, "/other/": 5 * tenth}, options.value_bytes)
    restore = measure(options.etched, "util", "backup", "restore", accident.url, accident.key, f"--at={accident.revision}",
                      f"--data-dir={site.folder}/restored")
    undo = measure(*accident.client.util_command(options.etched, *accident.undo))
    for name, cost in [(f"Restore of {options.megabytes} MB", restore), ("Undo of a tenth of it", undo)]:
        figure(f"{name}, s", cost.seconds)
        figure(f"{name}, peak MB", cost.usage.ru_maxrss * 1024 / 1e6)
    figure("Time of the undo, over that of the restore", undo.seconds / restore.seconds)
    assert json.loads(undo.output)["restored"] == tenth, undo.output
    assert undo.usage.ru_oublock * 512 < 1_000_000, "the undo has written to the operator's disk"
    assert (accident.count("/before/"), accident.count("/other/")) == (4 * tenth, 5 * tenth)
    accident.assert_undone()


def interrupt_and_revert(site: Site, etched: Path) -> None:
    accident = Accident(site, etched, {"/lost/": INTERRUPTED_KEYS}, 100)
    killed = site.spawn("undo", *accident.client.util_command(etched, *accident.undo))
    eventually("half of the keys", lambda: killed.poll() is not None or accident.count() >= INTERRUPTED_KEYS // 2, pause=0.002)
    killed.kill()
    assert killed.wait() == -signal.SIGKILL, "the undo has ended by itself"
    resumed = accident.client.util(etched, *accident.undo)
    assert 0 < resumed["restored"] <= INTERRUPTED_KEYS // 2 and resumed["written_since"] == 0, resumed
    accident.assert_undone()
    again = accident.client.util(etched, *accident.undo)
    assert (again["restored"], again["last_revision"]) == (0, None), again

    first, last = resumed["first_revision"], resumed["last_revision"]
    reverted = accident.client.util(etched, "undo", "--prefix=/lost/", f"--revert={first}-{last}", "--yes")
    assert reverted["removed"] == resumed["restored"] == INTERRUPTED_KEYS - accident.count(), (reverted, resumed)
    accident.client.util(etched, "undo", "--prefix=/lost/", f"--revert={accident.last_revision + 1}-{first - 1}", "--yes")
    assert accident.count() == 0
    print(f"an undo was killed with {resumed['restored']} of {INTERRUPTED_KEYS} keys to go, resumed and reverted")


def check(options: Namespace) -> None:
    with Site() as site:
        compare_with_restore(site, options)
    with Site() as site:
        interrupt_and_revert(site, options.etched)
