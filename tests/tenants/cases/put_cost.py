"""The CPU time of a put without a rule, and with 10,000 quotas.

Single members take the same puts in turn from the same clients, so that the machine's noise hits all of them.
"""

import random
import statistics
from argparse import Namespace
from collections import defaultdict
from pathlib import Path

from lib.figures import figure
from lib.members import Member, Site

from client import Client

QUOTAS = 10_000
# The number of prefixes that the puts go to.
PATTERNS = {"all prefixes": QUOTAS, "one prefix": 1}
RATIOS = [("quotas", "no-rule"), ("no-rule", "baseline")]


def cpu_ns(member: Member) -> int:
    return sum(int(it.read_text().split()[0]) for it in Path(f"/proc/{member.process.pid}/task").glob("*/schedstat"))


def measure_round(site: Site, options: Namespace) -> dict[str, dict[str, float]]:
    """Microseconds per put, by pattern and member."""
    programs = {"no-rule": options.etched, "quotas": options.etched} | ({"baseline": options.baseline} if options.baseline else {})
    members = {name: Member(site, [program], name).start().ready() for name, program in programs.items()}
    ruled, everyone = Client.of([members["quotas"]]), Client.of(random.sample(list(members.values()), len(members)))
    ruled.load("quotas", prefixes=QUOTAS)
    # The members warm up, and the one with quotas is no longer ahead of the others.
    everyone.load("puts", prefixes=QUOTAS, count=QUOTAS, size=256)
    costs = {}
    for pattern, prefixes in PATTERNS.items():
        before = {name: cpu_ns(member) for name, member in members.items()}
        everyone.load("puts", prefixes=prefixes, count=options.puts, size=256)
        costs[pattern] = {name: (cpu_ns(member) - before[name]) / 1000 / options.puts for name, member in members.items()}
    used = [it["used"] for it in ruled.util(options.etched, "quota", "list")["allowances"] if it["resource"] == "keys"]
    keys = members["quotas"].metric("etcd_debugging_mvcc_keys_total")
    assert len(used) == QUOTAS and min(used) > 0 and sum(used) == keys, f"{len(used)} quotas count {sum(used)} of {keys} keys"
    return costs


def check(options: Namespace) -> None:
    rounds: dict[str, list[dict[str, float]]] = defaultdict(list)
    for _ in range(options.rounds):
        with Site() as site:
            for pattern, costs in measure_round(site, options).items():
                rounds[pattern].append(costs)
    for pattern, results in rounds.items():
        figure(f"CPU per put to {pattern}, no-rule, µs", statistics.median(it["no-rule"] for it in results))
        for over, under in (pair for pair in RATIOS if pair[1] in results[0]):
            for summary in [min, statistics.median, max]:
                figure(f"CPU per put to {pattern}, {over} over {under}, {summary.__name__}", summary(it[over] / it[under] for it in results))
