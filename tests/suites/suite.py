"""What a suite is, and what comes of running it."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal

# The name of each prerequisite, and a function that installs it or fails.
Needs = dict[str, Callable[[], object]]


@dataclass(frozen=True)
class Suite:
    """Its commands may use {etched}, {sim}, {target} and {seeds}, a random range. `minutes` is its time limit.

    `pages` are the pages of the manual that it reads. A change to any other page keeps its pass.
    """

    name: str
    minutes: float
    commands: list[str]
    needs: Needs = field(default_factory=dict)
    pages: tuple[str, ...] = ()

    def uses(self, placeholder: str) -> bool:
        return any(f"{{{placeholder}}}" in command for command in self.commands)


@dataclass
class Result:
    outcome: Literal["pass", "fail", "skipped"]
    reason: str = ""
    seconds: float = 0


def select(suites: list[Suite], names: list[str]) -> list[Suite]:
    """A name stands for that suite or, if there is none, for all that begin with it and a hyphen."""
    known, chosen = [suite.name for suite in suites], set()
    for name in names or known:
        found = [name] if name in known else [it for it in known if it.startswith(f"{name}-")]
        if not found:
            raise ValueError(f"no suite {name}; choose from {', '.join(known)}")
        chosen.update(found)
    return [suite for suite in suites if suite.name in chosen]
