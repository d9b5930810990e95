"""Requests over HTTP, and to a member's JSON gateway."""

import base64
import http.client
import json
import urllib.error
import urllib.request
from typing import Any

from .commands import eventually

Json = dict[str, Any]
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Refused(OSError):
    def __init__(self, error: urllib.error.HTTPError) -> None:
        self.body = error.read().decode()
        super().__init__(f"{error.url}: {error.code} {self.body}")


def fetch(url: str, body: Json | None = None, method: str | None = None, token: str = "",
          seconds: float = 30) -> http.client.HTTPResponse:
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"} | ({"Authorization": token} if token else {})
    try:
        return DIRECT.open(urllib.request.Request(url, data, headers, method=method), timeout=seconds)
    except urllib.error.HTTPError as error:
        raise Refused(error) from None


def encode(data: str | bytes) -> str:
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


class Gateway:
    def __init__(self, url: str) -> None:
        self.url, self.token = url, ""

    def call(self, path: str, **fields: Any) -> Json:
        return json.load(fetch(f"{self.url}/v3/{path}", fields, token=self.token))

    def login(self, name: str, password: str) -> None:
        self.token = self.call("auth/authenticate", name=name, password=password)["token"]

    def put(self, key: str | bytes, value: str | bytes, lease: int = 0) -> int:
        """Returns the revision."""
        return int(self.call("kv/put", key=encode(key), value=encode(value), lease=lease)["header"]["revision"])

    def all_keys(self, revision: int = 0) -> Json:
        return self.call("kv/range", key=encode("\0"), range_end=encode("\0"), revision=revision)

    def revision(self) -> int:
        return int(self.all_keys()["header"]["revision"])

    def contents(self) -> dict[str, str]:
        """All keys and values, as soon as a linearizable read succeeds."""
        found = eventually("a read", self.all_keys).get("kvs", [])
        return {base64.b64decode(it["key"]).decode(): base64.b64decode(it["value"]).decode() for it in found}
