"""Runs commands, and waits for conditions."""

import http.client
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
# Emulated debug builds are slow.
PATIENCE_SECONDS = int(os.environ.get("PATIENCE_SECONDS", 120))

T = TypeVar("T")


def passed(what: str) -> None:
    print(f"ok  {what}", flush=True)


def run(*command: str | Path, cwd: Path = ROOT, code: int = 0, text: str | None = None, **variables: str) -> str:
    """The output of a command that must exit with `code`. `text` is its input."""
    done = subprocess.run(command, cwd=cwd, env=os.environ | variables, input=text, capture_output=True, text=True)
    output = done.stdout[-4000:] + done.stderr[-4000:]
    assert done.returncode == code, f"{' '.join(map(str, command))} exited with {done.returncode}:\n{output}"
    return done.stdout + (done.stderr if code else "")


def show(*command: str | Path, cwd: Path = ROOT, **variables: str) -> None:
    """Runs a command without capturing its output, and exits if it fails."""
    if code := subprocess.call(command, cwd=cwd, env=os.environ | variables):
        sys.exit(f"{' '.join(map(str, command))} exited with {code}")


def eventually(what: str, attempt: Callable[[], T], seconds: float = PATIENCE_SECONDS, pause: float = 0.1) -> T:
    """The first true result."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if result := attempt():
                return result
            reason = repr(result)
        except (OSError, http.client.HTTPException, AssertionError) as error:
            reason = str(error)
        assert time.monotonic() < deadline, f"timed out waiting for {what}: {reason}"
        time.sleep(pause)
