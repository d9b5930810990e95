"""One user's way into a cluster: etcdctl, `etched util` and the Go program in this folder."""

import functools
import json
from dataclasses import dataclass
from pathlib import Path

from lib.commands import eventually, run
from lib.gateway import Json
from lib.members import Member
from lib.programs import go_test_program

PATIENT = ["--dial-timeout=60s", "--command-timeout=60s"]


@functools.cache
def load_program() -> Path:
    return go_test_program(Path(__file__).resolve().parent, "client")


@dataclass(frozen=True)
class Client:
    # The endpoints and credentials, which all three programs take in the same form.
    flags: list[str]

    @classmethod
    def of(cls, members: list[Member], *credentials: str) -> Client:
        return cls([f"--endpoints={','.join(it.url for it in members)}", *credentials])

    def etcdctl(self, command: str) -> str:
        return run("etcdctl", *self.flags, *PATIENT, *command.split())

    def util_command(self, etched: Path, *arguments: str) -> list[str | Path]:
        return [etched, "util", *arguments, *self.flags, *PATIENT, "-w", "json"]

    def util(self, etched: Path, *arguments: str) -> Json:
        return json.loads(run(*self.util_command(etched, *arguments)))

    def load_command(self, task: str, **options: object) -> list[str | Path]:
        return [load_program(), *self.flags, *(f"--{name}={value}" for name, value in options.items()), task]

    def load(self, task: str, **options: object) -> str:
        return run(*self.load_command(task, **options))

    def revision(self) -> int:
        return int(json.loads(self.etcdctl("get any -w json"))["header"]["revision"])


def wait_for_backup(etched: Path, url: str, revision: int, *flags: str) -> None:
    check = [etched, "util", "backup", "status", url, *flags]

    def has_revision() -> bool:
        return any(int(it.partition(")")[0]) >= revision for it in run(*check).split("(revision ")[1:])

    eventually(f"the backup of revision {revision}", has_revision, seconds=600, pause=0.5)
