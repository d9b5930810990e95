"""Starts processes in groups of their own, and ends them with all their children."""

import os
import signal
import subprocess
import threading
from pathlib import Path
from typing import IO

Process = subprocess.Popen[bytes]

interrupted = threading.Event()
_lock = threading.Lock()
_started: dict[Process, Path] = {}


def start(command: list[str], directory: Path, environment: dict[str, str], out: IO[bytes], err: IO[bytes]) -> Process:
    with _lock:
        if interrupted.is_set():
            raise KeyboardInterrupt
        process = subprocess.Popen(
            command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=err,
            start_new_session=True,
        )  # fmt: skip
        _started[process] = directory
    return process


def kill(process: Process) -> None:
    # The ID of a process that has been waited for may be another's by now.
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def kill_all_in(directory: Path) -> None:
    with _lock:
        for process in [process for process, home in _started.items() if home.is_relative_to(directory)]:
            kill(process)
            del _started[process]


def interrupt_all() -> None:
    interrupted.set()
    kill_all_in(Path("/"))
