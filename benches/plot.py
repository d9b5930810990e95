"""Draws plot.svg from the tables that benches/all has saved in the given folder."""

import sys
from collections.abc import Callable
from pathlib import Path

import matplotlib
from matplotlib.axes import Axes
from matplotlib.figure import Figure

Row = dict[str, str]
COLORS = {"etched": "#0072b2", "etcd": "#d55e00"}


def read_rows(path: Path, column: str) -> list[Row]:
    """The rows of the Markdown table that has `column`."""
    lines = path.read_text().splitlines() if path.exists() else []
    rows: list[Row] = []
    head: list[str] = []
    for line, following in zip(lines, [*lines[1:], ""]):
        cells = [cell.strip() for cell in line.strip("|").split("|")]
        if following.startswith("|---"):
            head = cells
        elif line.startswith("| ") and column in head:
            rows.append(dict(zip(head, cells)))
    return rows


def latency(axes: Axes, rows: list[Row]) -> None:
    smallest = min(int(row["MB"]) for row in rows)
    for server, size in dict.fromkeys((row["server"], row["MB"]) for row in rows):
        own = [row for row in rows if (row["server"], row["MB"]) == (server, size)]
        points = sorted((int(row["offered /s"]), float(row["p99 ms"])) for row in own)
        style = "o-" if int(size) == smallest else "s--"
        axes.loglog(*zip(*points), style, color=COLORS[server], label=f"{server}, {size} MB", markersize=4)
    axes.axhline(25, color="gray", linewidth=0.8, label="25 ms")
    rates = sorted({int(row["offered /s"]) for row in rows})
    ticks = [rates[0] << step for step in range((rates[-1] // rates[0]).bit_length())]
    axes.set_xticks(ticks, [f"{rate:,}" for rate in ticks])
    axes.set_xticks([], minor=True)
    axes.set(title="Kubernetes workload", xlabel="offered requests a second", ylabel="p99, ms")
    axes.set_ylim(bottom=1)
    axes.legend(loc="lower right")


def cpu(axes: Axes, rows: list[Row]) -> None:
    ratios = [float(row["etched CPU µs"]) / float(row["etcd CPU µs"]) for row in rows]
    bars = axes.barh([row["workload (medians)"] for row in rows], ratios, color=COLORS["etched"])
    axes.bar_label(bars, fmt="%.2f", padding=3)
    axes.invert_yaxis()
    axes.set(title="CPU per request", xlabel="ratio to etcd", ylabel="members, request-clients")
    axes.set_xlim(0, max(1, *ratios))


def paging(axes: Axes, rows: list[Row]) -> None:
    for server in dict.fromkeys(row["server"] for row in rows):
        own = [row for row in rows if row["server"] == server]
        for column, style, label in zip(list(own[0])[2:], ["o-", "s--"], ["newest revision", "older revision"]):
            points = [(int(row["keys"]), float(row[column])) for row in own]
            axes.loglog(*zip(*points), style, color=COLORS[server], label=f"{server}, {label}", markersize=4)
    axes.set(title="One page of a range", xlabel="keys in the range", ylabel="ms")
    axes.legend()


def soak(axes: Axes, rows: list[Row]) -> None:
    for column in ["resident MiB", "disk MiB", "descriptors"]:
        axes.plot([int(row["minute"]) for row in rows], [int(row[column]) for row in rows], label=column)
    axes.set(title="Etched in a long run", xlabel="minute")
    axes.set_ylim(bottom=0)
    axes.legend()


# For each section: a column of its table, and how to draw it.
PANELS: list[tuple[str, str, Callable[[Axes, list[Row]], None]]] = [
    ("kubernetes", "offered /s", latency),
    ("speed", "workload (medians)", cpu),
    ("paging", "keys", paging),
    ("soak", "minute", soak),
]


def main(folder: Path) -> None:
    matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "etched", "font.size": 9})
    figure = Figure(figsize=(10, 7), layout="constrained")
    for axes, (section, column, draw) in zip(figure.subplots(2, 2).flat, PANELS):
        if rows := read_rows(folder / f"{section}.md", column):
            draw(axes, rows)
        else:
            axes.set_axis_off()
    figure.savefig(folder / "plot.svg", metadata={"Date": None, "Creator": None})


if __name__ == "__main__":
    main(Path(sys.argv[1]))
