"""The measurements."""

import os
import random
import shutil
import time
from dataclasses import dataclass

from lib.commands import eventually
from lib.members import Member

import history
from history import Record
from lab import CLIENTS, LARGE, LONG, SHORT, Lab, catch_up, checkpointed, cpu_seconds, discard, memory_mib, running
from lab import slow_link, stop, stored_bytes, stored_files, wait_for
from table import BASELINE, ETCD, Goal, Table, number, print_table

EIGHTH_OF_BASELINE = Goal("an eighth of the baseline's", BASELINE, 1 / 8)
NO_WORSE = Goal("no worse", BASELINE)
THREE_PERCENT = Goal("at most 3% more", BASELINE, 1.03)
# A backup gets the recording this many times faster than it was made, and uploads this many times more often.
BACKUP_SPEED = 20
GETS = 20_000
SMALL_CACHE = f"--value-cache-bytes={1 << 20}"
# The number of puts for each size of values.
INCOMPRESSIBLE = {1000: 100_000, 4000: 50_000, 100_000: 4000}
CALIBRATION_MEGABYTES = 200


@dataclass
class Parts:
    lab: Lab
    table: Table
    rounds: int
    scale: float

    def builds(self) -> list[str]:
        return [server for server in self.lab.servers if server != ETCD]

    def turns(self) -> list[str]:
        """The builds of Etched for all rounds, in alternating order."""
        return [server for turn in range(self.rounds) for server in self.builds()[:: (-1) ** turn]]

    def calibration(self) -> None:
        histories = [self.lab.records(SHORT), self.lab.records(LONG), history.generated(self.lab.generator, CALIBRATION_MEGABYTES)]
        columns = list(map(history.describe, histories))
        rows = [[row, *(number(column[row]) for column in columns)] for row in columns[0]]
        print_table(["zstd level 1, blocks of 64 kB", "Five minutes", "Whole recording", "Generated"], rows)
        print()

    def space(self, data: str, goal: Goal | None) -> None:
        for server in self.lab.servers:
            member = self.lab.filled(server, data)
            self.table.add(f"Stored, {data}, MB", server, stored_bytes(member) / 1e6, goal)
            self.table.add(f"Stored, {data}, MB of file length", server, sum(file.st_size for file in stored_files(member)) / 1e6)

    def stored(self) -> None:
        self.space(SHORT, Goal("a tenth of etcd's", ETCD, 1 / 10))

    def aged(self) -> None:
        self.space(LONG, Goal("a sixth of etcd's", ETCD, 1 / 6))

    def traffic(self) -> None:
        for data in [SHORT, LONG]:
            for server in self.lab.servers:
                # A leader that still had its whole log would send that instead of a snapshot.
                with running(self.lab.filled(server, data), "--snapshot-count=1", "--snapshot-catchup-entries=1") as leader:
                    self.table.add(f"Catch-up, {data}, MB sent", server, catch_up(leader)[1] / 1e6, EIGHTH_OF_BASELINE)

    def backup(self) -> None:
        rate = BACKUP_SPEED * sum(1 for _ in self.lab.records(SHORT)) // 300
        for server in self.builds():
            member, folder = self.lab.member(server, "backed up"), self.lab.site.folder / "backup"
            folder.mkdir()
            with running(member, f"--backup-url={folder.as_uri()}", f"--backup-interval={1000 // BACKUP_SPEED}ms"):
                self.lab.replay(member, self.lab.records(LONG), CLIENTS, rate)
            bases, log = ([file.stat().st_size for file in folder.rglob(f"{kind}-*")] for kind in ["base", "log"])
            self.table.add("Backup, MB", server, sum(bases + log) / 1e6, EIGHTH_OF_BASELINE)
            self.table.add("Backup, MB in bases", server, sum(bases) / 1e6)
            self.table.add("Backup, MB in log objects", server, sum(log) / 1e6)
            self.table.add("Backup, bases", server, len(list(folder.rglob("base-*-last"))))
            self.table.add("Backup, log objects", server, len(log))
            (moved := self.lab.site.folder / "moved").mkdir()
            with running(member, f"--backup-url={moved.as_uri()}"):
                eventually("a base", lambda: any(moved.rglob("base-*-last")))
            size = sum(file.stat().st_size for file in moved.rglob("base-*"))
            self.table.add("Backup, MB in a base of the final state", server, size / 1e6, EIGHTH_OF_BASELINE)
            shutil.rmtree(folder)
            shutil.rmtree(moved)
            discard(member)

    def loopback(self) -> None:
        self.space(LARGE, None)
        for server in list(self.lab.servers) * self.rounds:
            with running(self.lab.filled(server, LARGE)) as leader:
                seconds, sent = catch_up(leader)
            self.table.add("Catch-up, large set, MB sent", server, sent / 1e6, EIGHTH_OF_BASELINE)
            self.table.add("Catch-up over loopback, s", server, seconds, Goal("a third of etcd's", ETCD, 1 / 3))

    def slow_link(self) -> None:
        for server in self.lab.servers:
            with running(self.lab.filled(server, LARGE)) as leader, slow_link("100mbit"):
                self.table.add("Catch-up over 100 Mbit/s, s", server, catch_up(leader)[0], Goal("an eighth of etcd's", ETCD, 1 / 8))

    def restart(self) -> None:
        for server in self.turns():
            member = self.lab.filled(server, LARGE)
            os.sync()
            began = time.monotonic()
            wait_for(member.start(), 2, 0.005)
            self.table.add("Restart, s", server, time.monotonic() - began, NO_WORSE)
            time.sleep(2)
            self.table.add("Resident memory after a restart, MiB", server, memory_mib(member, "VmRSS"), NO_WORSE)
            self.table.add("Anonymous memory after a restart, MiB", server, memory_mib(member, "RssAnon"))
            self.table.add("Peak memory of a restart, MiB", server, memory_mib(member, "VmHWM"))
            stop(member)

    def timed(self, member: Member, *command: str | int, text: str | None = None) -> tuple[float, float]:
        """The seconds that a command of the client takes, and the member's CPU time meanwhile."""
        # What a member does after its start must not count.
        before = -1.0
        while before < (before := cpu_seconds(member)) - 0.025:
            time.sleep(0.5)
        began = time.monotonic()
        self.lab.ask(member, *command, text=text)
        return time.monotonic() - began, cpu_seconds(member) - before

    def reads(self) -> None:
        for server in self.turns():
            with running(self.lab.filled(server, LARGE), SMALL_CACHE) as member:
                keys = self.lab.ask(member, "keys").split()
                keys = random.Random(0).sample(keys, min(GETS, len(keys)))
                cpu = self.timed(member, "get", CLIENTS, text="\n".join(keys))[1]
                self.table.add("Get that misses the caches, CPU µs", server, 1e6 * cpu / len(keys), Goal("at most 100 µs more", BASELINE, margin=100))
                self.table.add("Those gets, % found in the value cache", server, 100 * member.metric("etched_value_cache_hits_total") / len(keys))
            for command, row in [("list", "List of all pods"), ("watch", "Watch of the whole history")]:
                with running(member):
                    seconds, cpu = self.timed(member, command)
                    self.table.add(f"{row}, s", server, seconds)
                    self.table.add(f"{row}, CPU s", server, cpu)
                    self.table.add(f"{row}, peak MiB", server, memory_mib(member, "VmHWM"))

    def incompressible(self) -> None:
        for size, count in INCOMPRESSIBLE.items():
            source, row = random.Random(size), f"Incompressible values of {size // 1000} kB"
            puts = [Record(history.PUT, 0, source.randbytes(16).hex().encode(), source.randbytes(size)) for _ in range(max(1, int(count * self.scale)))]
            for server in self.turns():
                member = self.lab.member(server, "incompressible").start().ready()
                before = cpu_seconds(member)
                self.lab.replay(member, puts, CLIENTS)
                self.table.add(f"{row}, CPU µs per put", server, 1e6 * (stop(member) - before) / len(puts), THREE_PERCENT)
                with checkpointed(member):
                    self.table.add(f"{row}, stored MB", server, stored_bytes(member) / 1e6, THREE_PERCENT)
                discard(member)
