"""Waits until the previous run no longer disturbs the disk.

A virtual machine may return freed memory to its host, and its disk stalls meanwhile: after a server with 6 GB has
exited, an fsync takes up to 250 ms for the next 20 s. The next server would be charged for that.
"""

import os
import tempfile
import time
from collections.abc import Iterator

SLOW_SYNC_SECONDS = 0.05
# Linux reports free pages to the host every 2 s.
QUIET_SECONDS = 3
MAX_SECONDS = 120


def syncs() -> Iterator[tuple[float, float]]:
    """When each of an endless series of fsyncs began and ended."""
    with tempfile.TemporaryFile() as file:
        while True:
            began = time.monotonic()
            os.pwrite(file.fileno(), b"x", 0)
            os.fsync(file.fileno())
            yield began, time.monotonic()
            time.sleep(0.01)


def settle() -> None:
    wait_for_quiet(syncs())


def wait_for_quiet(times: Iterator[tuple[float, float]]) -> None:
    _, start = next(times)
    quiet_since = start
    for began, ended in times:
        if ended - began > SLOW_SYNC_SECONDS:
            quiet_since = ended
        if ended - quiet_since >= QUIET_SECONDS:
            return
        if ended - start >= MAX_SECONDS:
            print(f"the disk still stalls after {MAX_SECONDS} s; measuring anyway", flush=True)
            return
