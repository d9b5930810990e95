"""The table of results, with their goals."""

import sys
from dataclasses import dataclass
from statistics import median

NEW, BASELINE, ETCD = SERVERS = ("new", "baseline", "etcd")


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def print_table(head: list[str], rows: list[list[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(head, *rows)]
    for cells in [head, ["-" * width for width in widths], *rows]:
        print("| " + " | ".join(map(str.ljust, cells, widths)) + " |", flush=True)


@dataclass(frozen=True)
class Goal:
    """The new build's figure must not exceed `factor` times that of the server `reference`, plus `margin`."""

    text: str
    reference: str
    factor: float = 1
    margin: float = 0

    def verdict(self, figures: dict[str, float]) -> str:
        if self.reference not in figures:
            return self.text
        return f"{self.text}: {'met' if figures[NEW] <= self.factor * figures[self.reference] + self.margin else 'missed'}"


class Table:
    def __init__(self) -> None:
        self.samples: dict[str, dict[str, list[float]]] = {}
        self.goals: dict[str, Goal | None] = {}

    def add(self, row: str, server: str, value: float, goal: Goal | None = None) -> None:
        """The table shows the median of a cell's values."""
        print(f"{server}: {row} = {number(value)}", file=sys.stderr, flush=True)
        self.samples.setdefault(row, {}).setdefault(server, []).append(value)
        self.goals[row] = goal

    def cells(self, row: str) -> list[str]:
        figures, goal = {server: median(values) for server, values in self.samples[row].items()}, self.goals[row]
        values = [number(figures[server]) if server in figures else "" for server in SERVERS]
        ratios = [f"{figures[NEW] / figures[other]:.3f}" if figures.get(other) else "" for other in [BASELINE, ETCD]]
        return [row, *values, *ratios, goal.verdict(figures) if goal else ""]

    def print(self) -> None:
        if self.samples:
            print_table(["", "New", "Baseline", "etcd", "New / baseline", "New / etcd", "Goal"], list(map(self.cells, self.samples)))
