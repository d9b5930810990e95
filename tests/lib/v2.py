"""Requests to the v2 API."""

import base64
import http.client
import json
import time
import urllib.parse
from dataclasses import dataclass, field
from typing import Any

from .commands import eventually

FORM = "application/x-www-form-urlencoded"


@dataclass(frozen=True)
class Request:
    method: str
    # With its query.
    path: str
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)

    def send(self, url: str) -> http.client.HTTPResponse:
        """Returns once the headers have arrived."""
        connection = http.client.HTTPConnection(url.removeprefix("http://"), timeout=30)
        connection.request(self.method, self.path, self.body or None, self.headers | {"Connection": "close"})
        return connection.getresponse()


def basic(login: str) -> dict[str, str]:
    """`login` is NAME:PASSWORD, or empty for a guest."""
    return {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {}


@dataclass
class Client:
    url: str
    login: str = ""

    def call(self, method: str, key: str, **parameters: object) -> dict[str, Any]:
        """The body of the response, also of an error, with the header X-Etcd-Index as `at`."""
        encoded, headers = urllib.parse.urlencode(parameters), basic(self.login) | {"Content-Type": FORM}
        query, body = ("", encoded) if method in ("PUT", "POST") else (encoded, "")
        with Request(method, f"/v2/keys{key}?{query}", body.encode(), headers).send(self.url) as response:
            return json.load(response) | {"at": int(response.headers["X-Etcd-Index"])}

    def write(self, key: str, **parameters: object) -> dict[str, Any]:
        reply = self.call("PUT", key, **parameters)
        assert "errorCode" not in reply, reply
        return reply

    def auth(self, method: str, path: str, **body: object) -> Any:
        with Request(method, f"/v2/auth/{path}", json.dumps(body).encode(), basic(self.login)).send(self.url) as response:
            text = response.read()
            assert response.status < 300, text
            return json.loads(text or "null")

    def settled(self) -> "Client":
        """Waits until etcd has logged its members and versions, which takes indexes."""

        def index() -> int:
            reply = self.call("GET", "/", quorum=True)
            assert reply.get("errorCode") != 300, reply
            return reply["at"]

        def is_quiet() -> bool:
            before = index()
            time.sleep(0.5)
            with Request("GET", "/version").send(self.url) as response:
                return index() == before and json.load(response)["etcdcluster"] not in ("not_decided", "3.0.0")

        eventually("a quiet cluster", is_quiet)
        return self
