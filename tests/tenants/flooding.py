"""Floods a cluster beside a bystander, and compares what Etched and etcd make of it."""

import json
from argparse import Namespace
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from lib.commands import run

from bystander import Bystander, Period
from client import Client

TOO_MANY, NO_SPACE, DENIED = "too many requests", "database space exceeded", "permission denied"


@dataclass(frozen=True)
class Trial:
    bystander: dict[str, Period]
    # For each flood: how many requests had each error, or "ok".
    outcomes: dict[str, dict[str, int]]

    def count(self, flood: str, outcome: str) -> int:
        return sum(count for text, count in self.outcomes[flood].items() if text.endswith(outcome))

    def assert_unharmed(self) -> None:
        errors = self.bystander["all"].errors
        assert not errors, f"{len(errors)} requests of the bystander have failed: {set(errors)}"


def limit(etched: Path, root: Client, user: str, requests: int = 100) -> None:
    """A change of the rate also cancels the debt of an earlier flood, which would keep the next one out altogether."""
    root.util(etched, "limit", "set", user, "--bytes=none")
    root.util(etched, "limit", "set", user, f"--requests={requests}", "--bytes=1MB", "--leases=100", "--watchers=200")
    root.util(etched, "quota", "set", f"/{user}/", "--bytes=6MB", "--keys=10000")


def flood(bystander: Bystander, tenant: Client, task: str, kinds: list[str], options: Namespace, prepare: Callable[[str], object]) -> Trial:
    outcomes = {}
    bystander.calm(options.seconds)
    for kind in kinds:
        prepare(kind)
        command = tenant.load_command(task, kind=kind, duration=f"{options.seconds}s", prefix="/loud/")
        with bystander.during(kind):
            outcomes[kind] = json.loads(run("nice", f"-n{options.nice}", *command))
        bystander.settle()
    return Trial(bystander.stop(), outcomes)


def report(ours: Trial, theirs: Trial) -> None:
    def columns(trial: Trial, name: str) -> list[str]:
        period, outcomes = trial.bystander[name], trial.outcomes.get(name, {})
        served = outcomes.get("ok", 0)
        return [f"{len(period.errors)}", f"{period.p99:.1f}", f"{period.p99 / trial.bystander['calm'].p99:.2f}",
                f"{served}", f"{sum(outcomes.values()) - served}"]

    print("| Etched / etcd | bystander's failures | its p99, ms | p99 over calm | flood, served | flood, refused or failed |")
    for name in ["calm", *ours.outcomes]:
        cells = (f"{our} / {their}" for our, their in zip(columns(ours, name), columns(theirs, name)))
        print(f"| {name} | {' | '.join(cells)} |", flush=True)
