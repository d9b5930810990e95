"""A Prometheus with the shipped rules and those of etcd's mixin, in which minutes last seconds."""

import json
import os
import re
import threading
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from lib import programs
from lib.commands import ROOT, eventually, run
from lib.gateway import fetch
from lib.members import Site, free_port

SHIPPED = ROOT / "deploy/monitoring"
# The seconds that a minute lasts. A scrape must end within half of it.
MINUTE = int(os.environ.get("MINUTE_SECONDS", 2))
SECONDS = {"s": MINUTE / 60, "m": MINUTE, "h": MINUTE * 60}


def mixin() -> str:
    """The alerts of etcd's mixin, in JSON."""
    folder = programs.go_source(f"go.etcd.io/etcd/v3@{programs.ETCD_RELEASE}") / "contrib/mixin"
    rules = "((import 'config.libsonnet') + (import 'alerts/alerts.libsonnet')).prometheusAlerts"
    return run(programs.jsonnet(), "--jpath", folder, "--exec", rules)


def faster(rules: str) -> str:
    """Shortens the windows, the `for` durations, and the times that are written as products with 60."""

    def duration(found: re.Match[str]) -> str:
        return f"{round(int(found[1]) * SECONDS[found[2]] * 1000)}ms"

    rules = re.sub(r'(?:(?<=[\[:])|(?<=for: )|(?<="for": "))(\d+)([smh])\b', duration, rules)
    return re.sub(r"\* ?60\b(?! ?\* ?60\b)", f"* {MINUTE}", rules)


class Prometheus:
    """A rule is known as NAME:SEVERITY, because the mixin uses some names twice."""

    def __init__(self, site: Site, program: Path, mixin_rules: str) -> None:
        self.folder, self.url = site.folder, f"http://127.0.0.1:{free_port()}"
        self.targets: dict[str, list[str]] = {}
        self.ends: dict[str, float] = {}
        self.lock, self.began = threading.Lock(), time.time()
        run(program.with_name("promtool"), "check", "config", SHIPPED / "prometheus.yml")
        (self.folder / "alerts.yml").write_text(faster((SHIPPED / "alerts.yml").read_text()))
        (self.folder / "mixin.yml").write_text(faster(mixin_rules))
        # See the fault `side_job_fails`.
        as_panics = [
            {"source_labels": ["job", "kind"], "regex": "etcd-side-job-fails;panic", "action": "drop"},
            {"source_labels": ["job", "kind"], "regex": "etcd-side-job-fails;error", "target_label": "kind", "replacement": "panic"},
        ]
        scrape = {"job_name": "etcd", "file_sd_configs": [{"files": ["targets.json"], "refresh_interval": "1s"}], "metric_relabel_configs": as_panics}
        intervals = dict.fromkeys(["scrape_interval", "evaluation_interval"], faster("[30s]")[1:-1])
        config = {"global": intervals, "rule_files": ["alerts.yml", "mixin.yml"], "scrape_configs": [scrape]}
        (self.folder / "prometheus.yml").write_text(json.dumps(config))
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--query.lookback-delta={5 * MINUTE}s"]
        site.spawn("prometheus", program, *flags, f"--web.listen-address={self.url.removeprefix('http://')}")
        rules = eventually("Prometheus", self.loaded_rules)
        self.rules = {f"{rule['name']}:{rule['labels']['severity']}" for rule in rules}
        assert len(self.rules) == len(rules)
        assert max(rule["duration"] for rule in rules) == 30 * MINUTE, "the rules were not scaled"

    def api(self, path: str, **parameters: object) -> Any:
        return json.load(fetch(f"{self.url}/api/v1/{path}?{urlencode(parameters)}"))["data"]

    def loaded_rules(self) -> list[dict[str, Any]]:
        return [rule for group in self.api("rules")["groups"] for rule in group["rules"]]

    def rules_named(self, names: Iterable[str]) -> set[str]:
        found = [{rule for rule in self.rules if name in [rule, rule.split(":")[0]]} for name in names]
        assert all(found), f"one of {names} is no rule"
        return set().union(*found)

    def check_rules_ran(self) -> None:
        failed = [rule["name"] for rule in self.loaded_rules() if rule["health"] != "ok"]
        assert not failed, f"{failed} cannot be evaluated"
        assert "Expanding alert template failed" not in (self.folder / "prometheus.log").read_text()

    def query(self, expression: str) -> list[dict[str, Any]]:
        return self.api("query", query=expression)["result"]

    def value(self, expression: str) -> float:
        found = self.query(expression)
        assert len(found) == 1, f"{expression} returns {found}"
        return float(found[0]["value"][1])

    def history(self, job: str, expression: str) -> list[dict[str, Any]]:
        """Up to the end of the job's cluster."""
        end = self.ends.get(job, time.time())
        return self.api("query_range", query=expression, start=self.began, end=end, step=MINUTE)["result"]

    def end(self, job: str) -> None:
        self.ends[job] = time.time()
        self.scrape(job, [])

    def scrape(self, job: str, addresses: list[str]) -> None:
        with self.lock:
            self.targets[job] = addresses
            groups = [{"targets": targets, "labels": {"job": job}} for job, targets in self.targets.items()]
            (self.folder / "targets.new").write_text(json.dumps(groups))
            (self.folder / "targets.new").rename(self.folder / "targets.json")
