"""Tests the runner with small shell commands: python3 -m unittest discover -s tests/suites -t tests"""

import contextlib
import io
import os
import shlex
import signal
import sys
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock

from lib.commands import ROOT, run

from .binaries import Binary
from .catalog import SUITES
from .runner import Runner
from .suite import Needs, Suite, select

# Starts a process that leaves the group and ignores SIGINT.
DAEMON = "trap '' INT; setsid sleep 60 & echo $! > ../pid"


def shell(name: str, script: str, needs: Needs | None = None, minutes: float = 1) -> Suite:
    return Suite(name, minutes, [shlex.join(["sh", "-c", script])], needs or {})


@mock.patch("suites.job.GRACE_SECONDS", 0.1)
class RunnerTest(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = Path(scratch.name)
        self.root, self.binary = self.folder / "repository", self.folder / "binary"
        run("git", "init", self.root)
        self.binary.write_text("first")

    def run_all(self, *suites: Suite, code: int = 0, restart: bool = False, build: str | None = None) -> str:
        runner = Runner(self.root, self.folder, {"etched": Binary(self.binary, build)})
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(runner.run(list(suites), restart), code, output.getvalue())
        return output.getvalue()

    def words(self, file: str) -> list[str]:
        return (self.folder / file).read_text().split()

    def assert_daemon_is_gone(self) -> None:
        self.assertRaises(ProcessLookupError, os.kill, int(self.words("pid")[0]), 0)

    def test_a_failure_is_logged_and_does_not_stop_the_run(self) -> None:
        table = self.run_all(shell("bad", "expr 40 + 2 >&2; exit 3"), shell("good", "true"), code=1)
        self.assertRegex(table, r"bad +fail +0:\d\d +exit code 3.*\ngood +pass")
        self.assertIn("42", self.words("bad.log"))

    def test_only_a_missing_prerequisite_is_a_skip(self) -> None:
        table = self.run_all(shell("one", "false", {"Wine": lambda: sys.exit("no package")}))
        self.assertRegex(table, "one +skipped .* needs Wine: no package")
        self.run_all(shell("one", "true", {"a faulty installer": lambda: 1 / 0}), code=1)
        self.run_all(Suite("one", 1, ["./no-such-script"]), code=1)

    def test_a_failed_build_is_tried_once_and_fails_its_suites(self) -> None:
        suites = [shell("a", ": {etched}"), shell("b", ": {etched}"), shell("c", "true")]
        table = self.run_all(*suites, code=1, build="sh -c 'echo built >> ../builds; false'")
        self.assertIn("1 passed, 2 failed, 0 skipped", table)
        self.assertEqual(self.words("builds"), ["built"])

    def test_another_build_does_not_replace_the_binary_under_test(self) -> None:
        self.run_all(shell("a", ": {etched}; echo other > ../binary"), shell("b", "grep first {etched}"))

    def test_a_pass_holds_for_the_same_sources_and_binaries(self) -> None:
        def runs(restart: bool = False) -> int:
            self.run_all(shell("one", ": {etched}; echo ran >> ../runs"), restart=restart)
            return len(self.words("runs"))

        self.assertEqual([runs(), runs(), runs(restart=True)], [1, 1, 2])
        for count, file in enumerate([self.binary, self.root / "source", self.root / "source"], 3):
            file.write_text(str(count))
            self.assertEqual([runs(), runs()], [count, count])

    def test_a_pass_outlasts_changes_to_pages_that_its_suite_does_not_read(self) -> None:
        suites = [shell("a", "echo a >> ../runs"), replace(shell("b", "echo b >> ../runs"), pages=("docs/read.md",))]
        (self.root / "docs").mkdir()
        self.run_all(*suites)
        changes = {"README.md": [], "docs/other.md": [], "docs/read.md": ["b"], "compiled-in.md": ["a", "b"]}
        for file, repeated in changes.items():
            (self.folder / "runs").write_text("")
            (self.root / file).write_text("new")
            self.run_all(*suites)
            self.assertEqual(self.words("runs"), repeated, file)

    def test_a_change_to_the_tree_is_reported(self) -> None:
        self.assertIn("not remembered, because litter changed", self.run_all(shell("one", "touch litter")))

    def test_fresh_seeds_are_kept_until_they_pass(self) -> None:
        suite = shell("fresh", "echo {seeds} >> ../seeds; test -e fix")
        table = self.run_all(suite, code=1)
        for file in ["fix", "later"]:
            (self.root / file).touch()
            self.run_all(suite)
        failed, fixed, later = self.words("seeds")
        self.assertIn(failed, table)
        self.assertEqual(failed, fixed)
        self.assertNotEqual(fixed, later)

    def test_a_timeout_kills_every_process(self) -> None:
        self.assertIn("timed out", self.run_all(shell("slow", f"{DAEMON}; wait", minutes=0.05), code=1))
        self.assert_daemon_is_gone()

    def test_an_interrupt_kills_every_process_and_keeps_the_passes(self) -> None:
        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        first, second = shell("first", "true"), shell("second", f"{DAEMON}; sleep 1; kill -INT {os.getpid()}; wait")
        self.assertIn("still to run: second", self.run_all(first, second, code=130))
        self.assert_daemon_is_gone()
        self.assertIn("in an earlier run", self.run_all(first))

    def test_names_select_suites_and_groups_in_order(self) -> None:
        names = [suite.name for suite in select(SUITES, ["seeds", "apiserver"])]
        self.assertEqual(names, ["apiserver", "seeds-everything", "seeds-all", "seeds-fresh"])
        self.assertEqual(select(SUITES, []), SUITES)
        self.assertRaises(ValueError, select, SUITES, ["seed"])

    def test_the_catalog_names_executable_scripts(self) -> None:
        for command in (command for suite in SUITES for command in suite.commands):
            script = next(word for word in command.split() if word != "env" and "=" not in word)
            self.assertTrue(script in ["{sim}", "cargo"] or os.access(ROOT / script, os.X_OK), command)
