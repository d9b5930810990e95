"""Writes the tables into the performance page, and the headlines into the README."""

import re
import shutil
import sys

from lib.commands import ROOT

from .results import MIN_ROUNDS, Figure, Results, median, median_and_range
from .sections import SECTIONS

PAGE = ROOT / "docs/reference/performance.md"
# The rows of the README's table, each with its section and figure.
HEADLINES = {
    "Puts per second, three members, 1,000 clients": ("speed", "3, put, 1,000 clients; requests/s"),
    "Kubernetes-like requests per second with p99 under 25 ms, one member, 400 MB": ("kubernetes", "Sustained requests/s"),
    "One page of a range of a million keys, ms": ("million-keys", "A page, ms"),
    "Restart with 4 GB, s": ("large-store", "Restart after `kill -9`, s"),
    "Longest wait after the leader is killed, ms": ("failover", "SIGKILL; longest wait, ms"),
}


def line(cells: list[str]) -> str:
    return "| " + " | ".join(cells) + " |\n"


def cells(figure: Figure, has_etcd: bool) -> list[str]:
    own = [median_and_range(list(figure.etched.values()))]
    return own + [median_and_range(list(figure.etcd.values())), median(figure.ratios())] * has_etcd


def table(rows: dict[str, dict[str, Figure]], has_etcd: bool) -> str:
    columns = list(dict.fromkeys(column for row in rows.values() for column in row))
    head = ["", *(cell for it in columns for cell in [f"Etched, {it}" if it else "Etched", *["etcd", "Ratio"] * has_etcd])]
    body = [[name, *(cell for it in columns for cell in cells(row.get(it, Figure()), has_etcd))] for name, row in rows.items()]
    return line(head) + "|" + "---|" * len(head) + "\n" + "".join(map(line, body))


def tables(figures: dict[str, Figure]) -> str:
    """One table for the figures named `ROW; COLUMN`, and one for the others."""
    groups: dict[bool, dict[str, dict[str, Figure]]] = {}
    for name, figure in figures.items():
        row, _, column = name.partition("; ")
        groups.setdefault(not column, {}).setdefault(row, {})[column] = figure
    has_etcd = any(figure.etcd for figure in figures.values())
    return "\n".join(table(groups[is_plain], has_etcd) for is_plain in sorted(groups))


def with_tables(page: str, section: str, new: str) -> str:
    """Replaces the tables below the paragraph that begins with the section's command."""
    pattern = rf"(^`benches/all {section}`(?:.+\n)+)(?:\n(?:\|.*\n)+)*"
    page, count = re.subn(pattern, lambda found: f"{found[1]}\n{new}", page, flags=re.MULTILINE)
    assert count == 1, f"{PAGE} needs one paragraph that begins with `benches/all {section}`"
    return page


def publish(results: Results) -> None:
    page, readme = PAGE.read_text(), (ROOT / "README.md").read_text()
    for name, section in SECTIONS.items():
        runs = [(step, server) for step in range(len(section.commands)) for server in section.servers]
        if not all(results.file(name, *run, number).exists() for run in runs for number in range(MIN_ROUNDS)):
            sys.exit(f"the section {name} lacks some of its {MIN_ROUNDS} rounds; run 'benches/all {name}'")
        page = with_tables(page, name, tables(results.section(name)))
    for title, (section, name) in HEADLINES.items():
        figure = results.section(section)[name]
        row = line([title, median(list(figure.etched.values())), median(list(figure.etcd.values()))])
        readme, count = re.subn(rf"^\| {re.escape(title)} \|.*\n", row, readme, flags=re.MULTILINE)
        assert count == 1, f"the README needs one row {title!r}"
    PAGE.write_text(page)
    (ROOT / "README.md").write_text(readme)
    shutil.copy(results.folder / "plot.svg", PAGE.with_suffix(".svg"))
