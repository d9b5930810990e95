"""What the install tests share: commands, waiting, and requests to the JSON gateway."""

import base64
import http.client
import json
import os
import socket
import subprocess
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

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
    assert done.returncode == code, f"{' '.join(map(str, command))} exited with {done.returncode}:\n{done.stderr[-4000:]}"
    return done.stdout + (done.stderr if code else "")


def eventually(what: str, attempt: Callable[[], T]) -> T:
    """The first true result."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            if result := attempt():
                return result
            reason = repr(result)
        except (OSError, http.client.HTTPException, AssertionError) as error:
            reason = str(error)
        assert time.monotonic() < deadline, f"timed out waiting for {what}: {reason}"
        time.sleep(0.2)


def free_ports(count: int) -> list[int]:
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [it.getsockname()[1] for it in sockets]
    for it in sockets:
        it.close()
    return ports


def fetch(port: int, path: str, body: dict[str, Any] | None = None) -> bytes:
    data = None if body is None else json.dumps(body).encode()
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    return direct.open(f"http://127.0.0.1:{port}{path}", data, timeout=30).read()


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def put(port: int, key: str, value: str) -> None:
    eventually(f"the put of {key}", lambda: fetch(port, "/v3/kv/put", {"key": encoded(key), "value": encoded(value)}))


def contents(port: int) -> dict[str, str]:
    """All keys and values, by a linearizable read."""
    everything = {"key": encoded("\0"), "range_end": encoded("\0")}
    response = json.loads(eventually("a read", lambda: fetch(port, "/v3/kv/range", everything)))
    return {base64.b64decode(it["key"]).decode(): base64.b64decode(it["value"]).decode() for it in response.get("kvs", [])}
