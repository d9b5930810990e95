"""The saved output of the runs, and the statistics of its figures."""

import math
import statistics
from dataclasses import dataclass, field
from pathlib import Path

from lib import figures

MIN_ROUNDS = 5


@dataclass
class Figure:
    """The values of each server, by round."""

    etched: dict[int, float] = field(default_factory=dict)
    etcd: dict[int, float] = field(default_factory=dict)

    def ratios(self) -> list[float]:
        """Within each round, because the speed of the machine drifts."""
        return [value / self.etcd[number] for number, value in self.etched.items() if self.etcd.get(number)]

    def etcd_wins(self, name: str) -> bool:
        """More is better for rates, and less for everything else."""
        excess = [value - self.etcd[number] for number, value in self.etched.items() if number in self.etcd]
        return bool(excess) and statistics.median(excess) * (-1 if "/s" in name else 1) > 0


# The figures of each section, by their names.
Figures = dict[str, dict[str, Figure]]


class Results:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir(parents=True, exist_ok=True)

    def file(self, section: str, step: int, server: str, number: int) -> Path:
        return self.folder / f"{section}.{step}.{server}.{number}.txt"

    def clear(self) -> None:
        for file in self.folder.iterdir():
            file.unlink()

    def section(self, name: str) -> dict[str, Figure]:
        """The figures in the order of the commands and of their output."""
        found: dict[str, Figure] = {}
        for file in sorted(self.folder.glob(f"{name}.*.txt"), key=lambda it: it.name.replace(".etched.", "..")):
            _, _, server, number = file.stem.split(".")
            for title, value in figures.parse(file.read_text()).items():
                getattr(found.setdefault(title, Figure()), server)[int(number)] = value
        return found

    def samples(self, section: str, server: str) -> list[dict[str, float]]:
        """The time series of the first round."""
        file = self.file(section, 0, server, 0)
        return figures.parse_samples(file.read_text()) if file.exists() else []


def rounded(value: float, values: list[float]) -> str:
    """Without the digits below the spread of `values`, and with one to three significant ones."""
    if value == 0:
        return "0"
    magnitude, spread = math.floor(math.log10(abs(value))), (max(values) - min(values)) / 2
    # A value that most rounds give exactly is a step of the method, and has no noise to round away.
    if 2 * values.count(value) > len(values):
        spread = 0
    last = min(max(math.floor(math.log10(spread)) if spread else -math.inf, magnitude - 2), magnitude)
    if all(it == int(it) for it in values):
        last = max(last, 0)
    return f"{round(value, -last):,.{max(0, -last)}f}"


def median(values: list[float]) -> str:
    return rounded(statistics.median(values), values) if values else ""


def median_and_range(values: list[float]) -> str:
    if not values:
        return ""
    least, most = rounded(min(values), values), rounded(max(values), values)
    return median(values) + (f" ({least}–{most})" if least != most else "")
