"""Runs one suite in a process of its own, with a log and a time limit, and leaves none of its processes behind."""

import contextlib
import ctypes
import multiprocessing
import os
import shlex
import signal
import subprocess
import sys
import time
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from pathlib import Path

from .suite import Result, Suite

PR_SET_CHILD_SUBREAPER = 36
# For an interrupted suite to remove its containers and files.
GRACE_SECONDS = 10.0


def work(suite: Suite, values: dict[str, str]) -> Result:
    for name, install in suite.needs.items():
        try:
            install()
        except (SystemExit, AssertionError, subprocess.SubprocessError) as error:
            print(error, flush=True)
            return Result("skipped", f"needs {name}: {str(error).splitlines()[0]}")
    for command in suite.commands:
        words = [word.format(**values) for word in shlex.split(command)]
        print(f"$ {shlex.join(words)}", flush=True)
        process = subprocess.Popen(words)
        try:
            process.wait()
        finally:
            # After an interrupt, this lets the command clean up.
            code = process.wait()
        if code:
            return Result("fail", f"exit code {code}")
    return Result("pass")


def child(suite: Suite, values: dict[str, str], root: Path, log: Path, results: Connection) -> None:
    os.setsid()
    os.chdir(root)
    os.environ["PYTHONUNBUFFERED"] = "1"
    sys.stdout = sys.stderr = open(log, "w", buffering=1)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    for descriptor in [1, 2]:
        os.dup2(sys.stdout.fileno(), descriptor)
    results.send(work(suite, values))


def children() -> set[int]:
    found = set()
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            if int(stat.read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                found.add(int(stat.parent.name))
    return found


def end(process: BaseProcess, spared: set[int]) -> None:
    assert process.pid
    try:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGINT)
        process.join(GRACE_SECONDS)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.kill()
        process.join()
        while orphans := children() - spared:
            for orphan in orphans:
                os.kill(orphan, signal.SIGKILL)
                os.waitpid(orphan, 0)


def execute(suite: Suite, values: dict[str, str], root: Path, log: Path) -> Result:
    if sys.platform == "linux":
        # Browsers, Wine and containers leave the process group. As orphans, they now become our children.
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    started, spared = time.monotonic(), children()
    receiver, sender = multiprocessing.Pipe(duplex=False)
    process = multiprocessing.get_context("fork").Process(target=child, args=(suite, values, root, log, sender))
    process.start()
    try:
        process.join(60 * suite.minutes)
        if process.is_alive():
            result = Result("fail", f"timed out after {suite.minutes:g} min")
        else:
            result = receiver.recv() if receiver.poll() else Result("fail", "could not be run")
    finally:
        end(process, spared)
    result.seconds = time.monotonic() - started
    if result.outcome == "fail":
        result.reason += f"; see {log}"
    return result
