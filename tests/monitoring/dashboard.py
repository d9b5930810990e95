"""Evaluates the dashboard's queries as Grafana would send them."""

import json
import math
import re
from pathlib import Path
from typing import Any

from lib.commands import passed

from cluster import Cluster
from healthy import PUTS_PER_SECOND, WATCHERS
from prometheus import MINUTE, SHIPPED, Prometheus

DASHBOARD = json.loads((SHIPPED / "dashboard.json").read_text())
PANELS = [panel for panel in DASHBOARD["panels"] if panel["type"] != "row"]
DAY = 86400
# By cluster, panel and legend: the bounds of the greatest value. The legend "" stands for all.
KNOWN = {
    ("healthy", "Members down", ""): (0, 0),
    ("healthy", "Without a leader", ""): (0, 0),
    ("healthy", "Alarms", ""): (0, 0),
    ("healthy", "Next expiry", ""): (89.9 * DAY, 90 * DAY),
    ("healthy", "Requests", "Put"): (PUTS_PER_SECOND * 0.9, PUTS_PER_SECOND * 1.5),
    ("healthy", "Failed requests", ""): (0, 0),
    ("healthy", "Watchers", "all"): (WATCHERS, WATCHERS),
    ("healthy", "Leader", ""): (1, 1),
    ("healthy", "Time to expiry", "peer-cert-file intermediate"): (399.9 * DAY, 400 * DAY),
    ("fair-disk", "Client traffic", "in"): (0.9e6, 1.5e6),
    ("member-is-down", "Members down", ""): (1, 1),
    ("quorum-is-lost", "Without a leader", ""): (1, 1),
    ("quota-is-exhausted", "Alarms", ""): (1, 1),
    ("quota-is-exhausted", "Quota used", ""): (0.95, 1),
    ("quota-is-exhausted", "Failed requests", ""): (9, 15),
    ("disk-is-very-slow", "Log fsync, p99", ""): (1.1, 2.1),
    ("peers-are-distant", "Peer round trips, p99", ""): (0.3, 2),
    # The fault lasts until the last verification, which precedes it, is an hour old.
    ("backup-destination-fails", "Backup age", "lag"): (60, 70 * MINUTE),
    ("backup-destination-fails", "Backup age", "verified"): (60 * MINUTE, 70 * MINUTE),
    ("connections-fill-the-memory", "Memory budgets", "connection"): (0.7, 0.8),
    ("connections-take-the-descriptors", "File descriptors", ""): (0.7, 0.8),
}


def lines(prometheus: Prometheus, job: str, panel: dict[str, Any]) -> list[list[tuple[str, list[tuple[float, float]]]]]:
    """For each query of the panel: the legend and the points of each series."""
    variables = {"$job": job, "$instance": ".*", "$__rate_interval": f"{5 * MINUTE}s"}

    def series(target: dict[str, str], found: dict[str, Any]) -> tuple[str, list[tuple[float, float]]]:
        legend = re.sub(r"{{(\w+)}}", lambda label: found["metric"][label[1]], target["legendFormat"])
        return legend, [(time, float(value)) for time, value in found["values"] if math.isfinite(float(value))]

    expression = lambda target: re.sub(r"\$\w+", lambda name: variables[name[0]], target["expr"])
    return [[series(target, it) for it in prometheus.history(job, expression(target))] for target in panel["targets"]]


def check(prometheus: Prometheus, cluster: Cluster) -> None:
    for variable, expected in zip(DASHBOARD["templating"]["list"][1:], [cluster.job, cluster.members[0].metrics_url.removeprefix("http://")]):
        selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
        assert expected in prometheus.api(f"label/{label}/values", **{"match[]": selector.replace("$job", cluster.job)})
    for panel in PANELS:
        queries = lines(prometheus, cluster.job, panel)
        assert all(any(points for _, points in query) for query in queries), f"{panel['title']} has a query without data"
        legends = [legend for query in queries for legend, _ in query]
        assert len(set(legends)) == len(legends), f"{panel['title']} has the legends {legends}"
    known = {key: bounds for key, bounds in KNOWN.items() if f"etcd-{key[0]}" in prometheus.targets}
    for (name, title, wanted), (least, most) in known.items():
        (panel,) = [panel for panel in PANELS if panel["title"] == title]
        found = [it for query in lines(prometheus, f"etcd-{name}", panel) for it in query]
        greatest = max(value for legend, points in found if wanted in ["", legend] for _, value in points)
        assert least <= greatest <= most, f"{title} reaches {greatest} for {name}"
    passed(f"dashboard: all queries of the {len(PANELS)} panels return data, and {len(known)} known values are right")


def plot(prometheus: Prometheus, folder: Path) -> None:
    """Writes a picture for each cluster."""
    from matplotlib.figure import Figure

    folder.mkdir(parents=True, exist_ok=True)
    for job in prometheus.targets:
        figure = Figure(figsize=(22, 14), layout="constrained")
        for axes, panel in zip(figure.subplots(math.ceil(len(PANELS) / 6), 6).flat, PANELS):
            for legend, points in (it for query in lines(prometheus, job, panel) for it in query if it[1]):
                axes.plot([time - prometheus.began for time, _ in points], [value for _, value in points], label=legend)
            axes.set_title(f"{panel['title']} ({panel['fieldConfig']['defaults']['unit']})", fontsize=10)
            axes.set_ylim(bottom=min(0, axes.get_ylim()[0]))
            if axes.lines:
                axes.legend(fontsize=7)
        figure.savefig(folder / f"{job}.png", dpi=80)
