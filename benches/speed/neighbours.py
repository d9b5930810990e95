"""Other work on the machine."""

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass

from lib.members import Site


@dataclass(frozen=True)
class Neighbour:
    """A shell command that repeats in `count` processes."""

    title: str
    command: str
    count: int
    # With autogroup scheduling, a session gets its own share of the CPU, as a pod does.
    has_sessions: bool = False


NEIGHBOURS = {
    "spinners": Neighbour("four busy loops", ":", 4),
    "compilers": Neighbour("two Go builds", 'GOCACHE="$PWD/go-cache-$$" go build -a -p 2 std', 2, has_sessions=True),
    "writers": Neighbour("two disk writers", "dd if=/dev/zero of=zeros-$$ bs=1M count=64 conv=fsync status=none", 2),
}
WARM_UP_SECONDS = 2


@contextlib.contextmanager
def running(name: str, site: Site) -> Iterator[None]:
    neighbour = NEIGHBOURS[name]
    script, detach = f"while :; do {neighbour.command}; done", os.setsid if neighbour.has_sessions else os.setpgrp
    loops = [subprocess.Popen(["sh", "-ec", script], cwd=site.folder, preexec_fn=detach) for _ in range(neighbour.count)]
    try:
        time.sleep(WARM_UP_SECONDS)
        yield
        assert all(loop.poll() is None for loop in loops), f"the {name} have ended early"
    finally:
        for loop in loops:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(loop.pid, signal.SIGKILL)
            loop.wait()
