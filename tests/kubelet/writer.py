"""A client that writes all the time, and later checks every write that was acknowledged."""

import base64
import http.client
import itertools
import json
import secrets
import socket
import ssl
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlsplit

from lib.commands import eventually
from lib.gateway import Json, encode

from .lab import Node


def tls(ca: Path, certificate: Path | None = None, key: Path | None = None) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=ca)
    # kubeadm's certificates lack extensions that Python would otherwise require.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if certificate:
        context.load_cert_chain(certificate, key)
    return context


@dataclass(frozen=True)
class Access:
    """`server_name` is what the certificate must be valid for, if not the URL's address. `user` is a name and a password."""

    context: ssl.SSLContext | None = None
    server_name: str = ""
    user: tuple[str, str] | None = None


class Client:
    """A connection from a node to a JSON gateway. The URL has an address, because the node's DNS is not used."""

    def __init__(self, node: Node, url: str, access: Access = Access(), seconds: float = 5) -> None:
        self.node, self.url, self.access, self.seconds = node, urlsplit(url), access, seconds
        self.connection, self.token = http.client.HTTPConnection(self.url.netloc), ""

    def connect(self) -> None:
        with self.node.network():
            self.connection.sock = socket.create_connection((self.url.hostname, self.url.port), self.seconds)
        self.connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.url.scheme == "https":
            assert self.access.context, "an https URL needs a TLS context"
            name = self.access.server_name or self.url.hostname
            self.connection.sock = self.access.context.wrap_socket(self.connection.sock, server_hostname=name)

    def post(self, path: str, fields: Json) -> Json:
        if not self.connection.sock:
            self.connect()
        self.connection.request("POST", f"/v3/{path}", json.dumps(fields), {"Authorization": self.token} if self.token else {})
        response = self.connection.getresponse()
        body = response.read()
        if response.status != 200:
            raise OSError(f"{response.status} {body.decode(errors='replace')}")
        return json.loads(body)

    def call(self, path: str, **fields: Any) -> Json:
        """After a failure, the next call connects and logs in again."""
        try:
            if self.access.user and not self.token:
                self.token = self.post("auth/authenticate", dict(zip(["name", "password"], self.access.user)))["token"]
            return self.post(path, fields)
        except BaseException:
            self.token = ""
            self.close()
            raise

    def close(self) -> None:
        self.connection.close()


@dataclass(frozen=True)
class Write:
    url: str
    key: str
    value: str
    revision: int
    sent: float
    acknowledged: float


@dataclass(frozen=True)
class Failure:
    url: str
    time: float
    reason: str


@dataclass(frozen=True)
class Pause:
    start: float
    seconds: float


class Writer:
    """During a `with` block, puts a new key to each URL every `interval` seconds, and never repeats a request.

    Each URL has one client for each timeout in `seconds`. With `reconnect`, each request has a new connection.
    Times are those of time.monotonic.
    """

    def __init__(self, node: Node, urls: list[str], access: Access = Access(), reconnect: bool = False,
                 interval: float = 0.1, seconds: tuple[float, ...] = (5,)) -> None:
        self.node, self.urls, self.access = node, urls, access
        self.reconnect, self.interval, self.lanes = reconnect, interval, list(itertools.product(urls, seconds))
        self.prefix = f"/writer/{secrets.token_hex(4)}/"
        self.writes: list[Write] = []
        self.failures: list[Failure] = []
        self.stopping, self.threads = threading.Event(), ThreadPoolExecutor(len(self.lanes))
        self.tasks: list[Future[None]] = []
        self.started, self.stopped = 0.0, 0.0

    def __enter__(self) -> Self:
        """Returns when every URL has acknowledged a write."""
        self.tasks = [self.threads.submit(self.write, lane, *it) for lane, it in enumerate(self.lanes)]
        try:
            self.wait_for_writes()
        except BaseException:
            self.__exit__()
            raise
        self.started = time.monotonic()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped = time.monotonic()
        self.stopping.set()
        self.threads.shutdown()
        for task in self.tasks:
            task.result()

    def write(self, lane: int, url: str, seconds: float) -> None:
        client = Client(self.node, url, self.access, seconds)
        for number in itertools.count():
            key, value, sent = f"{self.prefix}{lane}/{number}", secrets.token_hex(16), time.monotonic()
            try:
                revision = int(client.call("kv/put", key=encode(key), value=encode(value))["header"]["revision"])
                self.writes.append(Write(url, key, value, revision, sent, time.monotonic()))
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(Failure(url, time.monotonic(), repr(error)))
            if self.reconnect:
                client.close()
            if self.stopping.wait(self.interval):
                return client.close()

    def wait_for_writes(self) -> None:
        """Waits until every URL has acknowledged another write."""
        known = len(self.writes)

        def have_all_answered() -> bool:
            silent = set(self.urls) - {it.url for it in self.writes[known:]}
            assert not silent, f"none at {silent}; the last failures: {self.failures[-3:]}"
            return True

        eventually("acknowledged writes", have_all_answered)

    def pauses(self, longer_than: float = 0, url: str = "") -> list[Pause]:
        """The periods in which no write was acknowledged, at `url` or else anywhere. The longest is first."""
        end = self.stopped or time.monotonic()
        times = sorted(it.acknowledged for it in list(self.writes) if url in ("", it.url) and self.started < it.acknowledged < end)
        found = (Pause(start, until - start) for start, until in itertools.pairwise([self.started, *times, end]))
        return sorted((it for it in found if it.seconds > longer_than), key=lambda it: -it.seconds)

    def check(self, *urls: str, access: Access | None = None, until: float = float("inf")) -> int:
        """Each of `urls`, by default the writer's, must have every write acknowledged before `until`, at its revision.

        Returns their number.
        """
        writes = sorted((it for it in list(self.writes) if it.acknowledged < until), key=lambda it: it.revision)
        assert writes, "no write was acknowledged"
        for earlier, later in itertools.pairwise(writes):
            assert earlier.revision < later.revision and earlier.sent < later.acknowledged, f"out of order: {earlier}, {later}"
        for url in urls or self.urls:
            client = Client(self.node, url, access or self.access, 30)
            span = {"key": encode(self.prefix), "range_end": encode(self.prefix[:-1] + "0")}
            found = eventually(f"a read at {url}", lambda: client.call("kv/range", **span)).get("kvs", [])
            client.close()
            stored = {base64.b64decode(it["key"]).decode(): (it["value"], int(it["mod_revision"])) for it in found}
            lost = [it for it in writes if stored.get(it.key) != (encode(it.value), it.revision)]
            assert not lost, f"{url} lacks {len(lost)} of {len(writes)} acknowledged writes, first {lost[0]}"
        return len(writes)
