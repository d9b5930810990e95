"""Runs what has no result yet."""

import shlex
import subprocess
import time
from pathlib import Path

from lib import figures
from lib.commands import ROOT

from .results import Results
from .sections import Section
from .settle import settle


def measure(command: str, output: Path) -> bool:
    """Saves what `command` prints if it succeeds with figures."""
    settle()
    began = time.monotonic()
    print(f"== {output.stem}: {command}", flush=True)
    done = subprocess.run(shlex.split(command), cwd=ROOT, stdout=subprocess.PIPE, text=True)
    print(f"{done.stdout}exit code {done.returncode} after {time.monotonic() - began:.0f} s\n", flush=True)
    if done.returncode or not figures.parse(done.stdout):
        return False
    output.with_suffix(".new").write_text(done.stdout)
    output.with_suffix(".new").rename(output)
    return True


def run_rounds(sections: dict[str, Section], rounds: int, results: Results, paths: dict[str, str]) -> list[str]:
    """Returns the names of the runs that have failed."""
    failed = []
    for number in range(rounds):
        for name, section in sections.items():
            if number >= section.rounds(rounds):
                continue
            for step, template in enumerate(section.commands):
                for server in section.servers[:: -1 if number % 2 else 1]:
                    output = results.file(name, step, server, number)
                    quoted = {key: shlex.quote(path) for key, path in (paths | {"server": paths[server]}).items()}
                    flag = "--server" if server == "etched" else "--etcd"
                    if not output.exists() and not measure(template.format(name=server, flag=flag, **quoted), output):
                        failed.append(output.stem)
    return failed
