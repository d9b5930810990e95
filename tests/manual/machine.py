"""One machine of the manual: a directory as its root, a loopback address, a shell and services."""

import os
import re
import tempfile
from dataclasses import dataclass
from pathlib import Path

import processes
import remap
import waiting
from client import Client
from pages import Block
from systemd import Systemd, assignments

STAND_INS = Path(__file__).resolve().parent / "bin"
SHELL = ["bash", "-euo", "pipefail", "-c"]


@dataclass
class Result:
    code: int
    out: str
    err: str


class Machine:
    """Its methods take a block of a page, or the test's own text, in the manual's paths and addresses.

    Keyword arguments fill in placeholders. `own=True` adapts an example for member `a` to this machine.
    """

    def __init__(self, name: str, root: Path, network: str, programs: dict[str, str]) -> None:
        number = "abcd".index(name) + 1
        self.name, self.root, self.home = name, root, root / "home"
        self.manual_address, self.address = f"10.0.0.{number}", f"{network}.{number}"
        self.client = Client(self.address)
        for directory in ["etc", "home", "usr/local/bin", "var/lib", "var/log"]:
            (root / directory).mkdir(parents=True)
        for file in ["chowned", "etc/etched.conf", "log"]:
            (root / file).touch()
        self.write_build("/usr/local/bin/etched", "installed")
        self.environment = programs | {
            "PATH": f"{root}/usr/local/bin:{STAND_INS}:{os.environ['PATH']}",
            "HOME": str(self.home),
            "MANUAL_ROOT": str(root),
            "MANUAL_ADDRESS": self.address,
        }
        self.systemd = Systemd(root, self.address, self.environment)
        self.environment["MANUAL_SYSTEMD_PORT"] = str(self.systemd.port)
        self.service = self.systemd.services["etched"]

    def path(self, path: str) -> Path:
        return self.home / remap.paths(path, self.root)

    def write_build(self, path: str, label: str) -> None:
        """Writes a small program that runs the binary under test, and that `running_build` can tell from others."""
        self.path(path).write_text(f'#!/bin/sh\nMANUAL_BUILD={label} exec "{STAND_INS}/etched" "$@"\n')
        self.path(path).chmod(0o755)

    def running_build(self) -> str:
        assert self.service.process
        variables = Path(f"/proc/{self.service.process.pid}/environ").read_text()
        return assignments(variables.replace("\0", "\n"))["MANUAL_BUILD"]

    def localize(self, source: Block | str, own: bool = False, **placeholders: str) -> str:
        text = source.use(placeholders) if isinstance(source, Block) else source
        if own:
            text = remap.for_member(text, self.name, self.manual_address)
        return remap.paths(remap.addresses(text, self.address), self.root)

    def attempt(self, source: Block | str, own: bool = False, **placeholders: str) -> Result:
        command = [*SHELL, self.localize(source, own, **placeholders)]
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            process = processes.start(command, self.home, self.environment, out, err)
            code = process.wait(waiting.deadline)
            out.seek(0)
            err.seek(0)
            return Result(code, out.read().decode(errors="replace"), err.read().decode(errors="replace"))

    def run(self, source: Block | str, own: bool = False, **placeholders: str) -> Result:
        """Every command must succeed."""
        result = self.attempt(source, own, **placeholders)
        what = f"{source.place}:\n{source.text}" if isinstance(source, Block) else f"{source}\n"
        assert result.code == 0, f"{what}exited with code {result.code} on {self.name}:\n{result.out}{result.err}"
        return result

    def retry(self, source: Block | str, **placeholders: str) -> Result:
        """For commands that a reader repeats while members start or connect."""
        return waiting.eventually("the command succeeds", lambda: self.run(source, False, **placeholders))

    def launch(self, source: Block | str, own: bool = False) -> processes.Process:
        """For commands that keep their terminal."""
        with open(self.root / "log", "ab") as log:
            return processes.start([*SHELL, self.localize(source, own)], self.home, self.environment, log, log)

    def configure(self, source: Block | str, own: bool = False, **placeholders: str) -> None:
        """Adds settings to /etc/etched.conf. Their names are checked here, because a member ignores unknown ones."""
        text = self.localize(source, own, **placeholders)
        if isinstance(source, Block):
            flags = re.findall(r"^  --([a-z-]+)", self.run("etched --help").out, re.MULTILINE)
            names = tuple(f"ETCD_{flag.upper().replace('-', '_')}=" for flag in flags)
            for line in text.splitlines():
                assert line.startswith(names), f"{source.place}: {line} is not a setting"
        with open(self.path("/etc/etched.conf"), "a") as file:
            file.write(f"{text}\n")
