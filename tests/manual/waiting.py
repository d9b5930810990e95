"""Waits for conditions."""

import http.client
import time
from collections.abc import Callable
from typing import TypeVar

import processes

T = TypeVar("T")

# Seconds for any one wait or command. Only a failing test takes this long.
deadline = 90.0


def eventually(what: str, attempt: Callable[[], T | None]) -> T:
    """Repeats the attempt until it returns something true without failing."""
    end, pause = time.monotonic() + deadline, 0.05
    while not processes.interrupted.is_set():
        failure = None
        try:
            if result := attempt():
                return result
        except (AssertionError, OSError, http.client.HTTPException) as error:
            failure = error
        if time.monotonic() > end:
            raise AssertionError(f"timed out waiting until {what}") from failure
        processes.interrupted.wait(pause)
        pause = min(1.5 * pause, 0.5)
    raise KeyboardInterrupt
