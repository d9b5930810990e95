"""A client that writes and reads at a fixed rate, and what it has seen in each period of a test."""

import contextlib
import json
import time
from collections.abc import Iterator
from dataclasses import dataclass

from lib.commands import PATIENCE_SECONDS, eventually
from lib.gateway import Json
from lib.members import Site

from client import Client


@dataclass(frozen=True)
class Period:
    """The requests that were due in it. A failed one counts with the time until its error."""

    milliseconds: list[float]
    errors: list[str]

    @property
    def p99(self) -> float:
        return sorted(self.milliseconds)[(len(self.milliseconds) - 1) * 99 // 100]


class Bystander:
    def __init__(self, site: Site, client: Client, task: str = "bystander", **options: object) -> None:
        self.log = site.folder / "bystander.log"
        self.process = site.spawn("bystander", *client.load_command(task, **options))
        self.times: dict[str, tuple[float, float]] = {}
        self.settle()

    def requests(self) -> list[Json]:
        return [json.loads(line) for line in self.log.read_text().split("\n")[:-1] if line.startswith("{")]

    def settle(self) -> None:
        """Waits until the cluster has worked off its backlog, so that one period does not spoil the next."""
        later = time.time() + 0.5
        eventually("the bystander's next requests", lambda: sum(it["due"] > later for it in self.requests()) >= 40, pause=0.3)

    @contextlib.contextmanager
    def during(self, name: str) -> Iterator[None]:
        began = time.time()
        yield
        self.times[name] = began, time.time()

    def calm(self, seconds: float) -> None:
        with self.during("calm"):
            time.sleep(seconds)

    def stop(self) -> dict[str, Period]:
        """Waits for the requests in flight. The period `all` also has the gaps between the others."""
        self.process.terminate()
        assert self.process.wait(PATIENCE_SECONDS) == 0, self.log.read_text()[-2000:]
        requests, periods = self.requests(), {}
        for name, (began, ended) in (self.times | {"all": (0, time.time())}).items():
            due = [it for it in requests if began <= it["due"] < ended]
            assert due, f"the bystander has sent nothing during {name}"
            periods[name] = Period([it["ms"] for it in due], [it["error"] for it in due if it["error"]])
        return periods
