"""Draws plot.svg from the results in the given folder: the ratios to etcd of rates and CPU times."""

import statistics
import sys
from pathlib import Path

import matplotlib
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from .results import Results

PANELS = {"requests/s": "Requests per second (more is better)", "CPU µs": "CPU time per request (less is better)"}


def draw(axes: Axes, ratios: dict[str, list[float]]) -> None:
    medians = [statistics.median(values) for values in ratios.values()]
    below = [median - min(values) for median, values in zip(medians, ratios.values())]
    above = [max(values) - median for median, values in zip(medians, ratios.values())]
    axes.barh(list(ratios), medians, xerr=[below, above], color="#0072b2", ecolor="#444444")
    axes.axvline(1, color="#d55e00", linewidth=1)
    axes.set_xlabel("ratio to etcd: median and range")


def main(folder: Path) -> None:
    matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "etched", "font.size": 9})
    figures = Results(folder).section("speed") | Results(folder).section("busy")
    plot = Figure(figsize=(10, 6), layout="constrained")
    panels = plot.subplots(1, len(PANELS), sharey=True)
    for axes, (column, title) in zip(panels, PANELS.items()):
        rows = {name.partition("; ")[0]: it.ratios() for name, it in figures.items() if name.endswith(f"; {column}")}
        draw(axes, {name: ratios for name, ratios in rows.items() if ratios})
        axes.set_title(title)
    panels[0].invert_yaxis()
    panels[0].set_ylabel("members, workload")
    plot.savefig(folder / "plot.svg", metadata={"Date": None, "Creator": None})


if __name__ == "__main__":
    main(Path(sys.argv[1]))
