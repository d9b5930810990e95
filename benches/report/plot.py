"""Draws the results in the given folder.

plot.svg has the ratios to etcd of rates and CPU times, latency.svg the latency against the rate, and churn.svg the latency
and the space of an ageing store over time. With --publish and the sections that were just published, it draws the page's
plots instead.
"""

import argparse
import statistics
from pathlib import Path

import matplotlib
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import NullFormatter, StrMethodFormatter

from . import page
from .results import Figures, Results
from .sections import SECTIONS

PANELS = {"requests/s": "Requests per second (more is better)", "CPU µs": "CPU time per request (less is better)"}
SERVERS = {"etched": ("Etched", "#0072b2"), "etcd": ("etcd", "#d55e00")}
CURVES = {"kubernetes": "Kubernetes workload, 400 MB", "churn": "Aged store"}
# Each panel's series, with their labels and line styles.
SERIES = {
    "requests per second": {"rate": ("", "-")},
    "p99, ms": {"p99_ms": ("", "-")},
    "GB": {"disk_gb": (", disk space", "-"), "data_gb": (", data", ":"), "memory_gb": (", anonymous memory", "--")},
}


def draw(axes: Axes, ratios: dict[str, list[float]]) -> None:
    medians = [statistics.median(values) for values in ratios.values()]
    below = [median - min(values) for median, values in zip(medians, ratios.values())]
    above = [max(values) - median for median, values in zip(medians, ratios.values())]
    axes.barh(list(ratios), medians, xerr=[below, above], color="#0072b2", ecolor="#444444")
    axes.axvline(1, color="#d55e00", linewidth=1)
    axes.set_xlabel("ratio to etcd: median and range")


def ratios_plot(sections: Figures) -> Figure:
    figures = sections["speed"] | sections["busy"]
    plot = Figure(figsize=(10, 6), layout="constrained")
    panels = plot.subplots(1, len(PANELS), sharey=True)
    for axes, (column, title) in zip(panels, PANELS.items()):
        rows = {name.partition("; ")[0]: it.ratios() for name, it in figures.items() if name.endswith(f"; {column}")}
        draw(axes, {name: ratios for name, ratios in rows.items() if ratios})
        axes.set_title(title)
    panels[0].invert_yaxis()
    return plot


def use_log_scale(axes: Axes, axis: str) -> None:
    axes.set(**{f"{axis}scale": "log"})
    getattr(axes, f"{axis}axis").set(major_formatter=StrMethodFormatter("{x:,g}"), minor_formatter=NullFormatter())


def draw_curve(axes: Axes, sections: Figures, section: str) -> None:
    figures = sections[section]
    for server, (label, colour) in SERVERS.items():
        for column, style in [("p99", "o-"), ("median", ":")]:
            rows = {name: list(getattr(it, server).values()) for name, it in figures.items() if name.endswith(f"; {column}, ms")}
            points = {int(name.split()[0].replace(",", "")): values for name, values in rows.items() if values and name[0].isdigit()}
            if not points:
                continue
            axes.plot(list(points), list(map(statistics.median, points.values())), style, color=colour, label=f"{label}, {column}")
            axes.fill_between(list(points), list(map(min, points.values())), list(map(max, points.values())), color=colour, alpha=0.15)
            use_log_scale(axes, "x")
            use_log_scale(axes, "y")
            axes.set_xticks(list(points))
            axes.legend()


def latency_plot(sections: Figures) -> Figure:
    plot = Figure(figsize=(10, 4), layout="constrained")
    for axes, (section, title) in zip(plot.subplots(1, len(CURVES)), CURVES.items()):
        draw_curve(axes, sections, section)
        axes.set(title=title, xlabel="requests per second", ylabel="latency, ms")
    return plot


def churn_plot(results: Results) -> Figure:
    plot = Figure(figsize=(10, 7), layout="constrained")
    panels = plot.subplots(len(SERIES), 1, sharex=True)
    for axes, (unit, series) in zip(panels, SERIES.items()):
        axes.set_ylabel(unit)
        for server, (label, colour) in SERVERS.items():
            if not (samples := results.samples("churn", server)):
                continue
            minutes = [sample["seconds"] / 60 for sample in samples]
            for name, (suffix, style) in series.items():
                axes.plot(minutes, [sample[name] for sample in samples], style, color=colour, label=label + suffix)
            axes.legend()
    use_log_scale(panels[1], "y")
    panels[-1].set_xlabel("minutes since the start")
    return plot


def save(plot: Figure, file: Path) -> None:
    plot.savefig(file, metadata={"Date": None, "Creator": None})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--publish", nargs="+", metavar="SECTION")
    options = parser.parse_args()
    results = Results(options.folder)
    matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "etched", "font.size": 9})
    if options.publish:
        published = page.read_rounds()
        save(ratios_plot(published), page.PAGE.with_name("performance.svg"))
        save(latency_plot(published), page.PAGE.with_name("performance-latency.svg"))
        # The time series is only in the run's output.
        if "churn" in options.publish:
            save(churn_plot(results), page.PAGE.with_name("performance-churn.svg"))
    else:
        measured = {name: results.section(name) for name in SECTIONS}
        save(ratios_plot(measured), results.folder / "plot.svg")
        save(latency_plot(measured), results.folder / "latency.svg")
        save(churn_plot(results), results.folder / "churn.svg")


if __name__ == "__main__":
    main()
