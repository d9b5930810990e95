"""Writes the tables into the performance page, every round beside it, and the headlines into the README."""

import csv
import re
import sys

from lib.commands import ROOT

from .results import MIN_ROUNDS, Figure, Figures, Results, median, median_and_range
from .sections import SECTIONS, Section

PAGE = ROOT / "docs/reference/performance.md"
README = ROOT / "README.md"
# The rows of the README's table, each with its section and figure.
HEADLINES = {
    "Puts per second, three members, 1,000 clients": ("speed", "Puts, 1,000 clients, three members; requests/s"),
    "One page of a range of a million keys, ms": ("million-keys", "A page, ms"),
    "Restart with 4 GB, s": ("large-store", "Restart after `kill -9`, s"),
    "Longest wait after the leader is killed, ms": ("failover", "SIGKILL; longest wait, ms"),
}


def line(cells: list[str]) -> str:
    return "| " + " | ".join(cells) + " |\n"


def cells(name: str, figure: Figure, section: Section) -> list[str]:
    """Those of Etched, of etcd and of the ratio, as far as the section has them."""
    etcd = median_and_range(list(figure.etcd.values()))
    servers = [median_and_range(list(figure.etched.values())), f"**{etcd}**" if figure.etcd_wins(name) else etcd]
    return servers[: len(section.servers)] + [median_and_range(figure.ratios())] * section.shows_ratios


def table(names: list[str], figures: dict[str, Figure], section: Section) -> str:
    """Has the rows and the columns of the figures `names`."""
    rows, columns = (list(dict.fromkeys(name.partition("; ")[at] for name in names)) for at in (0, 2))
    head, body, width = [""], {row: [row] for row in rows}, len(section.servers)
    for column in columns:
        own = ", ".join(filter(None, ["Etched" * (width > 1 or not column), column]))
        head += [own, "etcd"][:width] + ["Ratio"] * section.shows_ratios
        for row in rows:
            name = f"{row}; {column}" if column else row
            body[row] += cells(name, figures.get(name, Figure()), section)
    return line(head) + "|" + "---|" * len(head) + "\n" + "".join(map(line, body.values()))


def tables(figures: dict[str, Figure], section: Section) -> str:
    """One table for the figures named `ROW; COLUMN`, and one for the others."""
    shown = [name for name, it in figures.items() if it.etcd_wins(name) or not (section.minor and re.search(section.minor, name))]
    groups = [name for name in shown if "; " in name], [name for name in shown if "; " not in name]
    return "\n".join(table(names, figures, section) for names in groups if names)


def read_rounds() -> Figures:
    """The figures that are on the page."""
    found: Figures = {}
    with PAGE.with_suffix(".csv").open(newline="") as file:
        for name, title, server, *values in list(csv.reader(file))[1:]:
            figure = found.setdefault(name, {}).setdefault(title, Figure())
            getattr(figure, server).update({number: float(value) for number, value in enumerate(values) if value})
    return found


def write_rounds(figures: Figures) -> None:
    with PAGE.with_suffix(".csv").open("w", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(["section", "figure", "server", *(f"round {it + 1}" for it in range(MIN_ROUNDS))])
        for name, section in SECTIONS.items():
            for title, figure in figures.get(name, {}).items():
                for server in section.servers:
                    values = getattr(figure, server)
                    rounds = range(max(values, default=-1) + 1)
                    writer.writerow([name, title, server, *(f"{values[it]:g}" if it in values else "" for it in rounds)])


def with_tables(page: str, section: str, new: str) -> str:
    """Replaces the tables below the paragraph that begins with the section's command."""
    pattern = rf"(^`benches/all {section}`.*\n(?:.+\n)*)(?:\n(?:\|.*\n)+)*"
    page, count = re.subn(pattern, lambda found: f"{found[1]}\n{new}", page, flags=re.MULTILINE)
    assert count == 1, f"{PAGE} needs one paragraph that begins with `benches/all {section}`"
    return page


def publish(results: Results, names: list[str]) -> None:
    """Replaces the figures of the sections `names`, and keeps those of the others."""
    page, readme, figures = PAGE.read_text(), README.read_text(), read_rounds()
    for name in names:
        section = SECTIONS[name]
        runs = [(step, server) for step in range(len(section.commands)) for server in section.servers]
        rounds = section.rounds(MIN_ROUNDS)
        if not all(results.file(name, *run, number).exists() for run in runs for number in range(rounds)):
            sys.exit(f"the section {name} lacks some of its {rounds} rounds; run 'benches/all {name}'")
        figures[name] = results.section(name)
        page = with_tables(page, name, tables(figures[name], section))
    for title, (name, figure_name) in HEADLINES.items():
        if name in names:
            figure = figures[name][figure_name]
            row = line([title, median(list(figure.etched.values())), median(list(figure.etcd.values()))])
            readme, count = re.subn(rf"^\| {re.escape(title)} \|.*\n", row, readme, flags=re.MULTILINE)
            assert count == 1, f"the README needs one row {title!r}"
    PAGE.write_text(page)
    write_rounds(figures)
    README.write_text(readme)
