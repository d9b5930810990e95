"""Builds each binary under test once, when the first suite needs it."""

import shutil
from dataclasses import dataclass
from pathlib import Path

from .job import execute
from .suite import Result, Suite

BUILD_MINUTES = 120


@dataclass(frozen=True)
class Binary:
    path: Path
    build: str | None = None


class BuildFailed(Exception):
    pass


class Binaries:
    def __init__(self, known: dict[str, Binary], root: Path, folder: Path) -> None:
        self.known, self.root, self.folder = known, root, folder
        self.builds: dict[str, Result] = {}

    def of(self, suite: Suite) -> dict[str, Path]:
        return {name: self.copy_of(name) for name in self.known if suite.uses(name)}

    def copy_of(self, name: str) -> Path:
        """Suites get a copy, because the benchmarks and sim/coverage overwrite cargo's files with other builds."""
        original = self.known[name].path
        copy = self.folder / name / original.name
        if name not in self.builds:
            self.builds[name] = self.build(name)
            if self.builds[name].outcome == "pass" and original != copy:
                copy.parent.mkdir(exist_ok=True)
                copy.unlink(missing_ok=True)
                shutil.copy(original, copy)
        if self.builds[name].outcome != "pass":
            raise BuildFailed(f"{original.name} does not build: {self.builds[name].reason}")
        return copy

    def build(self, name: str) -> Result:
        if not (command := self.known[name].build):
            return Result("pass")
        log = self.folder / f"build-{name}.log"
        print(f"{command} > {log}", flush=True)
        return execute(Suite(name, BUILD_MINUTES, [command]), {}, self.root, log)
