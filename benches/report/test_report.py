"""PYTHONPATH=tests python3 -m unittest discover -s benches/report -t benches"""

import contextlib
import io
import itertools
import shutil
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from lib.commands import ROOT

from . import page
from .results import Figure, Results, median_and_range
from .rounds import run_rounds
from .sections import SECTIONS, Section
from .settle import wait_for_quiet


class Rounds(unittest.TestCase):
    @mock.patch("report.rounds.settle")
    def test_servers_alternate_and_only_failed_runs_are_repeated(self, settle):
        with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stdout(io.StringIO()):
            log, results = Path(folder, "log"), Results(Path(folder, "results"))
            # The third run fails after it has printed its figure.
            script = f"echo {{name}} >> {log}; echo figure: rate = {{server}}; test $(wc -l < {log}) != 3"
            run = lambda: run_rounds({"s": Section([f"sh -c '{script}'"])}, 3, results, {"etched": "6", "etcd": "2"})
            self.assertEqual(run(), ["s.0.etcd.1"])
            self.assertEqual(results.section("s"), {"rate": Figure({0: 6, 1: 6, 2: 6}, {0: 2, 2: 2})})
            self.assertEqual(run(), [])
            self.assertEqual(log.read_text().split(), "etched etcd etcd etched etched etcd etcd".split())
            self.assertEqual(results.section("s")["rate"].ratios(), [3, 3, 3])
            self.assertEqual(settle.call_count, 7)

    @mock.patch("report.rounds.settle")
    def test_a_long_section_runs_once_and_keeps_its_time_series(self, _):
        with tempfile.TemporaryDirectory() as folder, contextlib.redirect_stdout(io.StringIO()):
            results, script = Results(Path(folder)), "echo sample: seconds=5 rate={server}; echo figure: size = 1"
            sections = {"long": Section([f"sh -c '{script}'"], is_single_run=True)}
            self.assertEqual(run_rounds(sections, 3, results, {"etched": "6", "etcd": "2"}), [])
            self.assertEqual(results.section("long"), {"size": Figure({0: 1}, {0: 1})})
            self.assertEqual(results.samples("long", "etcd"), [{"seconds": 5, "rate": 2}])

    def test_a_run_waits_for_a_quiet_disk_but_not_forever(self):
        for stalls, last in [([], 3), (range(2, 21, 2), 24), (range(1000), 120)]:
            seconds = itertools.count()
            with contextlib.redirect_stdout(io.StringIO()):
                wait_for_quiet((at, at + 0.25 * (at in stalls)) for at in seconds)
            self.assertEqual(next(seconds) - 1, last)


class Publishing(unittest.TestCase):
    def setUp(self):
        folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, folder)
        self.files = [Path(shutil.copy(it, folder)) for it in [page.PAGE, page.PAGE.with_suffix(".csv"), page.README]]
        patch = mock.patch.multiple(page, PAGE=self.files[0], README=self.files[2])
        patch.start()
        self.addCleanup(patch.stop)
        self.results = Results(folder / "results")
        for number in range(5):
            for server, value in [("etched", 7), ("etcd", 9)]:
                self.results.file("million-keys", 0, server, number).write_text(f"figure: A page, ms = {value}\n")

    def lines(self):
        return {line for file in self.files for line in file.read_text().splitlines()}

    def test_nothing_is_published_without_all_rounds(self):
        before = self.lines()
        with self.assertRaisesRegex(SystemExit, "speed lacks some of its 5 rounds"):
            page.publish(self.results, ["million-keys", "speed"])
        self.assertEqual(self.lines(), before)

    def test_a_section_is_published_and_the_others_are_kept(self):
        lines, figures = self.lines(), page.read_rounds()
        page.publish(self.results, ["million-keys"])
        new = {"million-keys": self.results.section("million-keys")}
        self.assertIn("speed", figures)
        self.assertEqual(page.read_rounds(), figures | new)
        rounds = {"million-keys,\"A page, ms\",etched,7,7,7,7,7", "million-keys,\"A page, ms\",etcd,9,9,9,9,9"}
        rows = {"| A page, ms | 7 | 9 |", "| One page of a range of a million keys, ms | 7 | 9 |"}
        self.assertEqual(self.lines() - lines, rounds | rows)


class Tables(unittest.TestCase):
    def test_digits_follow_the_spread(self):
        for values, text in [
            ([40176, 37100, 44900], "40,000 (37,000–45,000)"),
            ([40176, 40101, 40290], "40,200 (40,100–40,300)"),
            ([0.143, 0.121, 0.187], "0.14 (0.12–0.19)"),
            ([5.5, 0.31, 191.0], "6 (0.3–190)"),
            ([0, 0, 8], "0 (0–8)"),
            ([0, 250, 250], "250 (0–250)"),
            ([8, 8, 8], "8"),
            ([], ""),
        ]:
            self.assertEqual(median_and_range(values), text)

    def test_tables_replace_those_of_their_section_only(self):
        figure = Figure({0: 30, 1: 10}, {0: 10, 1: 10})
        new = page.tables({"Size": figure, "put; requests/s": figure}, Section([]))
        rule = "|---|---|---|\n"
        rates = f"|  | Etched, requests/s | etcd |\n{rule}| put | 20 (10–30) | 10 |\n"
        self.assertEqual(new, f"{rates}\n|  | Etched | etcd |\n{rule}| Size | 20 (10–30) | **10** |\n")
        text = "`benches/all a`: x\n\n{}\nProse.\n\n`benches/all b`\n\n| 3 |\n"
        self.assertEqual(page.with_tables(text.format("| 1 |\n\n| 2 |\n"), "a", new), text.format(new))

    def test_a_minor_figure_is_shown_only_if_etcd_wins_it(self):
        more, less, tie = Figure({0: 4}, {0: 2}), Figure({0: 1}, {0: 2}), Figure({0: 2}, {0: 2})
        figures = {"a/s": more, "b/s": less, "c, ms": more, "d, ms": less, "e, ms": tie}
        rows = page.tables(figures, Section([], minor=".", shows_ratios=True)).splitlines()[2:]
        self.assertEqual(rows, ["| b/s | 1 | **2** | 0.500 |", "| c, ms | 4 | **2** | 2 |"])

    def test_the_page_and_the_readme_have_a_place_for_everything(self):
        for name in SECTIONS:
            with self.subTest(name):
                self.assertIn("| new |", page.with_tables(page.PAGE.read_text(), name, "| new |\n"))
        rows = [line.split(" | ")[0] for line in (ROOT / "README.md").read_text().splitlines()]
        self.assertEqual([title for title in page.HEADLINES if f"| {title}" not in rows], [])
